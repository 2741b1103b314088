// Jobs of one Node.js process that both puts and does them, for scripts/bench.
//
//   node jobs.js SECONDS library|http|bullmq|steps|flow PORT PUT[xTAKE]...
//
// Both systems have 64 jobs being put and 64 being done at a time. A put carries PUT jobs. Over HTTP a reserve and an ack carry up to
// TAKE (64); BullMQ takes its next job in the command that finishes the last. A job counts when the server has confirmed its end.
// holt's library takes one job in each call, and does not tell of that confirmation: a job counts when its handler has ended, at most 128
// jobs earlier, and the queue must be empty in the end. `cpu` and `server_cpu` are the processor time for a job, in this process and in
// the processes that the variable SERVERS names; `total_cpu` is their sum.
// `steps` and `flow` take the size 1; scripts/measures/workflows says what they do.
const { readFileSync } = require("node:fs");
const http = require("node:http");
const { setTimeout: sleep } = require("node:timers/promises");

const [seconds, system, port, ...sizes] = process.argv.slice(2);
const AT_ONCE = 64;
const BACKLOG = 4 * AT_ONCE; // producers wait while more jobs than these are not done
const WARM_UP = 2; // seconds, for the compiler of V8
const BODY = "x".repeat(64);

const several = (count, f) => Promise.all(Array.from({ length: count }, f));

async function handle(body) {
  if (body !== BODY) throw new Error(`a job has the body ${body}`);
}

function processorMicroseconds() {
  const { user, system } = process.cpuUsage();
  const ticks = (pid) => readFileSync(`/proc/${pid}/stat`, "utf8").split(") ")[1].split(" ").slice(11, 13).reduce((a, b) => +a + +b);
  const servers = (process.env.SERVERS?.split(" ") ?? []).reduce((sum, pid) => sum + ticks(pid) * 1e4, 0);
  return { cpu: user + system, server_cpu: servers, total_cpu: user + system + servers };
}

async function withLibrary(_, run) {
  const { connect } = await import("../../../../examples/languages/node/holt.mjs");
  const queue = connect(`http://127.0.0.1:${port}`).queue("jobs");
  const worker = queue.work((job) => handle(job.body).then(() => void run.done++), { workers: AT_ONCE });
  return {
    put: () => queue.put(BODY),
    async close() {
      await worker.close();
      if ((await queue.client.request("GET", "/queues/jobs/jobs")).jobs.length > 0) throw new Error("jobs were not acknowledged");
    },
  };
}

function overHttp(batch, run, take) {
  const agent = new http.Agent({ keepAlive: true });
  const post = (verb, fields) => new Promise((resolve, reject) => {
    http.request({ host: "127.0.0.1", port, method: "POST", path: `/v1/queues/jobs/${verb}`, agent }, (response) => {
      let text = "";
      response.setEncoding("utf8").on("data", (piece) => (text += piece)).on("end", () => {
        if (response.statusCode === 200) resolve(JSON.parse(text));
        else reject(new Error(text));
      });
    }).on("error", reject).end(JSON.stringify(fields));
  });
  const workers = several(Math.ceil(AT_ONCE / take), async () => {
    while (!run.isDrained) {
      const { jobs } = await post("reserve", { count: take, wait: 0.2 });
      if (jobs.length === 0) continue;
      await Promise.all(jobs.map((job) => handle(job.body)));
      const { lost } = await post("ack", { leases: jobs.map((job) => job.lease) });
      run.done += jobs.length - lost.length;
    }
  });
  return {
    put: () => post("jobs", { jobs: Array.from({ length: batch }, () => ({ body: BODY })) }),
    close: () => workers.then(() => agent.destroy()),
  };
}

function withBullmq(batch, run) {
  const { Queue, Worker } = require("bullmq");
  const connection = { host: "127.0.0.1", port: Number(port) };
  const queue = new Queue("jobs", { connection, defaultJobOptions: { removeOnComplete: true } });
  const worker = new Worker("jobs", (job) => handle(job.data), { connection, concurrency: AT_ONCE });
  worker.on("completed", () => run.done++).on("failed", (_, error) => { throw error; });
  return {
    put: () => (batch === 1 ? queue.add("job", BODY) : queue.addBulk(Array.from({ length: batch }, () => ({ name: "job", data: BODY })))),
    close: () => Promise.all([worker.close(), queue.close()]),
  };
}

