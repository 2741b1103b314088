// Retries or cancels the selected rows of a list. Each row gets the action that its details offer, as a request of its own.
// A report beside the list shows what has become of each.
/* global $, OBJECTS_MS, askToConfirm, brief, counted, detailsLink, dialog, field, get, make, marked, refusalText, repeat, show */
/* global LIST_MS, afterAction, showOutcome, stateMark, stateOf, table, targetOf, unchangedText */
/* exported RowSelection, selectable */
const ENDED = new Set(["done", "failed", "canceled", "ended"]);
const NAMED_MAX = 8; // The most ids that a confirmation names for one effect.
const FOLLOWED_MAX = 10; // The most rows of the report that one refresh reads.

/**
 * @typedef {object} Target
 * @property {string} id
 * @property {string} link
 * @property {Details} page
 * @property {Action} [action]
 * @property {boolean} [has_succeeded]
 * @property {Content} [outcome]
 */

/** @type {HTMLElement | undefined} */
let reportedList;

/** @type {Target[]} */
let reported = [];

/** @type {Target[]} The rows of the report that can still change. They take turns. */
let followed = [];

/** @param {string} link */
const kindOf = link => new URLSearchParams(link).has("job") ? "job" : "run";

/** @type {(link: string) => Promise<Details>} It waits as long as a list does, because a row without an answer is left out. */
const readDetails = link => get(kindOf(link), link, AbortSignal.timeout(LIST_MS)).catch(() => ({ note: "The node does not answer." }));

/** @type {(row: Row, label: Element) => Element} The first cell of a row. */
function selectable(row, label) {
  const box = make("input", { "type": "checkbox", "class": "for-actions", "data-select": row.link, "aria-label": `Select ${row.id}` });
  box.toggleAttribute("disabled", ENDED.has(row.state));
  return make("span", {}, box, label);
}

/** @param {Target[]} targets */
function targetsText(targets) {
  const kinds = targets.map(target => kindOf(target.link));
  return [...new Set(kinds)].map(kind => counted(kinds.filter(each => each === kind).length, kind)).join(" and ");
}

/** @param {Target} target */
const omissionText = ({ page }) => `Left out: ${page.note ?? `its state is ${stateOf(page)}.`}`;

/** @param {Target[]} targets Those with the same effect share a paragraph. */
function effectsOf(targets) {
  const effects = targets.map(target => target.action?.effect ?? omissionText(target));
  return [...new Set(effects)].map(effect => {
    const ids = targets.filter((_, i) => effects[i] === effect).map(target => target.id);
    const more = ids.length > NAMED_MAX ? ` and ${ids.length - NAMED_MAX} more` : "";
    return make("p", {}, make("b", {}, ids.slice(0, NAMED_MAX).join(", ") + more), make("br", {}), effect);
  });
}

/** @param {Target} target */
function reportCells({ id, link, outcome, page }) {
  const state = stateOf(page);
  const reason = (page.run ?? page.job)?.error ?? page.run?.held_by;
  return [detailsLink(link, id), outcome, state && stateMark(state), brief(reason ?? page.note)];
}

const showReport = () => table("report", ["id", "action", "state now", "note"], reported.map(reportCells));

async function refreshReport(count = FOLLOWED_MAX) {
  if ($("of-report").closest("[hidden]") || dialog.open) return;
  const queue = followed;
  const targets = queue.splice(0, count);
  let hasChanged = false;
  for (const target of targets) {
    const page = afterAction(await readDetails(target.link), target.has_succeeded ? target.action : undefined);
    hasChanged ||= stateOf(page) !== stateOf(target.page);
    target.page = page;
    if (!ENDED.has(stateOf(page) ?? "")) queue.push(target);
  }
  showReport();
  if (hasChanged) dispatchEvent(new Event("changed"));
}

/** @type {(verb: string, reply: Reply | undefined) => Content} */
function replyCell(verb, reply) {
  if (!reply) return marked("warning", "not sent");
  if (reply.status !== 200) return marked("error", refusalText(reply));
  return unchangedText(reply.answer) ?? (verb === "Retry" ? "retried" : "canceled");
}

