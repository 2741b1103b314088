// Workflows, their runs and the timeline of one run.
// The fragment of the page's address names the open run, so a run has a link, and the browser's history leads back from a child.
/* global $, OBJECTS_MS, duration, get, make, marked, repeat, row, show, span, table, timeText */
/* exported showWorkflows */
const LEVELS = { done: "good", failed: "error", stuck: "error", canceled: "dim" };
const CUTS_SHARE = 50, CUT_WIDTH = 14, LABEL_WIDTH = 9; // in percent of the axis
const PHASES = { queued: "waiting for a worker", working: "working", backoff: "backing off", stuck: "stuck", retrying: "earlier attempts" };
const THIN = new Set(["queued", "backoff", "stuck", "retrying"]);
const FOLD_FROM = 6, UNFOLDED_MAX = 5;
const stateMark = state => marked(LEVELS[state] ?? "", state);
const runLink = (link, text) => make("a", { href: "#" + link }, text);
let workflowName, runCursor, unfolded = new Set();

function showWorkflows({ list, count }) {
  const counter = (workflow, state) => workflow[state] === 0 ? 0 : make("button",
    { "data-workflow": workflow.name, "data-state": state, class: state === "failing" ? "warning" : LEVELS[state] ?? "" }, workflow[state]);
  const states = ["running", "waiting", "failing", "stuck"];
  $("flows").hidden = count === 0;
  table("workflows", ["workflow", ...states], list.map(workflow => [
    make("span", {}, make("button", { "data-workflow": workflow.name, "data-state": "" }, workflow.name),
      workflow.is_paused ? " (paused)" : "", workflow.late ? marked("warning", ` (late by ${span(workflow.late)})`) : ""),
    ...states.map(state => counter(workflow, state))]));
  show("workflows-note", list.length < count ? `${list.length} of ${count} workflows; holt workflow list shows all.` : "");
}

// Only on demand: the search for a state may pass over all runs.
async function showRunList(after = "") {
  const name = workflowName, state = $("run-state").value, tenant = $("run-tenant").value;
  const { rows, note, cursor } = await get("runs", { name, state, tenant, after });
  if (name !== workflowName || state !== $("run-state").value) return;
  $("of-workflow").hidden = false;
  show("workflow", `Runs of ${name}`);
  table("run-list", ["id", "state", "started", "took", "error", "tenant"], rows.map(run =>
    [runLink(run.link, run.id), stateMark(run.state), timeText(run.started), run.ended && duration(run.ended - run.started), run.error,
      run.tenant]));
  runCursor = cursor;
  $("more-runs").hidden = !cursor;
  show("run-list-note", note ?? "");
}

// An axis for these times. It is linear, but for cuts: stretches without an event that dwarf all shorter stretches together.
// Each cut has the same width, so steps of milliseconds stay visible beside a wait of days.
function axisOf(events) {
  const times = [...new Set(events)].sort((a, b) => a - b), gaps = times.slice(1).map((time, i) => time - times[i]);
  let linear = 0, limit = Infinity;
  for (const gap of [...gaps].sort((a, b) => a - b)) {
    if (gap >= Math.max(1, 3 * linear)) limit = Math.min(limit, gap);
    if (gap < limit) linear += gap;
  }
  const count = gaps.filter(gap => gap >= limit).length, width = linear > 0 ? Math.min(CUT_WIDTH, CUTS_SHARE / count) : 100 / count;
  const places = new Map([[times[0], 0]]), cuts = [];
  gaps.forEach((gap, i) => {
    const x = places.get(times[i]);
    if (gap >= limit) cuts.push({ x, width, gap });
    places.set(times[i + 1], x + (gap >= limit ? width : gap / linear * (100 - count * width)));
  });
  return { places, cuts, linear, shade: cuts.map(cut => `M${cut.x} 0h${cut.width}v10h${-cut.width}z`).join("") };
}

