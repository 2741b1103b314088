// Polls the node, and shows its state.
/* global $, counted, duration, make, marked, short, show, sizeText, table, withCode */
/* global offerView, showAlerts, showHandlers, showQueues, showWorkflows */
/* exported OBJECTS_MS, Reader */

/** @typedef {Record<string, any>} Figures A part of `holt status --json`. */

/**
 * @typedef {object} State
 * @property {string} name
 * @property {string} boot
 * @property {string} version
 * @property {number} now
 * @property {number} memory
 * @property {boolean} [has_actions]
 * @property {boolean} is_checking Other nodes have not answered yet.
 * @property {Figures} stats
 * @property {Figures} [cluster]
 * @property {Figures[]} [members]
 * @property {Record<string, boolean>} nodes Whether each is up.
 * @property {{ from: string, to: string, up: boolean, buffered?: number, dropped?: number }[]} links
 * @property {Alert[]} alerts
 * @property {Figures[]} journals
 * @property {Figures[]} outboxes
 * @property {{ name: string, patterns: string[] }[]} groups
 * @property {{ list: Figures[], count: number }} queues
 * @property {{ list: Figures[], count: number }} workflows
 * @property {{ list: Handler[], count: number }} handlers
 */

const STATE_MS = 250, OBJECTS_MS = 1000, ANSWER_MS = 2000, POINTS = 60, DRAWN_MAX = 60;

/** @type {(key: string) => (a: Figures, b: Figures) => number} */
const by = key => (a, b) => String(a[key]).localeCompare(b[key], "en", { numeric: true });

/**
 * @param {string} path
 * @param {string | Record<string, string>} query A string goes as it is, since it may carry bytes that are no text.
 * @returns {Promise<any>}
 */
async function get(path, query = {}, signal = AbortSignal.timeout(ANSWER_MS)) {
  const fields = new URLSearchParams(query), url = `${location.origin}${location.pathname}/${path}?`;
  const response = await fetch(url + (typeof query === "string" ? query : fields), { signal });
  if (!response.ok && !(fields.has("name") && response.status === 403)) throw new Error(`status ${response.status}`);
  return response.json(); // an object that is denied has a note
}

// Reads one route repeatedly. Each read cancels the one before it, so an old answer never replaces a newer one.
class Reader {
  /** @param {string} path */
  constructor(path) {
    this.path = path;
    /** @type {AbortController | undefined} Of the read in flight. */
    this.request = undefined;
  }

  cancel() {
    this.request?.abort();
    this.request = undefined;
  }

  /**
   * @param {string | Record<string, string>} query
   * @param {(answer: any) => void} onAnswer
   * @param {() => void} [onFailure] Without it, only the header tells of a node that is gone.
   */
  async read(query, onAnswer, onFailure) {
    const request = new AbortController();
    this.cancel();
    this.request = request;
    const timer = setTimeout(() => request.abort(), ANSWER_MS);
    const answer = await get(this.path, query, request.signal).catch(() => null);
    clearTimeout(timer);
    if (request !== this.request) return;
    this.request = undefined;
    if (answer) onAnswer(answer);
    else onFailure?.();
  }
}

/** @type {{ title: string, unit: string, read: (state: State) => number, isLevel?: boolean, values: number[] }[]} */
const charts = [
  { title: "Emitted", unit: "events/s", read: state => state.stats.emitted, values: [] },
  { title: "Received", unit: "events/s", read: state => state.stats.received - state.stats.duplicates, values: [] },
  { title: "Committed", unit: "entries/s", read: state => state.cluster?.commit ?? 0, values: [] },
  { title: "Lua memory", unit: "MB", read: state => state.memory / 1e6, isLevel: true, values: [] },
];

/** @type {State | undefined} */
let sampled;

/** @param {State} state */
function showCharts(state) {
  if (!sampled || sampled.boot !== state.boot) sampled = state;
  const seconds = state.now - sampled.now;
  if (seconds >= 1) {
    for (const chart of charts) {
      const value = chart.isLevel ? chart.read(state) : Math.max(0, chart.read(state) - chart.read(sampled)) / seconds;
      chart.values = [...(chart.values.length ? chart.values : [value]), value].slice(-POINTS);
    }
    sampled = state;
  }
  show("charts", ...charts.map(({ title, unit, values }) => {
    const top = Math.max(1, ...values);
    const points = values.map((value, i) => `${100 * i / Math.max(1, values.length - 1)},${38 - 34 * value / top}`);
    return make("section", {}, make("p", { class: "dim" }, title), make("b", {}, values.length ? short(values[values.length - 1]) : "–"),
      marked("dim", " " + unit),
      make("svg", { viewBox: "0 0 100 40", preserveAspectRatio: "none" }, make("polyline", { points: points.join(" ") })));
  }));
}

