// Workflows, their runs, and the details of one run.
/* global $, DetailsView, ListView, brief, code, duration, facts, make, marked, show, showTimeline, span, stateMark, table, targetOf */
/* global isRetryOrSkip, selectable, timeText, unfolded */
/* exported showWorkflows */

/**
 * @typedef {object} Run
 * @property {string} state
 * @property {number} started
 * @property {Step[]} steps
 * @property {Attempted[]} attempted
 * @property {Phase[]} timeline
 * @property {number} [ended]
 * @property {number} [version]
 * @property {number} [attempts]
 * @property {number} [reruns]
 * @property {boolean} [is_canceled]
 * @property {string} [canceled_by]
 * @property {string} [trace_id]
 * @property {string} [error]
 * @property {string} [held_by]
 * @property {string} [tenant]
 * @property {string} [input]
 * @property {string} [result]
 * @property {string} [inbox]
 * @property {{ workflow: string, id: string, link: string }} [parent]
 */

/** @type {(link: string, text: string) => Element} */
const detailsLink = (link, text) => make("a", { href: "#" + link }, text);

/** @param {Row} row */
const errorCell = row => brief(row.canceled_by ? `${row.error} (by ${row.canceled_by})` : row.error);

/** @param {State["workflows"]} workflows */
function showWorkflows({ list, count }) {
  const levels = { running: "", waiting: "", failing: "warning", stuck: "error" };
  /** @type {(workflow: Figures, state: string, level: string) => Content} */
  const counter = (workflow, state, level) => workflow[state] === 0 ? 0
    : make("button", { "data-workflow": workflow.name, "data-state": state, class: level }, workflow[state]);
  $("flows").hidden = count === 0;
  table("workflows", ["workflow", ...Object.keys(levels)], list.map(workflow => [
    make("span", {}, make("button", { "data-workflow": workflow.name, "data-state": "" }, workflow.name),
      workflow.is_paused ? " (paused)" : "", workflow.late ? marked("warning", ` (late by ${span(workflow.late)})`) : ""),
    ...Object.entries(levels).map(([state, level]) => counter(workflow, state, level))]));
  show("workflows-note", list.length < count ? `${list.length} of ${count} workflows; holt workflow list shows all.` : "");
}

const runList = new ListView("runs", "run", "workflow", page => {
  table("run-list", ["id", "state", "started", "took", "error", "tenant"], page.rows.map(run => {
    const started = run.started ?? 0;
    return [selectable(run, detailsLink(run.link, run.id)), stateMark(run.state), timeText(started),
      run.ended && duration(run.ended - started), errorCell(run), run.tenant];
  }));
});

/** @param {Run} run */
function runFacts(run) {
  const hasFailed = run.state === "failed" || run.state === "stuck";
  let errorLevel = run.ended ? "" : "warning";
  if (hasFailed) errorLevel = "error";
  return {
    state: make("span", {}, stateMark(run.state), run.is_canceled ? ", being canceled" : ""),
    error: run.error && marked(errorLevel, run.error), attempts: run.error && run.attempts || null,
    "canceled by": run.canceled_by, "held by": run.held_by, tenant: run.tenant,
    started: timeText(run.started), ended: run.ended && timeText(run.ended), version: run.version, reruns: run.reruns,
    trace: code(run.trace_id),
    parent: run.parent && detailsLink(run.parent.link, `${run.parent.id} of ${run.parent.workflow}`), input: code(run.input),
    result: code(run.result), inbox: run.inbox,
  };
}

const runDetails = new DetailsView("run", "id", (/** @type {Details & { now: number }} */ { run, now, actions = [] }) => {
  const choices = run?.state === "stuck" ? actions.filter(isRetryOrSkip) : [];
  show("choices", ...choices.flatMap(action => [make("dt", {}, action.label), make("dd", {}, action.effect)]));
  $("steps").hidden = !run;
  facts("run", run ? runFacts(run) : {});
  if (run) showTimeline(run, now);
  else unfolded.clear();
});

$("workflows").addEventListener("click", event => {
  const { workflow, state } = targetOf(event).dataset;
  if (workflow) runList.open(workflow, state ?? "");
});
$("timeline").addEventListener("click", event => {
  const { fold } = targetOf(event).dataset;
  if (!fold) return;
  if (!unfolded.delete(fold)) unfolded.add(fold);
  runDetails.refresh();
});
