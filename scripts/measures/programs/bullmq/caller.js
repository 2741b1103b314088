// One caller in Node.js, for scripts/measures/node-caller. The variable SERVER has the server's process id.
//
//   node caller.js COUNT holt|bullmq PORT
const assert = require("node:assert");
const { readdirSync, readFileSync } = require("node:fs");

const [count, system, port] = process.argv.slice(2);
const COUNT = Number(count);
const WARM_UP = 4 * COUNT; // Operations before the measured ones. V8 needs about 4,000 to finish compiling either library.
const ORDER = {
  customer: "Ada Lovelace",
  items: Array.from({ length: 10 }, (_, i) => ({ sku: `item-${i}`, count: i + 1, price: 9.95 })),
};

/** The microseconds that this process and the server have used. */
function usage() {
  const { user, system } = process.cpuUsage();
  const tasks = `/proc/${process.env.SERVER}/task`;
  const server = readdirSync(tasks).reduce((sum, task) => sum + parseInt(readFileSync(`${tasks}/${task}/schedstat`, "utf8")) / 1000, 0);
  return { cpu: user + system, server_cpu: server, total_cpu: user + system + server };
}

const costsSince = (before) => Object.fromEntries(Object.entries(usage()).map(([metric, used]) => [metric, (used - before[metric]) / COUNT]));

function tell(operation, costs) {
  for (const [metric, cost] of Object.entries(costs)) {
    console.log(JSON.stringify({ workload: `node_${system}_${operation}`, metric, value: Math.round(cost), unit: "us" }));
  }
}

async function measureCalls(call, warmUp = WARM_UP) {
  for (let i = 0; i < warmUp; i++) await call(i);
  const before = usage();
  for (let i = 0; i < COUNT; i++) await call(i);
  return costsSince(before);
}

async function measureWork(work) {
  let worker;
  let before;
  let done = 0;
  const costs = await new Promise((resolve, reject) => {
    worker = work(async (body) => {
      if (body.customer !== ORDER.customer) reject(new Error(`a job has the body ${JSON.stringify(body)}`));
      if (++done === WARM_UP) before = usage();
      if (done === WARM_UP + COUNT) resolve(costsSince(before));
    });
  });
  await worker.close();
  return costs;
}

async function withHolt() {
  const { connect } = await import("../../../../examples/languages/node/holt.mjs");
  const client = connect(`http://127.0.0.1:${port}`);
  const queue = client.queue("jobs");
  return {
    put: () => queue.put(ORDER),
    work: (handle) => queue.work((job) => handle(job.body)),
    setEntry: (i) => client.request("PUT", `/maps/entries/entries/k${i % 1000}`, { value: "x".repeat(64) }, { once: false }),
    close: async () => assert.deepStrictEqual((await queue.page()).jobs, []),
  };
}

function withBullmq() {
  const { Queue, Worker } = require("bullmq");
  const connection = { host: "127.0.0.1", port: Number(port) };
  const queue = new Queue("jobs", { connection, defaultJobOptions: { removeOnComplete: true } });
  return {
    put: () => queue.add("job", ORDER),
    work: (handle) => new Worker("jobs", (job) => handle(job.data), { connection }),
    close: () => queue.close(),
  };
}

(async () => {
  const client = await { holt: withHolt, bullmq: withBullmq }[system]();
  const put = await measureCalls(client.put);
  const work = await measureWork(client.work);
  tell("put", put);
  tell("work", work);
  tell("job", { server_cpu: put.server_cpu + work.server_cpu });
  if (client.setEntry) tell("entry", { server_cpu: (await measureCalls(client.setEntry, COUNT)).server_cpu });
  await client.close();
})();