// A long series of children or jobs with one target gets a row for all. Until it is unfolded, only its first failed and open ones follow.
function folded(steps) {
  const series = [];
  for (const step of steps) {
    const last = series.at(-1);
    if (step.target && last?.[0].target === step.target && last[0].kind === step.kind) last.push(step);
    else series.push([step]);
  }
  return series.flatMap(all => {
    if (all.length < FOLD_FROM) return all;
    const { name, kind, target, began } = all[0], failed = all.filter(step => step.error != null), open = all.filter(step => !step.ended);
    const counts = Object.entries({ done: all.length - failed.length - open.length, failed: failed.length, open: open.length });
    const note = `${target}: ` + counts.filter(([, count]) => count).map(([word, count]) => `${count} ${word}`).join(", ");
    const ended = open.length ? undefined : Math.max(...all.map(step => step.ended));
    const shown = unfolded.has(name) ? all : [...failed, ...open].slice(0, UNFOLDED_MAX);
    return [{ name: `${name} … ${all.at(-1).name}`, fold: name, kind, began, ended, note },
      ...shown.map(step => ({ ...step, isInner: true }))];
  });
}

// The steps, and among them those that have begun and have no record. A step begins with its first attempt, and has its phases.
function withAttempts(run) {
  const phasesOf = name => run.timeline.filter(phase => (phase.step ?? "") === name);
  const steps = run.steps.map(step => ({ ...step, phases: phasesOf(step.name) }));
  for (const tried of run.attempted) {
    const step = steps.find(step => step.name === tried.name);
    if (step) Object.assign(step, { tried, began: Math.min(step.began, tried.began) });
    else if (tried.name || !steps.some(step => step.kind === "function")) {
      const phases = phasesOf(tried.name), later = steps.findIndex(step => step.began > tried.began);
      const ended = phases.length ? phases.at(-1).ended : run.ended;
      steps.splice(later < 0 ? steps.length : later, 0, { ...tried, error: null, tried, phases, ended, isUnrecorded: true });
    }
  }
  const last = run.timeline.at(-1);
  if (last && last.step == null && !steps.some(step => step.kind === "function"))
    steps.push({ name: "", kind: "", began: last.began, ended: last.ended, phases: phasesOf(""), note: PHASES[last.state] });
  return steps;
}

function attemptsNote({ tried, isUnrecorded }) {
  if (tried?.error == null) return [];
  const count = `${tried.attempts} attempt${tried.attempts === 1 ? "" : "s"}`;
  return [" ", marked(isUnrecorded ? "error" : "warning", `${count}; ${tried.error}`)];
}

function noteOf(step, run) {
  const isPending = !step.ended && !run.ended, due = words => isPending && step.due ? `${words} ${timeText(step.due)}` : "";
  if (step.error != null) return [marked("error", step.error)];
  if (step.kind === "sleep" || step.kind === "deadline") return [due("until")];
  if (step.kind === "wait" && !step.signal) return [step.ended >= step.due ? "timed out" : `for ${step.signals}${due(", until")}`];
  return [step.note ?? step.signal ?? (step.kind === "job" ? `in ${step.target}` : ""), " ", make("code", {}, step.value ?? "")];
}

