// The programs of libraries_node_spec.lua: node_rows.mjs ROW. A row has the queue of its name, and fails by an assertion.
import assert from "node:assert/strict";
import { execSync } from "node:child_process";
import { once } from "node:events";
import http from "node:http";
import net from "node:net";
import { json } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";
import { format, inspect } from "node:util";
import { runInNewContext } from "node:vm";
import { connect } from "../../../examples/languages/node/holt.mjs";
import { LostHandlers } from "../../../examples/languages/node/src/lost.mjs";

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

/** Each value must arrive as JSON carries it, as a body and as a result. */
async function expectAsJSON(values, queue = client.queue(name)) {
  const bodies = [];
  queue.work((job) => {
    bodies[job.body.i] = job.body.value;
    return values[job.body.i];
  });
  for (const [i, value] of values.entries()) {
    const wanted = JSON.parse(JSON.stringify(value));
    assert.deepEqual(await queue.result(await queue.put({ i, value }), { wait: 60 }), wanted);
    assert.deepEqual(bodies[i], wanted);
  }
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

  async properties() {
    async function stored(value) {
      await client.request("PUT", "/maps/odd/entries/properties", { value });
      return (await client.request("GET", "/maps/odd/entries/properties")).value;
    }
    const odd = new Map([[7, "a"], ["7", "b"], ["size", "L"], ["get", 1], ["__proto__", 2], ["name", 3], [2n ** 60n, 4], [true, 5]]);
    const found = await stored(odd);
    assert.deepEqual([found, structuredClone(found), await stored(found), Object.keys(found)], [odd, odd, odd, []]);
    assert.deepEqual([found[7], found.size, found.get("get"), found.name, found[2n ** 60n], found.true], ["b", 8, 1, 3, 4, 5]);
    found.delete("7");
    assert.equal(found[7], "a");

    assert.deepEqual(await stored(new Map([[1, 3], [2, 1]])), [3, 1]);
    const dict = await stored(new Map([[1n, 3], [2, 1]])); // Python sends a dict in this form.
    assert.deepEqual([dict[1], await stored(dict)], [3, new Map([[1, 3], [2, 1]])]);

    const counts = await stored(new Map([[5, 1], [6, 1], [7, 1], [8, 1], [9, 1]]));
    counts.set(12, 2).set(5, 2).delete(6);
    counts[7] += 2;
    assert.deepEqual([counts[12], counts[5], 6 in counts, counts.get(7)], [2, 2, false, 3]);
    delete counts[8];
    delete counts[9];
    [counts[9], counts[20]] = [4, 5];
    assert.deepEqual(await stored(counts), new Map([[5, 2], [7, 3], [9, 4], [12, 2], [20, 5]]));
    counts.clear();
    assert.deepEqual([counts.size, counts[5], counts[9]], [0, undefined, undefined]);
  },

  async texts() {
    const texts = connect(undefined, { textKeys: true }).queue(name);
    texts.work(({ body }) => [JSON.stringify(body), body.size, new Map([[7, 1]])]);
    const cart = new Map([[1, 3], [5, new Map([[0.5, true]])]]);
    assert.deepEqual(await texts.result(await queue.put(cart), { wait: 60 }), ['{"1":3,"5":{"0.5":true}}', null, { 7: 1 }]);
    assert.equal((await texts.result(await queue.put(new Map([[5, 1], ["5", 2]])), { wait: 60 }))[1], 2);
    assert.throws(() => connect(undefined, { textKeys: "yes" }), { code: "invalid" });
  },

  async lossy() {
    const warned = [];
    const logged = connect(undefined, { log: (text) => warned.push(/of type (\w+)/.exec(text)?.[1]) }).queue(name);
    await expectAsJSON([{ a: 1, f() {} }, [() => {}, 1], { $a: [/x/], $b: Symbol("b") }, { at: new Date(NaN) },
      new Float32Array([0.5]), new Response("ok")], logged);
    assert.deepEqual(warned, ["Function", "RegExp", "Symbol", "Date", "Float32Array", "Response"]);
    await assert.rejects(queue.put(() => {}), { code: "invalid" });
  },

  async unawaited() {
    const offline = connect("http://127.0.0.1:1", { timeout: 0 }); // A request would fail with another code.
    const [mail, flow] = [offline.queue(name), offline.workflow(name)];
    const thenable = { then() {}, toJSON: () => ({ isFulfilled: false }) };
    for (const odd of [Promise.resolve(1), thenable, new Error("declined"), new DOMException("aborted"), runInNewContext("new Error()")]) {
      const calls = [
        () => mail.put(odd), () => mail.put({ a: [odd] }), () => mail.put(new Map([[odd, 1]])), () => mail.put(1, { id: odd }),
        () => mail.put(1, odd), () => mail.result(odd), () => flow.start("a", { odd }), () => flow.signal("a", "go", [odd]),
        () => flow.get(odd), () => offline.emitter(name).publish("a", 1, { odd }), () => offline.queue(odd).put(1),
        () => offline.request("GET", "/workflows", odd), () => offline.request("PUT", "/maps/a/entries/b", { value: { odd } }),
      ];
      for (const call of calls) await assert.rejects(async () => call(), { code: "invalid" }, `${call} with ${inspect(odd)}`);
    }
    queue.work(async () => ({ sent: await Promise.allSettled([Promise.reject(new Error("declined"))]), closed: new Promise(() => {}) }));
    assert.deepEqual(await queue.result(await queue.put(1), { wait: 60 }), { sent: [{ status: "rejected", reason: {} }], closed: {} });
  },

  async logged() {
    const [entries, lines, error] = [[], [], new Error("declined")];
    console.error = (...words) => lines.push(format(...words));
    async function failWith(log, id) {
      const worker = connect(undefined, { log }).queue(name).work(() => Promise.reject(error));
      await assert.rejects(queue.result(await queue.put(1, { id }), { wait: 60 }), { code: "failed", message: /declined/ });
      await worker.close();
    }
    await failWith((...entry) => entries.push(entry), "own");
    assert.deepEqual([entries, lines], [[["holt: queue 'logged': job own has failed", { queue: name, job: "own", error }]], []]);
    await failWith(undefined, "50%s");
    assert.match(lines.pop(), /^\d{4}-\d\d-\d\dT[\d:.]{12}Z holt: queue 'logged': job 50%s has failed Error: declined\n +at /);
    await failWith(() => assert.fail("the disk is full"), "broken");
    assert.match(lines.join("\n"), /job broken has failed[^]*`log` has failed.*the disk is full/);
    assert.throws(() => connect(undefined, { log: console }), { code: "invalid" });
  },

  lost() {
    const lost = new LostHandlers(2, 5);
    lost.add({ text: "1", id: "a", timeout: 10 }, 100);
    assert.deepEqual([159, 160, 219, 220].map((at) => lost.takeWarning(at)), [false, true, false, true]);
    assert.match(lost.describe(), /^1 of 2 .*\(job a\)$/);
    lost.add({ text: "2", id: "b", timeout: 10 }, 300);
    assert.deepEqual([314, 315].map((at) => lost.isStalled(at)), [false, true]);
    lost.delete("2");
    lost.add({ text: "3", id: "c" }, 400);
    assert.equal(lost.isStalled(1e9), false);
  },

  async converted() {
    BigInt.prototype.toJSON = function () { return String(this); };
    const user = { name: "a", password: "b", toJSON() { return { ...this, password: undefined }; } };
    await expectAsJSON([{ id: 5n, wei: 10n ** 20n }, user, { a: { toJSON: (key) => key }, b: { toJSON() {} } }]);
    await client.request("PUT", "/maps/odd/entries/a", { toJSON: () => ({ value: 5n }) });
    assert.equal((await client.request("GET", "/maps/odd/entries/a")).value, "5");
  },

  async curried() {
    const unkept = client.queue("unkept");
    await unkept.put(1);
    unkept.work(() => (job) => job.body);
    const { jobs } = await client.request("POST", "/queues/unkept.dead/reserve", { wait: 20 });
    assert.equal(jobs.length, 1);
  },

  async echo() {
    const [worker, kill] = [queue.work(() => {}), process.kill];
    const send = () => execSync(`kill ${process.pid}`);
    send();
    await once(process, "SIGTERM");
    send();
    await worker.close();
    await sleep(600);
    while (process.kill !== kill) await sleep(10);
  },

  async resent() {
    const worker = queue.work(() => {});
    process.once("SIGTERM", () => process.kill(process.pid, "SIGTERM"));
    const kill = process.kill;
    let count = 0;
    process.kill = (...given) => (++count === 2 ? process.exit() : kill(...given)); // The second call is the library's.
    kill(process.pid, "SIGTERM");
    await worker.wait();
    await sleep(1e6);
  },

  async reason() {
    const urls = [];
    for (const body of ['{"code":"full"}', "no member is behind this proxy"]) {
      const server = http.createServer((_, response) => response.writeHead(503).end(body)).listen(0, "127.0.0.1");
      await once(server, "listening");
      urls.push(`http://127.0.0.1:${server.address().port}`);
    }
    const options = { patience: 30, goesOn: (_, haveAllFailed) => !haveAllFailed };
    await assert.rejects(connect(urls).request("POST", "/queues/a/jobs", {}, options), { code: "full" });
  },

  async stalled() {
    const keys = new Set();
    const server = http.createServer((request, response) => {
      keys.add(request.headers["idempotency-key"]);
      request.resume().on("end", () => response.writeHead(504).end('{"code":"unknown"}'));
    }).listen(0, "127.0.0.1");
    await once(server, "listening");
    const line = connect(`http://127.0.0.1:${server.address().port}`, { timeout: 1 }).queue(name);
    const codes = await Promise.all(Array.from({ length: 5 }, () => line.put(LARGE).catch((error) => error.code))); // Each fills a batch.
    assert.ok(keys.size <= 1);
    assert.deepEqual(codes.slice(1), Array(4).fill("unreachable"));
  },

  async polls() {
    const held = new Map();
    const server = http.createServer(async (request, response) => {
      held.set(response.on("close", () => held.delete(response)), (await json(request)).ids);
      if (held.size < 2) return;
      for (const [each, ids] of held) each.end(JSON.stringify({ results: ids.map(() => ({ state: "done" })) }));
    }).listen(0, "127.0.0.1");
    await once(server, "listening");
    const waiting = connect(`http://127.0.0.1:${server.address().port}`);
    const results = await Promise.all(Array.from({ length: 1001 }, (_, n) => waiting.queue(name).result(`j${n}`, { wait: 60 })));
    assert.deepEqual(results, Array(1001).fill(null));
  },

  async gathered() {
    const counts = [];
    const server = http.createServer(async (request, response) => {
      const fields = await json(request);
      const { count } = fields.reserve ?? fields;
      if (!count) return response.end('{"lost":[]}');
      if (counts.push(count) > 2) return server.emit("asked");
      const leases = counts.length === 1 ? ["quick", "fast", "rapid"] : ["stuck", "hung", "frozen"];
      const jobs = leases.map((lease) => ({ lease, id: lease, body: counts.length }));
      response.end(JSON.stringify({ lost: [], jobs, visibility: 600 }));
    }).listen(0, "127.0.0.1");
    await once(server, "listening");
    const handler = (job) => (job.body === 1 ? undefined : new Promise(() => {}));
    connect(`http://127.0.0.1:${server.address().port}`).queue(name).work(handler, { workers: 4 });
    await once(server, "asked");
    assert.deepEqual(counts, [4, 4, 1]);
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
