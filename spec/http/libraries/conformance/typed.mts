// tsc --strict accepts this program, and finds each marked mistake.
import { test } from "node:test";
import { connect, HoltError, type Job, startNode } from "holt";

const client = connect(["http://127.0.0.1:8080"], { timeout: 5, log: (message, { job }) => console.warn(message.trim(), job?.length) });
const queue = client.queue("mail");
const id: string = await queue.put({ account: 1n }, { tenant: "acme" });
const isNew: boolean = await client.workflow("order").start(id);
const worker = queue.work(async (job: Job) => job.signal.aborted || job.attempts + 1, { workers: 2, signals: isNew });
await queue.result(id, { wait: 1 }).catch((error) => error instanceof HoltError && error.code.length);
await worker.close();
queue.work((job) => job.nack({ error: new Error("busy"), delay: 5 }));
const bulk = client.queue("bulk", { attempts: 5, backoff: { min: 2 } });
const [receipt] = await bulk.putMany([{ body: 1, id: 17, at: new Date(), remember: 0 }]);
if (receipt.is_duplicate && (await bulk.get(17n))?.state === "dead") await bulk.retry(receipt.id);
await bulk.configure({ max_jobs: (await bulk.counts()).ready, keep: false });
const { handled, silent } = await client.emitter("alerts").publish("fire", "attic", 2);
await client.emitter("alerts").subscribers(handled[0] ?? silent[0].node);
test("a node", async (t) => {
  const node = await startNode(t, { script: new URL("member.lua", import.meta.url) });
  await node.client.queue("mail").put(node.url + node.output());
});

// @ts-expect-error The option is misspelled.
await queue.put(1, { tennant: "acme" });
// @ts-expect-error A retry needs an id.
await queue.retry();
// @ts-expect-error A job has no such field.
queue.work((job) => job.payload);
// @ts-expect-error An id is a text.
Math.abs(await queue.put(1));
