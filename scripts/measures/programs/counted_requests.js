// Sends COUNT writes or jobs of WORKLOAD to the member of counted_writes.lua.
const { isDeepStrictEqual } = require("node:util");

const [WORKLOAD, UNOPENED] = process.env.WORKLOAD.split(/-(?=unopened$)/);
const AT_ONCE = 64;
const COUNT = Number(process.env.COUNT);
const PATIENCE = 600; // A request that timed out on a busy machine would be repeated, and counted twice.
const PLAIN = { once: false, patience: PATIENCE };
const TEXT = "x".repeat(64);
const ORDER = {
  customer: "Ada Lovelace",
  items: Array.from({ length: 10 }, (_, i) => ({ sku: `item-${i}`, count: i + 1, price: 9.95 })),
};

function repeat(step) {
  let left = COUNT;
  return Promise.all(Array.from({ length: AT_ONCE }, async (_, caller) => {
    // Requests that overlap on one object would share the cost of opening it.
    while (left > 0) await step(left--, UNOPENED ? `-${caller}` : "");
  }));
}

async function passJobs(queue, body) {
  let worker;
  let done = 0;
  const allDone = new Promise((resolve, reject) => {
    worker = queue.work((job) => {
      if (!isDeepStrictEqual(job.body, body)) reject(new Error(`a job has the body ${JSON.stringify(job.body)}`));
      if (++done === COUNT) resolve();
    }, { workers: AT_ONCE });
  });
  await Promise.all([repeat(() => queue.put(body)), allDone]);
  await worker.close();
}

const WORKLOADS = {
  "api-set": (client) => repeat((number, suffix) =>
    client.request("PUT", `/maps/m${suffix}/entries/k${number % 1000}`, { value: TEXT }, PLAIN)),
  "api-put": (client) => repeat((_, suffix) =>
    client.request("POST", `/queues/jobs${suffix}/jobs`, { jobs: [{ body: TEXT }] }, PLAIN)),
  "node-job": (client) => passJobs(client.queue("jobs"), TEXT),
  "node-json": (client) => passJobs(client.queue("jobs"), ORDER),
};

import("../../../examples/languages/node/holt.mjs")
  .then(({ connect }) => WORKLOADS[WORKLOAD](connect("http://127.0.0.1:17013", { timeout: PATIENCE })));
