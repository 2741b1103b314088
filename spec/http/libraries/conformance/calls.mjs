// The rows about values, callables and slowness: calls.mjs ROW ARGUMENT. calls.py does the same.
import dns from "node:dns";
import { once } from "node:events";
import { readdirSync } from "node:fs";
import net from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { inspect, isDeepStrictEqual } from "node:util";
import { connect, HoltError } from "holt";

const wait = 600;
const client = connect([], { timeout: wait });

const attempt = (promise) => promise.catch((error) => (error instanceof HoltError ? error.code : String(error)));
const send = (promise) => attempt(promise.then(() => "sent"));
const compare = (got, wanted) => (isDeepStrictEqual(got, wanted) ? "exact" : inspect(got, { depth: null }));

async function exchange(name, value) {
  const [queue, flow] = [client.queue("to_lua"), client.workflow("values")];
  const receive = (promise, pick = (answer) => answer) => attempt(promise.then((answer) => compare(pick(answer), value)));
  const report = {
    put: await send(queue.put(value, { id: name })),
    set: await send(client.request("PUT", `/maps/written/entries/${name}`, { value })),
    emit: await send(client.request("POST", "/events/told", { values: [name, value] })),
    call: await receive(client.request("POST", `/calls/value.${name}`, { value }), (answer) => answer.values[0]),
    start: await send(flow.start(name, value)),
    signal: await send(flow.signal(name, "go", value)),
    ack: await send(client.queue("to_library").result(name, { wait })),
  };
  if (report.signal !== "sent") return report;
  return {
    ...report,
    result: await receive(queue.result(name, { wait })),
    run: await receive(flow.result(name, { wait })),
    input: await receive(flow.get(name), (run) => run.input),
    get: await receive(client.request("GET", `/maps/offered/entries/${name}`), (entry) => entry.value),
    list: await receive(client.request("GET", "/maps/offered/entries", { prefix: name }), (page) => page.entries[0].value),
  };
}

async function values(sources) {
  const valueOf = (name) => eval(`(${sources[name]})`);
  const [ways, bodies] = [{}, {}];
  client.queue("to_library").work((job) => {
    bodies[job.id] = compare(job.body, valueOf(job.id));
    return valueOf(job.id);
  }, { workers: 16 });
  await Promise.all(Object.keys(sources).map(async (name) => { // Several values share a request.
    ways[name] = await exchange(name, valueOf(name));
  }));
  return { ways, bodies };
}

const multiply = async (factor, job) => await sleep(10, job.body * factor);
const service = { factor: 2, handle(job) { return multiply(this.factor, job); } };
function* generator(job) { yield job.body; }
async function* asyncGenerator(job) { yield job.body; }

async function declines() {
  await sleep(10);
  throw new Error("declined", { cause: new AggregateError([new Error("the bank is down")]) });
}

function rambles() {
  throw new Error("é".repeat(100000), { cause: new Error("the bank is down") });
}

const HANDLERS = {
  list: (job) => [multiply(2, job), 1, [multiply(2, job)]],
  failing_list: (job) => [multiply(2, job), declines()],
  outlasting: () => [sleep(200).then(declines), Promise.reject(new Error("early"))],
  failing_nested: () => [[declines()]],
  lazy: (job) => [job].values().map?.(HANDLERS.plain) ?? generator(job), // Iterators have `map` from Node 22 on.
  declines,
  limited: declines,
  gives_up: (job) => declines().catch((error) => job.fail(error)),
  rambles,
  plain: (job) => job.body * 2,
  async: async (job) => await multiply(2, job),
  wrapped: (job) => multiply(2, job),
  partial: multiply.bind(null, 2),
  method: service.handle.bind(service),
  object: new Proxy(() => {}, { apply: (_target, _this, [job]) => multiply(2, job) }),
  awaitable: (job) => ({ then: (resolve) => resolve(job.body * 2) }),
  nested: async (job) => multiply(2, job),
  rejects: () => Promise.reject(),
  aborts: () => sleep(10, 0, { signal: AbortSignal.abort() }),
  generator: (job) => generator(job),
  async_generator: (job) => asyncGenerator(job),
};

function work(name, handler) {
  client.queue(name).work(handler);
  return attempt(client.queue(name).result("job", { wait }));
}

async function callables(kinds) {
  const report = {};
  for (const kind of kinds) report[kind] = await work(kind, HANDLERS[kind]);
  return report;
}

function serve(kinds) {
  return Promise.all(kinds.map((kind) => client.queue(kind).work(HANDLERS[kind]).wait()));
}

async function handles(count) {
  await Promise.all(Array.from({ length: count }, (_, n) => client.queue("edits").put(n, { key: "page" })));
  return (await client.request("GET", "/queues/edits/jobs", { count })).jobs.map((job) => job.body);
}

