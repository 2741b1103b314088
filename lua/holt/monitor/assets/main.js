// Polls the node, and shows its state, objects and jobs.
/* global $, counted, duration, make, marked, row, short, show, sizeText, span, table, timeText */
/* global showAlerts, showHandlers, showWorkflows */
const STATE_MS = 250, OBJECTS_MS = 1000, ANSWER_MS = 2000, POINTS = 60, FLOW_S = 10, DRAWN_MAX = 60;
const by = field => (a, b) => String(a[field]).localeCompare(b[field], "en", { numeric: true });

// A query that is a string goes as it is, since it may carry bytes that are no text.
async function get(path, query = {}) {
  const fields = new URLSearchParams(query), url = `${location.origin}${location.pathname}/${path}?`;
  const response = await fetch(url + (typeof query === "string" ? query : fields), { signal: AbortSignal.timeout(ANSWER_MS) });
  if (!response.ok && !(fields.has("name") && response.status === 403)) throw new Error(`status ${response.status}`);
  return response.json(); // an object that is denied has a note
}

const charts = [
  { title: "Emitted", unit: "events/s", count: state => state.stats.emitted },
  { title: "Received", unit: "events/s", count: state => state.stats.received - state.stats.duplicates },
  { title: "Committed", unit: "entries/s", count: state => state.cluster?.commit ?? 0 },
  { title: "Lua memory", unit: "MB", level: state => state.memory / 1e6 },
].map(chart => ({ ...chart, values: [] }));
let sampled;

function showCharts(state) {
  if (sampled?.boot !== state.boot) sampled = state;
  const seconds = state.now - sampled.now;
  if (seconds >= 1) {
    for (const chart of charts) {
      const value = chart.level ? chart.level(state) : Math.max(0, chart.count(state) - chart.count(sampled)) / seconds;
      chart.values = [...(chart.values.length ? chart.values : [value]), value].slice(-POINTS);
    }
    sampled = state;
  }
  show("charts", ...charts.map(({ title, unit, values }) => {
    const top = Math.max(1, ...values);
    const points = values.map((value, i) => `${100 * i / Math.max(1, values.length - 1)},${38 - 34 * value / top}`);
    return make("section", {}, make("p", { class: "dim" }, title), make("b", {}, values.length ? short(values.at(-1)) : "–"),
      marked("dim", " " + unit),
      make("svg", { viewBox: "0 0 100 40", preserveAspectRatio: "none" }, make("polyline", { points: points.join(" ") })));
  }));
}

function showGraph(state, leader) {
  const others = Object.keys(state.nodes).filter(name => name !== state.name).map(name => ({ name })).sort(by("name"));
  const crowd = state.cluster?.clients ? [counted(state.cluster.clients, "client")] : []; // no node has a space in its name
  const names = [state.name, ...crowd, ...others.map(other => other.name)].slice(0, DRAWN_MAX), isCrowded = names.length > 12;
  const places = new Map(names.map((name, i) => {
    const angle = 2 * Math.PI * i / names.length, reach = names.length > 1 ? 1 : 0;
    return [name, { x: 200 + reach * 140 * Math.sin(angle), y: 140 - reach * 98 * Math.cos(angle) }];
  }));
  const links = [...state.links, ...crowd.map(to => ({ from: state.name, to, up: true }))];
  const lines = links.filter(link => places.has(link.from) && places.has(link.to)).map(link => {
    const a = places.get(link.from), b = places.get(link.to);
    return make("line", { x1: a.x, y1: a.y, x2: b.x, y2: b.y, class: link.up ? "good" : "error" });
  });
  const nodes = [...places].flatMap(([name, { x, y }]) => {
    const isCrowd = name === crowd[0], isUp = isCrowd || state.nodes[name];
    const label = (name.length > 16 ? name.slice(0, 15) + "…" : name);
    const note = !isUp ? " (down)" : name === leader ? " (leader)" : "";
    return [
      make("circle", { cx: x, cy: y, r: isCrowded ? 5 : 13,
        class: !isUp ? "error" : name === leader ? "good leader" : isCrowd ? "good clients" : "good" }, make("title", {}, name)),
      make("text", { x: Math.min(320, Math.max(80, x)), y: y < 140 ? y - 21 : y + 31 },
        isCrowded && !note && !isCrowd && name !== state.name ? "" : label + note),
    ];
  });
  const more = others.length + crowd.length + 1 - names.length;
  show("graph", ...lines, ...nodes, make("text", { x: 60, y: 275 }, more ? `and ${more} more` : ""));
}

let flows = [];