// Callers that each start a run with `start(jobId)`, and wait for the result of that job of the queue "last".
// One listener serves them all: `waitUntilFinished` would cost each run a further command.
function awaitingResults(run, connection, start, handles) {
  const { QueueEvents } = require("bullmq");
  const [events, callers] = [new QueueEvents("last", { connection, lastEventId: "0" }), new Map()];
  events.on("completed", ({ jobId, returnvalue }) => callers.get(jobId)(returnvalue));
  return {
    async put() {
      const jobId = `run-${run.put}`;
      const result = new Promise((resolve) => callers.set(jobId, resolve));
      await start(jobId);
      await handle(await result);
      callers.delete(jobId);
      run.done++;
    },
    close: () => Promise.all([events, ...handles].map((each) => each.close())),
  };
}

// One job saves its data after each step, so a retry would resume at the next step.
function withSteps(_, run) {
  const { Queue, Worker } = require("bullmq");
  const connection = { host: "127.0.0.1", port: Number(port) };
  const queue = new Queue("last", { connection });
  const worker = new Worker("last", async (job) => {
    while (job.data.step < 3) await job.updateData({ step: job.data.step + 1, value: job.data.value });
    return job.data.value;
  }, { connection, concurrency: AT_ONCE });
  return awaitingResults(run, connection, (jobId) => queue.add("run", { step: 0, value: BODY }, { jobId }), [queue, worker]);
}

function withFlow(_, run) {
  const { FlowProducer, Worker } = require("bullmq");
  const connection = { host: "127.0.0.1", port: Number(port) };
  const flows = new FlowProducer({ connection });
  const workers = ["steps", "last"].map((name) => new Worker(name, (job) => job.data, { connection, concurrency: AT_ONCE }));
  const step = (children) => ({ name: "step", queueName: "steps", data: BODY, opts: { removeOnComplete: true }, children });
  const start = (jobId) => flows.add({ name: "step", queueName: "last", data: BODY, opts: { jobId }, children: [step([step()])] });
  return awaitingResults(run, connection, start, [flows, ...workers]);
}

async function measure(size) {
  const [batch, take = AT_ONCE] = size.split("x").map(Number);
  const run = { put: 0, done: 0, isOver: false, isDrained: false };
  const client = await { library: withLibrary, http: overHttp, bullmq: withBullmq, steps: withSteps, flow: withFlow }[system](batch, run, take);
  const producers = several(Math.ceil(AT_ONCE / batch), async () => {
    while (!run.isOver) {
      run.put += batch;
      await client.put();
      while (run.put - run.done > BACKLOG) await sleep(5);
    }
  });
  while (run.done === 0) await sleep(5); // on a busy machine, the start alone can outlast the warm-up
  await sleep(WARM_UP * 1000);
  const [before, began, used] = [run.done, performance.now(), processorMicroseconds()];
  await sleep(seconds * 1000);
  while (run.done - before < 4 * AT_ONCE) await sleep(5); // jobs end in waves, and a part of one wave gives no rate
  const value = Math.round((run.done - before) / (performance.now() - began) * 1000);
  const costs = Object.entries(processorMicroseconds()).map(([metric, total]) => [metric, (total - used[metric]) / (run.done - before)]);
  run.isOver = true;
  const watchdog = setTimeout(() => { throw new Error(`${run.put} jobs were put, and ${run.done} done`); }, 20000);
  await producers;
  while (run.done !== run.put) await sleep(5);
  run.isDrained = true;
  await client.close();
  clearTimeout(watchdog);
  const workload = `node_${system}_by_${size}`;
  console.log(JSON.stringify({ workload, metric: "jobs", value, unit: "jobs/s" }));
  for (const [metric, cost] of costs) console.log(JSON.stringify({ workload, metric, value: Math.round(cost), unit: "us" }));
}

(async () => {
  for (const size of sizes) {
    if (!/^[1-9]\d*(x[1-9]\d*)?$/.test(size)) throw new Error(`a size is PUT or PUTxTAKE, such as 64 or 1x1, not '${size}'`);
    if ({ library: size === "1", http: true, bullmq: !size.includes("x"), steps: size === "1", flow: size === "1" }[system]) await measure(size);
  }
})();
