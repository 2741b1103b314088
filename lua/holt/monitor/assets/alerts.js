// The alerts. Those of one code fold into one line, and the gravest come first.
/* global $, counted, make, marked, show, showBadges, withCode */
/* exported showAlerts */

/**
 * @typedef {object} Alert
 * @property {"error" | "warning"} level
 * @property {string} code
 * @property {string} message
 * @property {string} [explain]
 * @property {string} [link] The fragment of the view or list that it refers to.
 * @property {number} [count] The number of omitted alerts that this one stands for.
 */

// These warnings tell of work that waits or of trouble ahead. They follow the warnings of something that has failed.
const MILD_CODES = new Set(["no_worker", "late_runs", "handler_backlog", "near_quota", "small_member", "expired", "site_expiry",
  "client_expiry"]);

/** @type {Record<string, string>} What a link with a filter opens in each view. */
const LISTED_NOUNS = { objects: "key", queues: "jobs", workflows: "runs" };

/** @param {Alert} alert */
function severity(alert) {
  if (alert.level === "error") return 2;
  return MILD_CODES.has(alert.code) ? 0 : 1;
}

/** @param {Alert[]} alerts */
const alertCount = alerts => alerts.reduce((total, alert) => total + (alert.count ?? 1), 0);

/** @param {Alert} alert */
function alertLink({ link }) {
  if (!link) return "";
  const [target, filter] = link.split("?");
  return make("a", { href: `#${link}` }, `Show ${filter ? LISTED_NOUNS[target] : target}`);
}

/**
 * @param {Alert[]} alerts Of one code.
 * @param {boolean} isOpen
 */
function alertCard([first, ...others], isOpen) {
  const title = make("b", {}, ...withCode(first.message));
  const advice = make("p", { class: "dim" }, `${first.code}: `, ...withCode(first.explain ?? "an error of the script"));
  if (others.length === 0) return make("section", { class: first.level }, make("p", {}, title), advice, alertLink(first));
  const details = make("details", { "data-code": first.code },
    make("summary", {}, title, ` (and ${alertCount(others)} more of this kind)`),
    make("ul", { class: "scrolls" }, ...others.map(alert => make("li", {}, ...withCode(alert.message), " ", alertLink(alert)))));
  details.toggleAttribute("open", isOpen);
  return make("section", { class: first.level }, details, advice, alertLink(first));
}

/**
 * @param {Alert[]} alerts
 * @param {boolean} isChecking The node still waits for other nodes, whose answers may add alerts.
 */
function showAlerts(alerts, isChecking) {
  const sorted = [...alerts].sort((a, b) => severity(b) - severity(a));
  const codes = [...new Set(sorted.map(alert => alert.code))];
  const openCodes = [...$("alerts").querySelectorAll("details[open]")].map(details => details.getAttribute("data-code"));
  show("alerts", ...codes.map(code => alertCard(sorted.filter(alert => alert.code === code), openCodes.includes(code))));
  showBadges(sorted);
  if (sorted.length) show("verdict", marked(sorted[0].level, counted(alertCount(sorted), "alert")));
  else if (isChecking) show("verdict", marked("dim", "Checking…"));
  else show("verdict", marked("good", "All is well"));
}