/**
 * @param {State} state
 * @param {string} [leader]
 */
function showGraph(state, leader) {
  const others = Object.keys(state.nodes).filter(name => name !== state.name).map(name => ({ name })).sort(by("name"));
  const crowd = state.cluster?.clients ? [counted(state.cluster.clients, "client")] : []; // no node has a space in its name
  const names = [state.name, ...crowd, ...others.map(other => other.name)].slice(0, DRAWN_MAX), isCrowded = names.length > 12;
  const places = new Map(names.map((name, i) => {
    const angle = 2 * Math.PI * i / names.length, reach = names.length > 1 ? 1 : 0;
    return [name, { x: 200 + reach * 140 * Math.sin(angle), y: 140 - reach * 98 * Math.cos(angle) }];
  }));
  const links = [...state.links, ...crowd.map(to => ({ from: state.name, to, up: true }))];
  const lines = links.flatMap(link => {
    const a = places.get(link.from), b = places.get(link.to);
    return a && b ? [make("line", { x1: a.x, y1: a.y, x2: b.x, y2: b.y, class: link.up ? "good" : "error" })] : [];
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

/** @param {Figures[]} journals */
function showJournals(journals) {
  $("of-journals").hidden = journals.length === 0;
  table("journals", ["journal", "state", "entries", "emitted", "received", "holders in step", "damaged"], journals.map(journal => [
    journal.name, journal.writable ? marked("good", "writable") : marked("error", journal.problem_code), journal.entries, journal.emitted,
    journal.received, `${journal.writable ? journal.holders_in_step : "?"} of ${journal.holders}`,
    journal.damaged > 0 ? marked("warning", journal.damaged) : 0]));
}

/** @param {Figures[]} outboxes */
function showOutboxes(outboxes) {
  /** @type {(level: string, count: number | undefined) => Cell} */
  const rows = (level, count) => count ? marked(level, count) : count;
  /** @param {Figures} outbox Without a position, the cluster has not answered. */
  const relay = outbox => outbox.relay ?? (outbox.position == null ? null : marked("error", "none"));
  const head = ["outbox", "relay", "position", "lag", "waiting", "failed", "blocked", "held workflows", "problem"];
  $("of-outboxes").hidden = outboxes.length === 0;
  table("outboxes", head, outboxes.map(outbox => [
    outbox.name, relay(outbox), outbox.position, outbox.lag == null ? null : duration(outbox.lag),
    outbox.waiting, rows("error", outbox.failed), rows("warning", outbox.blocked),
    outbox.held?.length ? marked("warning", outbox.held.join(", ")) : null,
    outbox.problem && make("span", { class: "error" }, ...withCode(outbox.problem))]));
  show("outboxes-note", outboxes.some(outbox => outbox.lag == null) ? "The dashboard of the relay shows the lag." : "");
}

/** @param {State} state */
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
  for (const part of document.querySelectorAll(".of-cluster")) part.toggleAttribute("hidden", !cluster);
  $("of-graph").classList.toggle("wide", !cluster);
  document.body.classList.toggle("has-actions", Boolean(state.has_actions));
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
  offerView("objects", "journals", state.journals.length > 0);
  offerView("queues", "queues", state.queues.count + state.outboxes.length > 0);
  offerView("workflows", "workflows", state.workflows.count > 0);
  offerView("handlers", "handlers", state.handlers.count + state.groups.length + state.links.length > 0);
  showAlerts(state.alerts, state.is_checking);
  showHandlers(state.handlers);
  showWorkflows(state.workflows);
  showQueues(state);
  showOutboxes(state.outboxes);
  showJournals(state.journals);
  showGraph(state, leader);
  showCharts(state);
}

async function refreshState() {
  const state = await get("state").catch(() => null);
  document.body.classList.toggle("stale", !state);
  if (state) showState(state);
  else show("verdict", marked("error", "This node does not answer; below is its last state"));
}

/**
 * @param {() => Promise<unknown>} refresh
 * @param {number} pause In milliseconds.
 */
async function repeat(refresh, pause) {
  try {
    if (!document.hidden) await refresh();
  } finally {
    setTimeout(repeat, pause, refresh, pause);
  }
}

repeat(refreshState, STATE_MS);
