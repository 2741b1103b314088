/* global expect, test */
const { readFile } = require("node:fs/promises");
const { HoltError, startNode } = require("holt");

// Jest runs a test in a context of its own, where the errors of Node's modules are no instances of Error.
test("a worker runs jobs", async () => {
  const node = await startNode(null, { script: "member.lua", timeout: 600 });
  const queue = node.client.queue("numbers");
  const worker = queue.work((job) => (job.body.path ? readFile(job.body.path) : { double: 2 * job.body.number }));
  try {
    expect(await queue.result(await queue.put({ number: 21 }), { wait: 600 })).toStrictEqual({ double: 42 });
    const failure = await queue.result(await queue.put({ path: "absent" }), { wait: 600 }).catch((error) => error);
    expect(failure).toBeInstanceOf(HoltError);
    expect(failure.message).toMatch(/has failed: Error: ENOENT: no such file or directory, open 'absent'$/);
  } finally {
    await worker.close();
    await node.close();
  }
}, 600_000);
