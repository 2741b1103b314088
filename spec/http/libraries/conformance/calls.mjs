// The rows about values, callables and slowness: calls.mjs ROW ARGUMENT. calls.py does the same.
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

const HANDLERS = {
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

const ROWS = {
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
