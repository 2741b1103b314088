// A program with OpenTelemetry: traces.mjs ROW prints what the row returns, and the spans. traces.py does the same.
import { setTimeout as sleep } from "node:timers/promises";
import { context, createTraceState, ROOT_CONTEXT, SpanKind, trace } from "@opentelemetry/api";
import { connect } from "holt";

const client = connect();
const tracer = trace.getTracer("host");
const finished = () => globalThis.exporter?.getFinishedSpans() ?? [];

/** Calls in a span whose parent is a remote caller, with a trace id that is made of `number`. */
function asCaller(number, call, traceFlags = 1) {
  const traceId = String(number).padStart(32, "0");
  const remote = { traceId, spanId: "f".repeat(16), traceFlags, traceState: createTraceState(`shop=${number}`), isRemote: true };
  return context.with(trace.setSpanContext(ROOT_CONTEXT, remote), () => {
    return tracer.startActiveSpan("caller", (span) => Promise.resolve(call()).finally(() => span.end()));
  });
}

async function handle(job) {
  await sleep(1);
  tracer.startSpan("inner").end();
  if (job.id === "raises") throw new RangeError("declined");
  if (job.id === "gives_up") job.fail("no such account");
  if (job.id === "relays") throw new Error('job 7 has failed: postgres db:5432/shop: invalid input syntax: "secret"');
  if (job.id === "hangs") await new Promise(() => {});
  return job.id === "odd" ? new Set([job.body]) : job.body;
}

async function jobs() {
  const [queue, timed, order] = [client.queue("traced"), client.queue("timed"), client.workflow("awaited")];
  const timedOptions = { workers: 2, timeout: 0.3, drain: 0 }; // A worker stops if handlers that hang have all its places.
  const workers = await asCaller(900, () => [queue.work(handle, { workers: 4 }), timed.work(handle, timedOptions)]);
  const outcomes = {};
  async function follow(from, id) {
    outcomes[id] = await from.result(id, { wait: 600 }).catch((error) => error.code);
  }
  const run = async (into, id) => follow(into, await into.put("secret", { id, tenant: "acme" }));
  await Promise.all(Array.from({ length: 20 }, (_, i) => asCaller(i + 1, () => run(queue, `job${i + 1}`))));
  await asCaller(100, () => run(queue, "alone"));
  await asCaller(200, () => run(queue, "unsampled"), 0);
  await asCaller(300, async () => {
    for (const id of ["raises", "gives_up", "relays", "odd", "breaks_start", "breaks_end"]) await run(queue, id);
    await run(timed, "hangs");
    await queue.put("secret", { priority: "high" }).catch(() => {});
    await timed.put(undefined).catch(() => {});
  });
  await follow(queue, "from_lua");
  await asCaller(400, async () => {
    await order.start("run", "secret");
    await order.signal("run", "go", "secret");
    await order.get("run");
    await follow(order, "run");
  });
  await Promise.all(workers.map((worker) => worker.close()));
  return outcomes;
}

const rows = { jobs, repeat: () => asCaller(1, () => client.queue("repeated").put("secret")) };

rows[process.argv[2]]().then((value) => {
  const spans = finished().map((span) => ({
    name: span.name,
    kind: SpanKind[span.kind].toLowerCase(),
    trace_id: span.spanContext().traceId,
    span_id: span.spanContext().spanId,
    parent_id: span.parentSpanContext?.spanId,
    state: span.spanContext().traceState?.serialize(),
    attributes: span.attributes,
    failure: span.status.code === 2 ? span.status.message : undefined,
    events: span.events,
  }));
  console.log(JSON.stringify({ value, spans }));
});
