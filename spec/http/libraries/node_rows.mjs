// The programs of libraries_node_spec.lua: node_rows.mjs ROW. A row has the queue of its name, and fails by an assertion.
import assert from "node:assert/strict";
import { once } from "node:events";
import net from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { connect } from "../../../examples/languages/node/holt.mjs";

const name = process.argv[2];
const client = connect();
const queue = client.queue(name);
const LARGE = "x".repeat(500000);

/** Works on one job through a link that awaits `hinder` before each piece that it passes on. */
async function echoThrough(hinder, options) {
  async function pass(from, to) {
    for await (const bytes of from) {
      for (let at = 0; at < bytes.length; at += 10000) {
        const piece = bytes.subarray(at, at + 10000);
        await hinder(piece);
        to.write(piece);
      }
    }
  }
  const link = net.createServer((near) => {
    const far = net.connect(new URL(process.env.HOLT_URL).port, "127.0.0.1");
    for (const [from, to] of [[near, far], [far, near]]) pass(from, to.on("error", () => {})).catch(() => {}).then(() => to.end());
  }).listen(0, "127.0.0.1");
  await once(link, "listening");
  const id = await queue.put(LARGE.slice(0, 200000));
  connect(`http://127.0.0.1:${link.address().port}`).queue(name).work((job) => job.body, options);
  assert.equal((await queue.result(id, { wait: 60 })).length, 200000);
}

const ROWS = {
  slow: () => echoThrough((piece) => sleep(piece.length / 35), { visibility: 4 }),

  broken() {
    let bytes = 0;
    return echoThrough((piece) => {
      if ((bytes += piece.length) < 100000) return;
      bytes = -Infinity;
      throw new Error("the link breaks");
    });
  },

  late() {
    let answers = 0;
    return echoThrough((piece) => piece.includes("200 OK") && ++answers === 1 && sleep(4000));
  },

  call: () => assert.rejects(client.request("POST", "/calls/never", { timeout: 0.1 }), { code: "timeout", status: 504 }),

  async fields() {
    const [value, key] = [2n ** 62n + 1n, Buffer.from([255, 0])];
    await client.request("PUT", "/counters/wide", { value });
    assert.equal((await client.request("GET", "/counters/wide")).value, value);
    await client.request("PUT", "/maps/odd/entry?key=%FF%00", { value: [2 ** 60, new Date(0), "\\ud800"] });
    assert.deepEqual((await client.request("GET", "/maps/odd/entry", { key })).value, [2 ** 60, "1970-01-01T00:00:00.000Z", "\\ud800"]);
    await assert.rejects(queue.put(new Map([[1, "a"], [1n, "b"]])), { code: "invalid" });
    await assert.rejects(queue.put(LARGE.repeat(40)), { code: "too_large" });
  },

  async random() {
    let seed = 1;
    const pick = (list) => list[(seed = (seed * 48271) % 2147483647) % list.length];
    const leaf = () => pick([1, 0.5, -0, NaN, -Infinity, 1e300, -(2n ** 63n), Buffer.from([200]), '{"$', '_exact"', false]);
    const field = (depth) => [pick(["a", "a_exact", "$bytes", "$pairs", "__proto__", "jobs"]), draw(depth)];
    const shapes = [leaf, (depth) => [draw(depth), draw(depth)], (depth) => new Map([[7, draw(depth)], field(depth)]),
      (depth) => Object.fromEntries([field(depth), field(depth)])];
    const draw = (depth) => (depth > 0 ? pick(shapes)(depth - 1) : leaf());
    queue.work((job) => job.body, { workers: 50 });
    await Promise.all(Array.from({ length: 300 }, async () => {
      const body = draw(3);
      assert.deepEqual(await queue.result(await queue.put(body), { wait: 60 }), body);
    }));
  },

  async copies() {
    await queue.work(() => {}).close();
    assert.equal(process.listenerCount("SIGTERM"), 0);
    const other = await import("../../../examples/languages/node/src/index.mjs");
    client.queue("idle").work(() => {});
    other.connect().queue(name).work(() => process.kill(process.pid, "SIGTERM"));
    await queue.put(1);
    await sleep(1e6);
  },
};

await ROWS[name]();
process.exit();