// The rate and the mean times of a queue, since the oldest state that is kept.
function flowOf(queue, now) {
  const first = flows.find(({ queues }) => queues.get(queue.name)?.finished <= queue.finished), then = first.queues.get(queue.name);
  const mean = (a, b) => b.count > a.count ? duration((b.seconds - a.seconds) / (b.count - a.count)) : null;
  return [now - first.now >= 1 ? short((queue.finished - then.finished) / (now - first.now)) : null, mean(then.waits, queue.waits),
    mean(then.runs, queue.runs)];
}

function showQueues({ queues: { list, count }, now, boot }) {
  const alarming = number => number > 0 ? marked("warning", number) : number;
  flows = [...flows.filter(flow => flow.boot === boot && now - flow.now <= FLOW_S),
    { boot, now, queues: new Map(list.map(queue => [queue.name, queue])) }];
  $("jobs").hidden = count === 0;
  const head = ["queue", "ready", "leased", "delayed", "waiting", "failing", "dead", "oldest", "jobs/s", "waited", "ran", "workers"];
  table("queues", [...head, "last error"], list.map(queue => [
    make("span", {}, make("button", { "data-queue": queue.name }, queue.name), queue.is_paused ? " (paused)" : ""), queue.ready,
    queue.leased, queue.delayed, queue.waiting, alarming(queue.failing), alarming(queue.dead), queue.oldest > 0 ? span(queue.oldest) : null,
    ...flowOf(queue, now), queue.lacks_worker ? marked("warning", "none") : `${queue.leased} busy, ${queue.idle_workers} idle`,
    queue.last_error ? marked(queue.failing + queue.dead > 0 ? "warning" : "dim", queue.last_error) : null]));
  show("queues-note", (list.length < count ? `${list.length} of ${count} queues; holt queue list shows all. ` : "")
    + `Rates and mean times cover ${FLOW_S} s. Idle workers are those at this member and its clients; all else is of the whole cluster.`);
}

function showJournals(journals) {
  $("of-journals").hidden = journals.length === 0;
  table("journals", ["journal", "state", "entries", "emitted", "received", "holders in step", "damaged"], journals.map(journal => [
    journal.name, journal.writable ? marked("good", "writable") : marked("error", journal.problem_code), journal.entries, journal.emitted,
    journal.received, `${journal.writable ? journal.holders_in_step : "?"} of ${journal.holders}`,
    journal.damaged > 0 ? marked("warning", journal.damaged) : 0]));
}

function showState(state) {
  const members = (state.members ?? []).sort(by("name")), cluster = state.cluster;
  const isClient = cluster?.role === "client", isMember = cluster && !isClient;
  const leader = cluster?.quorum ? members.find(member => member.leader && member.linked)?.name : undefined;
  document.title = `${state.name} · holt`;
  show("name", state.name);
  show("summary", (isClient ? (cluster.via ? `client of ${cluster.via} · ` : "client, not served · ") : "")
    + (cluster?.name ? `cluster ${cluster.name} · ` : "")
    + (cluster ? `${leader ? "leader " + leader : "no leader"} · term ${cluster.term} · ` : "")
    + (isMember ? `state ${sizeText(cluster.state_bytes)} of ${sizeText(cluster.max_state_bytes)} · ` : "")
    + `holt ${state.version}`);
  for (const part of document.querySelectorAll(".of-cluster")) part.hidden = !cluster;
  for (const part of document.querySelectorAll(".of-member")) part.hidden = !isMember;
  table("members", ["member", "role", "link", "lag"], members.map(member => [
    member.name ?? member.id, leader && member.name === leader ? "leader" : member.role,
    member.health_reason ? marked(member.health === "slow" ? "warning" : "error", member.health)
      : member.self ? "this node" : isClient && !cluster.via ? null
      : isClient && member.name === cluster.via ? marked("good", "serves this client")
      : member.linked ? marked("good", "up") : marked("error", "down"), member.lag]));
  show("clients", ...isMember && cluster.clients + cluster.client_sessions > 0
    ? [`${counted(cluster.clients, "client")} at this member, ${counted(cluster.client_sessions, "session")} in the cluster.`] : []);
  $("of-groups").hidden = state.groups.length === 0;
  table("groups", ["group", "patterns"], state.groups.map(group => [group.name, group.patterns.join(", ")]));
  table("links", ["peer", "state", "buffered", "dropped"], state.links.filter(link => link.from === state.name).sort(by("to")).map(link => [
    link.to, link.up ? marked("good", "up") : marked("error", "down"), link.buffered, link.dropped]));
  showAlerts(state.alerts);
  showHandlers(state.handlers);
  showWorkflows(state.workflows);
  showQueues(state);
  showJournals(state.journals);
  showGraph(state, leader);
  showCharts(state);
}

let chosen;

