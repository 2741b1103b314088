// The rows about the node for tests: fixture.mjs SCRIPT TIMEOUT starts one, and stays. Without arguments it runs the tests.
// fixture.py does the same.
import assert from "node:assert/strict";
import { test } from "node:test";
import { startNode } from "holt";

const [script, timeout] = process.argv.slice(2);

if (script) {
  try {
    console.log("ready at", (await startNode(null, { script, timeout: Number(timeout) })).url);
    setInterval(() => {}, 1e6);
  } catch ({ code, message }) {
    console.log(JSON.stringify({ code, message }));
  }
} else {
  test("a job reaches its worker", async (t) => {
    const { client } = await startNode(t);
    const words = client.queue("words");
    await words.put("otter", { id: "first" });
    await client.request("PATCH", "/queues/words/options", { options: { keep: 60 } });
    const worker = words.work((job) => job.body.length);
    assert.equal(await words.result("first", { wait: 600 }), 5);
    await worker.close();
  });

  test("the next node is empty, and does not keep the process alive", async () => {
    const { client } = await startNode();
    await assert.rejects(client.request("GET", "/queues/words/options"), { code: "not_found" });
  });
}
