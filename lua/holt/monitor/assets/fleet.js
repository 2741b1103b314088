// The table of the cluster's clients, the worst first.
/* global $, Reader, counted, field, make, marked, offerView, repeat, show, span, table */
const FLEET_MS = 5000;

/** @type {Record<string, string>} */
const FLEET_LEVELS = { duplicate: "error", failing: "error", away: "warning", behind: "warning", ok: "good" };

/** @param {Figures} client */
function clientCells(client) {
  /** @type {Figures[]} */
  const sessions = client.duplicates ?? [client];
  const places = sessions.map(place => make("div", {}, `${place.address ?? "?"} at ${place.member}`));
  const state = marked(FLEET_LEVELS[client.state], client.state);
  return [
    client.name,
    client.problem ? make("div", {}, state, make("div", { class: "error problem" }, client.problem)) : state,
    client.online ? "now" : `${client.is_estimated ? "≥ " : ""}${span(client.silence)} ago`,
    client.unsent > 0 ? marked("warning", client.unsent) : client.unsent,
    client.copies === "behind" ? `${span(client.copy_age)} old` : client.copies,
    client.digest && make("span", {}, client.script ?? "", " ", make("code", { class: "dim" }, client.digest)),
    client.release,
    make("div", {}, ...places),
  ];
}

/** @param {Figures} version */
function versionLine({ count, script, digest, release }) {
  if (!release) return make("li", {}, `${count} × no report`);
  return make("li", {}, `${count} × ${script ?? "no script"} `, make("code", {}, digest ?? ""), `, holt ${release}`);
}

/** @param {Figures} page */
function showFleet({ fleet, note }) {
  const isFiltered = field("fleet-prefix").value !== "" || field("fleet-state").value !== "";
  if (fleet) $("of-fleet").hidden = fleet.count + fleet.warnings.length === 0 && !isFiltered;
  offerView("fleet", "clients", !$("of-fleet").hidden);
  if (!fleet) return show("fleet-note", note ?? "");
  const states = Object.keys(FLEET_LEVELS).filter(state => fleet.counts[state] > 0);
  show("fleet-counts", counted(fleet.count, "client"),
    ...states.flatMap(state => [" · ", marked(FLEET_LEVELS[state], `${fleet.counts[state]} ${state}`)]));
  show("fleet-versions", ...fleet.versions.slice(0, 5).map(versionLine), ...fleet.versions.length > 5 ? [make("li", {}, "and more")] : []);
  table("fleet", ["client", "state", "last contact", "unsent", "copies", "script", "release", "from"], fleet.clients.map(clientCells));
  const omitted = fleet.clients.length < fleet.count ? `The worst ${fleet.clients.length}; holt fleet --json shows all.` : "";
  /** @type {string[]} */
  const warnings = fleet.warnings;
  show("fleet-note", omitted, ...warnings.map(warning => marked("warning", ` Note: ${warning}.`)));
}

const fleetReader = new Reader("fleet");
const fleetFilter = () => ({ prefix: field("fleet-prefix").value, state: field("fleet-state").value });
const refreshFleet = () => fleetReader.read(fleetFilter(), showFleet, () => showFleet({ note: "The list cannot be read now." }));

$("find-client").addEventListener("input", refreshFleet);
$("find-client").addEventListener("submit", event => event.preventDefault());
repeat(refreshFleet, FLEET_MS);