class RowSelection {
  /** @param {string} noun The ids of its elements have this word. */
  constructor(noun) {
    this.noun = noun;
    /** @type {Row[]} The rows that can be selected. */
    this.rows = [];
    /** @type {Set<string>} */
    this.links = new Set();
    this.section = /** @type {HTMLElement} */ ($(`${noun}-list`).closest("section"));
    show(`${noun}-selection`,
      make("label", { class: "check" }, make("input", { type: "checkbox", id: `all-${noun}s` }), "Select all on this page"),
      make("span", { id: `selected-${noun}s`, class: "dim", role: "status" }),
      make("span", { class: "actions" }, make("button", { id: `retry-${noun}s` }, "Retry selected"),
        make("button", { id: `cancel-${noun}s`, class: "risky" }, "Cancel selected")));
    $(`retry-${noun}s`).addEventListener("click", () => this.ask("Retry"));
    $(`cancel-${noun}s`).addEventListener("click", () => this.ask("Cancel"));
    $(`all-${noun}s`).addEventListener("change", () => this.select(field(`all-${noun}s`).checked ? this.rows : []));
    $(`${noun}-list`).addEventListener("change", event => {
      const link = targetOf(event).dataset.select ?? "";
      if (!this.links.delete(link)) this.links.add(link);
      this.select(this.selected());
    });
  }

  selected() {
    return this.rows.filter(row => this.links.has(row.link));
  }

  // The selection and the report belong to the former search.
  reset() {
    this.keep([]);
    if (reportedList === this.section) $("of-report").hidden = true;
  }

  /** @param {Row[]} rows What the list now shows. Only these rows stay selected. */
  keep(rows) {
    this.rows = rows.filter(row => !ENDED.has(row.state));
    this.select(this.selected());
  }

  /** @param {Row[]} rows */
  select(rows) {
    const all = field(`all-${this.noun}s`);
    this.links = new Set(rows.map(row => row.link));
    for (const box of $(`${this.noun}-list`).querySelectorAll("input")) box.checked = this.links.has(box.dataset.select ?? "");
    all.checked = rows.length > 0 && rows.length === this.rows.length;
    all.indeterminate = rows.length > 0 && !all.checked;
    $(`${this.noun}-selection`).hidden = this.rows.length === 0;
    for (const button of $(`${this.noun}-selection`).querySelectorAll("button")) button.disabled = rows.length === 0;
    show(`selected-${this.noun}s`, rows.length > 0 ? `${rows.length} selected` : "");
  }

  /** @param {"Retry" | "Cancel"} verb */
  async ask(verb) {
    /** @type {Target[]} */
    const read = [];
    for (const { id, link } of this.selected()) {
      const page = await readDetails(link);
      read.push({ id, link, page, action: page.actions?.find(action => action.verb === verb) });
    }
    const targets = read.filter(target => this.links.has(target.link));
    const actions = targets.flatMap(target => target.action ?? []);
    if (dialog.open || targets.length === 0) return; // The user has moved on meanwhile.
    if (actions.length === 0) return showOutcome("warning", `Nothing to ${verb.toLowerCase()}. ${omissionText(targets[0])}`);
    const title = `${verb} ${targetsText(targets.filter(target => target.action))}`;
    askToConfirm({ title, label: title, effect: effectsOf(targets), actions, conclude: replies => this.report(title, targets, replies) });
  }

  /** @type {(title: string, targets: Target[], replies: Map<Action, Reply>) => void} What has not succeeded stays selected. */
  report(title, targets, replies) {
    for (const target of targets) {
      const action = target.action;
      target.outcome = action ? replyCell(action.verb, replies.get(action)) : marked("dim", "left out");
      if (!action || replies.get(action)?.status !== 200) continue;
      this.links.delete(target.link);
      target.link = action.next ?? target.link;
      target.page = {};
      target.has_succeeded = true;
    }
    this.select(this.selected());
    reportedList = this.section;
    reported = targets;
    followed = [...targets];
    if (this.noun === "result") this.section.after($("of-report")); // The search form stays at the top.
    else this.section.before($("of-report"));
    $("of-report").hidden = false;
    show("report-title", `${title}: the outcome`);
    showReport();
    $("report-title").focus();
    refreshReport(targets.length);
  }
}

$("close-report").addEventListener("click", () => {
  $("of-report").hidden = true;
  reportedList?.querySelector("h2")?.focus();
});
repeat(refreshReport, OBJECTS_MS);
