// Queues, their jobs, and the details of one job.
/* global $, DetailsView, ListView, brief, code, duration, facts, make, marked, short, show, span, stateMark, table, targetOf, timeText */
/* global field, selectable */
/* exported showQueues */
const FLOW_S = 10;
const OWN_FRAME = /^(lua\/holt\/|\[C\]|\(\.\.\.tail calls\.\.\.\))/;

/**
 * @typedef {object} Job
 * @property {string} state
 * @property {{ node?: string, worker?: string, started: number, duration: number, error?: string }[]} history
 * @property {string} [holder]
 * @property {string} [tenant]
 * @property {string} [key]
 * @property {string} [from] The original queue of a dead letter.
 * @property {string} [body]
 * @property {string} [result]
 * @property {string} [error]
 * @property {string} [traceback]
 * @property {string} [trace_id]
 * @property {number} [priority]
 * @property {number} [attempts]
 * @property {number} [age]
 * @property {number} [died] When a dead letter was made, in seconds since 1970.
 * @property {number} [delay]
 * @property {number} [at]
 * @property {number} [lease]
 */

/** @type {{ boot: string, now: number, queues: Map<string, Figures> }[]} */
let flows = [];

/**
 * The rate and the mean times of a queue, since the oldest state that is kept.
 * @param {Figures} queue
 * @param {number} now
 */
function flowOf(queue, now) {
  const first = flows.find(({ queues }) => queues.get(queue.name)?.finished <= queue.finished) ?? flows[0];
  const then = first.queues.get(queue.name) ?? queue;
  /** @type {(a: Figures, b: Figures) => string | null} */
  const mean = (a, b) => b.count > a.count ? duration((b.seconds - a.seconds) / (b.count - a.count)) : null;
  return [now - first.now >= 1 ? short((queue.finished - then.finished) / (now - first.now)) : null, mean(then.waits, queue.waits),
    mean(then.runs, queue.runs)];
}

/** @param {State} state */
function showQueues({ queues: { list, count }, now, boot }) {
  const levels = { ready: "", leased: "", delayed: "", waiting: "", failing: "warning", dead: "warning" };
  /** @type {(queue: Figures, state: string, level: string) => Content} */
  const counter = (queue, state, level) => queue[state] === 0 ? 0
    : make("button", { "data-queue": queue.name, "data-state": state, class: level }, queue[state]);
  flows = [...flows.filter(flow => flow.boot === boot && now - flow.now <= FLOW_S),
    { boot, now, queues: new Map(list.map(queue => [queue.name, queue])) }];
  $("jobs").hidden = count === 0;
  const head = ["queue", ...Object.keys(levels), "oldest", "jobs/s", "waited", "ran", "workers"];
  table("queues", [...head, "last error"], list.map(queue => [
    make("span", {}, make("button", { "data-queue": queue.name }, queue.name), queue.is_paused ? " (paused)" : "",
      queue.max_jobs ? ` (max ${queue.max_jobs})` : ""),
    ...Object.entries(levels).map(([state, level]) => counter(queue, state, level)),
    queue.oldest > 0 ? span(queue.oldest) : null, ...flowOf(queue, now),
    queue.lacks_worker ? marked("warning", "none") : `${queue.leased} busy, ${queue.idle_workers} idle`,
    queue.last_error ? marked(queue.failing + queue.dead > 0 ? "warning" : "dim", queue.last_error) : null]));
  show("queues-note", (list.length < count ? `${list.length} of ${count} queues; holt queue list shows all. ` : "")
    + `Rates and mean times cover ${FLOW_S} s. Idle workers are those at this member and its clients; all else is of the whole cluster.`);
}

/**
 * A queue of dead letters stores them as ready jobs. Its rows show them as "dead", so the state filter gets that label too.
 * @param {Row[]} rows
 */
function labelStates(rows) {
  const areAllDead = rows.length > 0 && rows.every(job => job.died);
  const holdsLetters = areAllDead && field("job-state").value !== "dead";
  const [all, ready, ...others] = $("job-state").querySelectorAll("option");
  all.label = holdsLetters ? "all" : all.text;
  ready.label = holdsLetters ? "dead" : ready.text;
  for (const option of others) option.hidden = holdsLetters && option.value === "dead";
}

const jobList = new ListView("jobs", "job", "queue", page => {
  const hasTenants = page.rows.some(job => job.tenant), hasErrors = page.rows.some(job => job.error);
  const hasDead = page.rows.some(job => job.died);
  labelStates(page.rows);
  const stored = Object.entries(page.options ?? {}).map(([option, value]) => `${option} ${JSON.stringify(value)}`).sort();
  show("queue-options", stored.length ? `Stored options: ${stored.join(", ")}` : "");
  const head = ["id", "state", ...hasDead ? ["died"] : [], ...hasTenants ? ["tenant"] : [], "attempts", "body",
    ...hasErrors ? ["error"] : []];
  table("job-list", head, page.rows.map(job => [
    selectable(job, make("button", { "data-link": job.link }, job.id)), stateMark(job.state),
    ...hasDead ? [job.died && make("span", { class: "died" }, timeText(job.died))] : [], ...hasTenants ? [job.tenant] : [],
    make("span", { class: "attempts" }, job.attempts ?? 0), code(job.body), ...hasErrors ? [brief(job.error)] : []]));
});

/** @param {string} traceback The frames of holt and of C go below those of the script. One from another language stays as it is. */
function tracebackCell(traceback) {
  const [title, ...frames] = traceback.split("\n\t");
  const ofHolt = frames.filter(frame => OWN_FRAME.test(frame));
  const ofScript = frames.filter(frame => !OWN_FRAME.test(frame));
  if (title !== "stack traceback:" || ofScript.length === 0 || ofHolt.length === 0) return code(traceback);
  return make("code", {}, [title, ...ofScript].join("\n\t"), marked("dim", ["\nframes of holt:", ...ofHolt].join("\n\t")));
}

/** @param {Job} job */
function jobFacts(job) {
  /** @type {(words: string, seconds?: number) => string | null} */
  const after = (words, seconds) => seconds ? `${words} ${span(seconds)}` : null;
  return {
    state: stateMark(job.state), holder: job.holder, lease: after("ends in", job.lease),
    error: job.error && marked("error", job.error), died: job.died && timeText(job.died),
    ready: job.at ? timeText(job.at) : after("in", job.delay),
    tenant: job.tenant, key: job.key, priority: job.priority || null, attempts: job.attempts, age: job.age && span(job.age),
    from: job.from, trace: code(job.trace_id), body: code(job.body), result: code(job.result),
    traceback: job.traceback && tracebackCell(job.traceback),
  };
}

new DetailsView("job", "job", (/** @type {{ job?: Job }} */ { job }) => {
  const history = job?.history ?? [];
  facts("job", job ? jobFacts(job) : {});
  $("history").hidden = history.length === 0;
  table("history", ["attempt by", "started", "ran", "error"], history.map(attempt =>
    [[attempt.node, attempt.worker].filter(Boolean).join("/"), timeText(attempt.started), duration(attempt.duration),
      brief(attempt.error)]));
});

$("queues").addEventListener("click", event => {
  const { queue, state } = targetOf(event).dataset;
  if (queue) jobList.open(queue, state ?? "");
});