async function showObjects() {
  const { list, count } = await get("objects", { find: $("find-object").value });
  table("objects", ["name", "kind", "size"], list.sort(by("name")).map(({ name, kind, size }) =>
    [make("button", { "data-name": name, "data-kind": kind }, name), kind, kind === "counter" ? null : size]));
  show("objects-note", list.length < count ? `${list.length} of ${count} objects.` : "");
  const asked = chosen;
  if (!asked) return;
  const { rows, note, jobs } = await get("object", { ...asked, find: $("find-row").value });
  if (asked !== chosen) return;
  const counts = jobs ? ["ready", "leased", "delayed", "waiting"].map(state => `${jobs[state]} ${state}`).join(", ") + ". " : "";
  show("object", `${asked.kind} ${asked.name}`);
  show("rows-note", counts + (jobs?.is_paused ? "Paused. " : "") + (note ?? ""));
  table("rows", jobs ? ["place", "item"] : ["key", "value"], rows);
}

let queueName, opened;

// Only on demand: the search for a state may pass over all jobs.
async function showJobList() {
  const name = queueName, state = $("job-state").value, { rows, note, options } = await get("jobs", { name, state });
  if (name !== queueName || state !== $("job-state").value) return;
  const hasTenants = rows.some(job => job.tenant), tenant = cell => hasTenants ? [cell] : [];
  $("of-queue").hidden = $("of-job").hidden = false;
  show("queue", `Jobs of ${name}`);
  const stored = Object.entries(options ?? {}).map(([option, value]) => `${option} ${JSON.stringify(value)}`).sort();
  show("queue-options", stored.length ? `Stored options: ${stored.join(", ")}` : "");
  table("job-list", ["id", "state", ...tenant("tenant"), "attempts", "body"], rows.map(job => [
    make("button", { "data-name": job.queue, "data-id": job.id, "data-number": job.number ?? "" }, job.id), job.state,
    ...tenant(job.tenant), job.attempts, make("code", {}, job.body)]));
  show("job-list-note", note ?? "");
}

async function showJob() {
  const asked = opened;
  if (!asked) return;
  const { job = {}, note } = await get("job", asked);
  if (asked !== opened) return;
  const code = text => text && make("code", {}, text), after = (words, seconds) => seconds && `${words} ${span(seconds)}`;
  const fields = {
    state: job.state, holder: job.holder, lease: after("ends in", job.lease), ready: job.at ? timeText(job.at) : after("in", job.delay),
    tenant: job.tenant, key: job.key, priority: job.priority || null, attempts: job.attempts, age: job.age && span(job.age),
    from: job.from, body: code(job.body), result: code(job.result), error: job.error, traceback: code(job.traceback),
  };
  $("history").hidden = !job.history?.length;
  show("job-title", `Job ${asked.id} of ${asked.name}`);
  show("job-note", note ?? "");
  show("job", ...Object.entries(fields).filter(([, value]) => value != null).map(cells => row("td", cells)));
  table("history", ["attempt by", "started", "ran", "error"], (job.history ?? []).map(attempt =>
    [[attempt.node, attempt.worker].filter(Boolean).join("/"), timeText(attempt.started), duration(attempt.duration), attempt.error]));
}

async function openJob(job) {
  opened = job;
  await showJob();
  $("of-job").scrollIntoView({ block: "nearest" });
}

const refreshJob = () => showJob().catch(() => {});
const refreshObjects = () => showObjects().catch(() => {}); // refreshState tells of a node that is gone

async function refreshState() {
  const state = await get("state").catch(() => null);
  document.body.classList.toggle("stale", !state);
  if (state) showState(state);
  else show("verdict", marked("error", "This node does not answer; below is its last state"));
}

async function repeat(refresh, pause) {
  try {
    if (!document.hidden) await refresh();
  } finally {
    setTimeout(repeat, pause, refresh, pause);
  }
}

$("objects").addEventListener("click", async ({ target }) => {
  if (!target.dataset.kind) return;
  chosen = { ...target.dataset };
  Object.assign($("find-row"), { hidden: false, value: "" });
  await refreshObjects();
  $("object").scrollIntoView({ block: "nearest" });
});
$("queues").addEventListener("click", async ({ target }) => {
  if (!target.dataset.queue) return;
  queueName = target.dataset.queue;
  await showJobList();
  $("of-queue").scrollIntoView({ block: "nearest" });
});
$("job-list").addEventListener("click", ({ target }) => target.dataset.name && openJob({ ...target.dataset }));
$("job-state").addEventListener("change", showJobList);
$("find-job").addEventListener("submit", event => {
  event.preventDefault();
  if ($("job-id").value) openJob({ name: queueName, id: $("job-id").value });
  else showJobList();
});
document.addEventListener("input", refreshObjects);
repeat(refreshState, STATE_MS);
repeat(refreshObjects, OBJECTS_MS);
repeat(refreshJob, OBJECTS_MS);