function showTimeline(run, now) {
  const end = run.ended ?? now, endOf = step => Math.max(step.began, step.ended ?? end);
  const steps = withAttempts(run);
  const axis = axisOf([run.started, end, ...[...steps, ...run.timeline].flatMap(step => [step.began, endOf(step)])]);
  const rectOf = (part, kind, title) => {
    const x = axis.places.get(part.began), width = Math.max(axis.places.get(endOf(part)) - x, 0.1), height = THIN.has(kind) ? 1 : 5;
    return make("rect", { x, width, y: 5 - height / 2, height, class: `${kind} ${part.ended ? "" : "pending"}` }, make("title", {}, title));
  };
  const labels = axis.cuts.filter(cut => cut.width >= LABEL_WIDTH)
    .map(cut => make("text", { x: `${cut.x + cut.width / 2}%`, y: 15 }, span(cut.gap)));
  const rows = folded(steps).map(step => {
    const name = step.fold ? make("button", { "data-fold": step.fold, "aria-expanded": unfolded.has(step.fold) }, step.name)
      : step.link ? runLink(step.link, step.name) : step.name;
    const kind = step.error != null ? "error" : step.kind || "step", phases = step.phases ?? [];
    const bars = phases.map(phase => rectOf(phase, phase.has_failed ? "error" : phase.state === "working" ? kind : phase.state,
      `${PHASES[phase.state]} for ${duration(endOf(phase) - phase.began)} from ${timeText(phase.began)}`));
    const isDrawn = step.isUnrecorded || !step.kind || ["step", "txn", "undo"].includes(step.kind);
    if (!isDrawn || !bars.length) bars.unshift(rectOf(step, kind, timeText(step.began)));
    const line = row("td", [make("span", {}, name, " ", marked("dim", step.kind)),
      duration(endOf(step) - step.began) + (step.ended ? "" : " …"),
      make("svg", { viewBox: "0 0 100 10", preserveAspectRatio: "none" }, make("path", { d: axis.shade }), ...bars),
      make("span", {}, ...noteOf(step, run), ...attemptsNote(step))]);
    line.classList.toggle("inner", Boolean(step.isInner));
    return line;
  });
  show("timeline", ...rows.length ? [row("th", ["step", "took", make("svg", {}, ...labels), ""]), ...rows] : []);
  show("timeline-note", !rows.length ? "No step is recorded." : `The axis spans ${duration(end - run.started)}. `
    + (axis.cuts.length ? `Shaded stretches are not to scale; the others take ${duration(axis.linear)} together. ` : "")
    + (run.steps.some(step => !step.ended) ? "Hollow bars have not ended. " : ""),
  ...[...THIN].filter(state => run.timeline.some(phase => phase.state === state)).map(state => marked(state, `━ ${PHASES[state]} `)));
}

async function showRun() {
  const link = location.hash.slice(1), query = new URLSearchParams(link);
  if (!query.has("id")) return void ($("of-run").hidden = true);
  const { run, now, note } = await get("run", link);
  if (link !== location.hash.slice(1)) return;
  const code = text => text && make("code", {}, text);
  const fields = !run ? {} : {
    state: make("span", {}, stateMark(run.state), run.is_canceled ? ", being canceled" : ""),
    error: run.error && marked(run.ended ? "" : LEVELS[run.state] ?? "warning", run.error), attempts: run.error && run.attempts || null,
    "held by": run.held_by, tenant: run.tenant,
    started: timeText(run.started), ended: run.ended && timeText(run.ended), version: run.version,
    parent: run.parent && runLink(run.parent.link, `${run.parent.id} of ${run.parent.workflow}`), input: code(run.input),
    result: code(run.result), inbox: run.inbox,
  };
  $("of-run").hidden = false;
  $("steps").hidden = !run;
  show("run-title", `Run ${query.get("id")} of ${query.get("name")}`);
  show("run-note", note ?? "");
  show("run", ...Object.entries(fields).filter(([, value]) => value != null).map(cells => row("td", cells)));
  if (run) showTimeline(run, now);
}

const refreshRun = () => showRun().catch(() => {});

async function openRun() {
  unfolded = new Set();
  await refreshRun();
  $("of-run").scrollIntoView({ block: "nearest" });
}

$("workflows").addEventListener("click", async ({ target }) => {
  if (!target.dataset.workflow) return;
  workflowName = target.dataset.workflow;
  $("run-state").value = target.dataset.state;
  await showRunList();
  $("of-workflow").scrollIntoView({ block: "nearest" });
});
$("run-state").addEventListener("change", () => showRunList());
$("more-runs").addEventListener("click", () => showRunList(runCursor));
$("find-run").addEventListener("submit", event => {
  event.preventDefault();
  if ($("run-id").value) location.hash = new URLSearchParams({ name: workflowName, id: $("run-id").value });
  else showRunList();
});
$("timeline").addEventListener("click", ({ target: { dataset: { fold } } }) => {
  if (!fold) return;
  if (!unfolded.delete(fold)) unfolded.add(fold);
  refreshRun();
});
addEventListener("hashchange", openRun);
openRun();
repeat(refreshRun, OBJECTS_MS);
