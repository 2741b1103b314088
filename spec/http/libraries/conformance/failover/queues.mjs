// Declared options, putMany, the calls that inspect and steer jobs, ids and times. queues.py does the same.
import { attempt, connect, killMember, PREFIX, run, WAIT } from "./kit.mjs";

const OPTIONS = { attempts: 1, keep: 3600, backoff: { min: 2, max: 7 }, visibility: 600 };
const LATER = new Date("2100-01-01T02:00:00+02:00");
const UUID = "00000000-0000-0000-0000-000000000017";
const [producer, worker, viewer, operator] = ["producer", "worker", "viewer", "operator"].map((token) => connect(token));

const queue = (client, name, options) => client.queue(`${PREFIX}.q.${name}`, options);

async function inTurn(items, call) {
  const results = [];
  for (const item of items) results.push(await attempt(call(item)));
  return results;
}

/** The first job has its options, though the worker that declares them has only begun. */
async function workOff() {
  const [mail, outbox] = [queue(worker, "mail", OPTIONS), queue(producer, "mail", OPTIONS)];
  for (const order of [7, 3, 1, 2]) await outbox.put(order, { id: order, remember: order === 1 ? 0 : undefined });
  await outbox.putMany([0, 1, 2, 3].map((i) => ({ body: "bad", id: `bad${i}` })));
  const running = mail.work((job) => (job.body === "bad" ? job.fail("declined") : `invoice of ${job.body}`));
  const results = await inTurn([1, 2n, "bad0", "bad1", "bad2", "bad3"], (id) => outbox.result(id, { wait: WAIT }));
  await running.close();
  return results;
}

async function putMany() {
  const bulk = queue(producer, "bulk");
  const jobs = [{ body: 1, id: 1 }, { body: Buffer.of(255), id: 2, tenant: 5 }, { body: 3, id: "1" }];
  const unfit = [
    [{ body: 6, id: "good" }, { body: 7, priority: 1000 }], Array(1001).fill({ body: 8 }), [{ body: 9, jobId: "a" }], ["body"],
  ];
  return {
    first: await attempt(bulk.putMany(jobs)),
    again: await attempt(bulk.putMany([{ body: 4, id: 2 }, { body: 5, id: 3 }])),
    empty: await attempt(bulk.putMany([])),
    refused: await inTurn(unfit, (list) => bulk.putMany(list)),
    most: (await attempt(queue(producer, "most").putMany(Array(1000).fill({ body: "x".repeat(600) })))).length,
    bounded: await attempt(queue(worker, "bounded", { max_jobs: 2 }).putMany([0, 1, 2].map((body) => ({ body })))),
  };
}

async function inspectAndSteer() {
  const [seen, steered] = [queue(viewer, "mail"), queue(operator, "mail")];
  await steered.put("later", { id: 17, key: 18, tenant: 19n, at: LATER, expires_at: new Date(LATER.getTime() + 86400e3) });
  await steered.put("soon", { id: UUID, delay: 3600, expires: 86400 });
  const first = await attempt(seen.page({ state: "dead", limit: 3 }));
  return {
    job: await attempt(seen.get(17)),
    soon: await attempt(seen.get(UUID)),
    counts: await attempt(seen.counts()),
    tenant: await attempt(seen.counts({ tenant: 19 })),
    pages: [first, await attempt(seen.page({ state: "dead", after: first.cursor }))],
    queues: (await viewer.queues()).map((each) => each.name).filter((name) => name.startsWith(`${PREFIX}.`)),
    promote: await inTurn([UUID, UUID], (id) => steered.promote(id)),
    cancel: await inTurn([UUID, UUID, 8], (id) => steered.cancel(id)),
    forgotten: await attempt(steered.putMany([{ body: "again", id: 1 }, { body: "again", id: 2 }])),
    retry: [...await inTurn(["bad0", "bad0", undefined], (id) => steered.retry(id)), await attempt(steered.retryAll())],
    denied: [await attempt(seen.cancel(17)), await attempt(seen.pause()), await attempt(queue(producer, "mail").counts())],
  };
}

async function changeSettings() {
  const [steered, fresh] = [queue(operator, "mail"), queue(operator, "fresh")];
  await steered.configure({ attempts: 9, backoff: 600, visibility: false });
  await fresh.pause({ seconds: 3600 });
  await fresh.pause({ tenant: 19 });
  const paused = await attempt(fresh.counts());
  await fresh.resume();
  await fresh.resume({ tenant: 19 });
  await queue(operator, "configured").configure({ keep: 5, backoff: false });
  return {
    restarted: await attempt(queue(connect("operator"), "mail", OPTIONS).options()),
    configured: await attempt(queue(viewer, "configured").options()),
    paused,
    resumed: await attempt(fresh.counts()),
  };
}

async function askAbsent() {
  const absent = queue(operator, "absent");
  await absent.resume();
  const report = { retry_all: await attempt(absent.retryAll()) };
  for (const name of ["counts", "page", "options"]) report[name] = await attempt(absent[name]());
  for (const name of ["get", "cancel", "promote", "retry"]) report[name] = await attempt(absent[name](1));
  return report;
}

async function useRuns() {
  const flow = operator.workflow(`${PREFIX}_numbered`);
  return [
    await attempt(flow.start(17, null, { key: 18, tenant: 19, at: LATER })),
    await attempt(flow.signal(17, "go", null, { signal_id: 20 })),
    (await flow.runs({ tenant: 19 })).map((each) => [each.id, each.tenant]),
    await attempt(flow.result(17)),
    await attempt(flow.cancel(17)),
  ];
}

function refuse() {
  const mail = queue(operator, "absent");
  return inTurn([
    () => mail.put(1, { id: true }), () => mail.put(1, { key: 1.5 }), () => mail.result(2 ** 53), () => mail.cancel(true),
    () => mail.put(1, { at: new Date("soon") }), () => queue(operator, "absent", { atempts: 1 }),
    () => queue(operator, "absent", { attempts: 0 }).put(1), () => queue(operator, "absent", { keep: new Set([60]) }),
    () => mail.configure({ keep: null }),
  ], async (call) => call());
}

await run(async () => {
  const declared = await attempt(queue(worker, "early", OPTIONS).put(1, { id: "first" }));
  await killMember();
  return {
    declared,
    work_off: await workOff(),
    put_many: await putMany(),
    inspect_and_steer: await inspectAndSteer(),
    change_settings: await changeSettings(),
    ask_absent: await askAbsent(),
    use_runs: await useRuns(),
    refuse: await refuse(),
  };
});
