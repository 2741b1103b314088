// What libraries_spec.lua asks of the library: driver.mjs COMMAND QUEUE OPTIONS. driver.py does the same.
import { existsSync } from "node:fs";
import { createInterface } from "node:readline";
import { json } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";
import { connect, HoltError } from "../../../examples/languages/node/holt.mjs";

const [command, name] = process.argv.slice(2);
const { patience = 60, listens, ...options } = JSON.parse(process.argv[4]);
const queue = connect([], { timeout: patience }).queue(name);
const unchanging = new Int32Array(new SharedArrayBuffer(4));

async function handle(job) {
  const body = job.body;
  console.log(`began ${job.id} attempt ${job.attempts}`);
  while (body.compute && !existsSync(body.compute)) Atomics.wait(unchanging, 0, 0, 1000 * process.env.COMPUTE_PAUSE);
  while (body.until && !existsSync(body.until)) {
    await sleep(10);
    if (job.signal.aborted) return console.log("lost", job.id);
  }
  await sleep(1000 * (body.sleep ?? 0));
  if (body.snooze && !existsSync(body.snooze)) job.snooze(0.01);
  if (body.fail) job.fail(body.fail);
  if (body.raise) throw new Error(`${body.raise}\0\ud800`);
  if (body.wide) return [2n ** 64n];
  if (body.tells_unique_key) return job.uniqueKey;
  if (body.forwards) await queue.put({ size: 0 });
  if (body.tells_key) return job.idempotencyKey;
  return body.odd ? new Set() : { attempts: job.attempts, tenant: job.tenant, text: "x".repeat(body.size ?? 0) };
}

const attempt = (promise) => promise.then((value) => ({ value }), (error) => {
  if (!(error instanceof HoltError)) throw error;
  return { code: error.code, message: error.message, reason: error.reason, may_have_run: (error.reason && error.mayHaveRun) || undefined };
});

if (command === "work") {
  if (listens) process.on("SIGTERM", () => console.log("own handler"));
  console.log(JSON.stringify(await attempt(queue.work(handle, options).wait())));
} else if (command === "workflow") { // each item is a method, its arguments and its options; one call after the other
  const [workflow, answers] = [queue.client.workflow(name), []];
  for (const [method, args, more] of await json(process.stdin)) {
    const owner = method !== "workflows" ? workflow : queue.client;
    answers.push(await attempt(owner[method.replace("_all", "All")](...args, ...(Object.keys(more).length > 0 ? [more] : []))));
  }
  console.log(JSON.stringify(answers));
} else if (command === "stream") {
  const lines = createInterface(process.stdin)[Symbol.asyncIterator]();
  for (let n = 1; !(await lines.next()).done; n++) {
    await Promise.all(Array.from({ length: 10 }, () => queue.put({ sleep: 0.05 })));
    console.log(`round ${n} is put`);
  }
} else {
  const calls = { put: ({ body, ...more }) => queue.put(body, more), result: (id) => queue.result(id, options) };
  console.log(JSON.stringify(await Promise.all((await json(process.stdin)).map((item) => attempt(calls[command](item))))));
}
