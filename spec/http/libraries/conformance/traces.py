"""A program with OpenTelemetry: traces.py ROW prints what the row returns, and the spans. traces.mjs does the same.

With SDK=1 it has an SDK, whose spans stay in memory.
"""
import asyncio, json, os, sys, threading
from contextlib import contextmanager, suppress

from opentelemetry import trace

import holt

client = getattr(holt, os.environ["CLIENT"])()
is_async = isinstance(client, holt.AsyncClient)
tracer = trace.get_tracer("host")
finished = []


def set_up_sdk():
    from opentelemetry.sdk.resources import Resource
    from opentelemetry.sdk.trace import SpanProcessor, TracerProvider

    def break_at(hook, span):
        if span.attributes.get("messaging.message.id") == hook:
            raise RuntimeError("the processor is broken")

    class Processor(SpanProcessor):
        def on_start(self, span, parent_context=None):
            break_at("breaks_start", span)

        def on_end(self, span):
            finished.append(span)
            break_at("breaks_end", span)

    provider = TracerProvider(resource=Resource({}))
    provider.add_span_processor(Processor())
    trace.set_tracer_provider(provider)


async def call(method, *args, **options):
    return await (method(*args, **options) if is_async else asyncio.to_thread(method, *args, **options))


@contextmanager
def as_caller(number, flags=1):
    """A span whose parent is a remote caller, with a trace id that is made of `number`."""
    state = trace.TraceState([("shop", str(number))])
    remote = trace.SpanContext(int(str(number), 16), 2**64 - 1, True, trace.TraceFlags(flags), state)
    with trace.use_span(trace.NonRecordingSpan(remote)), tracer.start_as_current_span("caller"):
        yield


def handle(job):
    tracer.start_span("inner").end()
    if job.id == "raises":
        raise ValueError("declined")
    if job.id == "gives_up":
        job.fail("no such account")
    if job.id == "relays":
        raise ValueError('job 7 has failed: postgres db:5432/shop: invalid input syntax: "secret"')
    if job.id == "hangs" and not is_async:
        threading.Event().wait()
    return {job.body} if job.id == "odd" else job.body


async def handle_later(job):
    await asyncio.sleep(0.001)
    result = handle(job)
    if job.id == "hangs":
        await asyncio.Event().wait()
    return result


async def jobs():
    queue, timed, order = client.queue("traced"), client.queue("timed"), client.workflow("awaited")
    handler, outcomes = handle_later if is_async else handle, {}
    with as_caller(900):
        # A worker stops if handlers that hang have all its places.
        workers = [queue.work(handler, workers=4), timed.work(handler, workers=2, timeout=0.3, drain=0)]

    async def follow(source, id):
        try:
            outcomes[id] = await call(source.result, id, wait=600)
        except holt.HoltError as error:
            outcomes[id] = error.code

    async def run(number, into, id, flags=1):
        with as_caller(number, flags):
            await follow(into, await call(into.put, "secret", id=id, tenant="acme"))

    await asyncio.gather(*(run(i, queue, f"job{i}") for i in range(1, 21)))
    await run(100, queue, "alone")
    await run(200, queue, "unsampled", 0)
    for id in ("raises", "gives_up", "relays", "odd", "breaks_start", "breaks_end"):
        await run(300, queue, id)
    await run(300, timed, "hangs")
    with as_caller(300), suppress(holt.HoltError):
        await call(queue.put, "secret", priority="high")
    with as_caller(300), suppress(holt.HoltError):
        await call(timed.put, None)
    await follow(queue, "from_lua")
    with as_caller(400):
        await call(order.start, "run", "secret")
        await call(order.signal, "run", "go", "secret")
        await call(order.get, "run")
        await follow(order, "run")
    await asyncio.gather(*(call(worker.close) for worker in workers))
    return outcomes


async def repeat():
    with as_caller(1):
        return await call(client.queue("repeated").put, "secret")


def describe(span):
    fields = {
        "name": span.name,
        "kind": span.kind.name.lower(),
        "trace_id": f"{span.context.trace_id:032x}",
        "span_id": f"{span.context.span_id:016x}",
        "parent_id": span.parent and f"{span.parent.span_id:016x}",
        "state": span.context.trace_state.to_header(),
        "attributes": dict(span.attributes),
        "failure": None if span.status.is_ok else span.status.description,
        "events": [dict(event.attributes) for event in span.events],
    }
    return {name: value for name, value in fields.items() if value is not None}


if os.getenv("SDK"):
    set_up_sdk()
value = asyncio.run({"jobs": jobs, "repeat": repeat}[sys.argv[1]]())
print(json.dumps({"value": value, "spans": [describe(span) for span in finished]}))
