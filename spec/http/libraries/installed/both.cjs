const assert = require("node:assert/strict");
const required = require("holt");

async function double(client) {
  const queue = client.queue("numbers");
  const worker = queue.work((job) => 2 * job.body);
  const result = await queue.result(await queue.put(21), { wait: 600 });
  await worker.close();
  return result;
}

async function main() {
  const imported = await import("holt");
  assert.notEqual(required.HoltError, imported.HoltError); // So `require` has not loaded the ES module, which Node 18 cannot do.
  const node = await required.startNode(null, { script: "member.lua", timeout: 600 });
  const [one, other] = [node.client, imported.connect(node.url)];
  console.log(await double(one), await double(other));

  await assert.rejects(one.queue("numbers").result("absent"), (error) => error instanceof imported.HoltError);
  await assert.rejects(other.queue("numbers").result("absent"), (error) => error instanceof required.HoltError);
  class Declined extends required.HoltError {}
  assert.ok(new Declined("failed", "") instanceof imported.HoltError);
  for (const value of [null, new Error(), new required.HoltError("failed", "")]) assert.ok(!(value instanceof Declined));
  assert.ok(!(new Error() instanceof required.HoltError));

  await one.map("stock").set("shelves", new Map([[7, "tea"]]));
  const shelves = await one.map("stock").get("shelves");
  shelves[8] = "rice";
  await other.map("stock").set("shelves", shelves);
  assert.equal((await other.map("stock").get("shelves")).get(8), "rice");

  const workers = [one, other].map((client) => client.queue("idle").work(() => {}));
  process.on("SIGTERM", () => {}); // The program chooses its own end.
  process.kill(process.pid, "SIGTERM");
  await Promise.all(workers.map((worker) => worker.wait()));
  await node.close();
}

main();