async function polls(count) {
  const flow = client.workflow("awaited");
  await flow.start("run", 1);
  const before = readdirSync("/proc/self/fd").length;
  const pending = Promise.all(Array.from({ length: count }, () => flow.result("run", { wait })));
  await client.request("POST", "/calls/polled", { value: count, timeout: 20 });
  await flow.signal("run", "go");
  const results = (await pending).filter((result) => result === "go").length;
  await flow.get("run"); // Meanwhile the last of the other connections closes.
  return { results, idle: readdirSync("/proc/self/fd").length - before + 1 };
}

/** The name has each list of addresses in turn, and then keeps the last. At the first address a server never answers. */
async function addresses(answers) {
  const { port } = new URL(process.env.HOLT_URL);
  let frozen = 0;
  await once(net.createServer(() => frozen++).listen(port, answers[0][0]), "listening");
  dns.lookup = (_name, _options, done) => {
    const found = answers.length > 1 ? answers.shift() : answers[0];
    setImmediate(done, null, found.map((address) => ({ address, family: 4 })));
  };
  const queue = connect(`http://localhost:${port}`, { timeout: wait }).queue("named");
  return { ids: [await attempt(queue.put(1, { id: "a" })), await attempt(queue.put(1, { id: "b" }))], frozen };
}

/** The jobs end after the connections are counted. Beside their waits, one is short, and one is refused. */
async function results(count) {
  const queue = client.queue("renders");
  const ids = await Promise.all(Array.from({ length: count }, (_, n) => queue.put(n)));
  const before = readdirSync("/proc/self/fd").length;
  const pending = Promise.all(ids.map((id) => queue.result(id, { wait })));
  const short = await attempt(queue.result(ids[0]));
  await client.request("GET", "/queues/renders/options");
  const opened = readdirSync("/proc/self/fd").length - before;
  const worker = queue.work(HANDLERS.plain, { workers: count });
  const values = await pending;
  const mixed = await Promise.all([ids[1], "x".repeat(2000), "absent"].map((id) => attempt(queue.result(id))));
  await worker.close();
  return { values, short, mixed, opened };
}

/** The name service answers once. Then the member refuses one request, which is repeated. */
async function outage() {
  let lookups = 0;
  dns.lookup = (_name, _options, done) => {
    setImmediate(done, ++lookups > 1 ? new Error("the name service is down") : null, [{ address: "127.0.0.1", family: 4 }]);
  };
  const named = connect(`http://localhost:${new URL(process.env.HOLT_URL).port}`, { timeout: wait });
  for (let i = 0; i < 5; i++) await named.request("GET", "/counters/refused_once");
  return lookups;
}

async function nameless() {
  const [queue, flow] = [client.queue(undefined), client.workflow(null)]; // A handle that is never used does no harm.
  const calls = {
    put: () => queue.put(1),
    result: () => queue.result("a"),
    work: () => queue.work(HANDLERS.plain),
    start: () => flow.start("a"),
    object: () => client.queue({}).put(1),
    url: () => connect([undefined]),
    job: () => client.queue("named").result(undefined),
    run: () => client.workflow("awaited").start(undefined),
    signal: () => client.workflow("awaited").signal("a", undefined),
  };
  const report = {};
  for (const name in calls) report[name] = await attempt(Promise.resolve().then(calls[name]));
  return report;
}

const ROWS = {
  serve,
  handles,
  polls,
  addresses,
  nameless,
  results,
  outage,
  emitter: async () => ({
    published: await attempt(client.emitter("alerts").publish("fire", "attic", null, Buffer.from([255]))),
    slow: await attempt(client.emitter("alerts").publish("thaw")),
    all: await attempt(client.emitter("alerts").subscribers()),
    one: await attempt(client.emitter("alerts").subscribers("thaw")),
    private: await attempt(client.emitter("private").publish("fire")),
  }),
  append: (fields) => attempt(client.request("POST", "/journals/sales/entries", fields)),
  values,
  callables,
  download: (name) => work(name, (job) => job.body.length),
  answer: (name) => work(name, (job) => "x".repeat(job.body)),
  upload: (size) => send(client.queue("upload").put("x".repeat(size))),
  call: (subject) => attempt(client.request("POST", `/calls/${subject}`, { value: 1 })),
  put: (name) => attempt(client.queue(name).put(1, { id: "job" })),
  await_run: (seconds) => attempt(client.workflow("idle").result("run", { wait: seconds })),
};
process.stdout.write(JSON.stringify(await ROWS[process.argv[2]](JSON.parse(process.argv[3]))) + "\n", () => process.exit());
