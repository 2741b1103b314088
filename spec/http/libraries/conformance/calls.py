"""The rows about values, callables and slowness: calls.py ROW ARGUMENT, with the client class in CLIENT. calls.mjs does the same."""
import asyncio, functools, inspect, json, os, sys

import holt

WAIT = 600
client = getattr(holt, os.environ["CLIENT"])(timeout=WAIT)


async def settled(value):
    return await value if inspect.isawaitable(value) else value


async def attempt(call, *args, judge=lambda value: value, **options):
    try:
        return judge(await settled(call(*args, **options)))
    except holt.HoltError as error:
        return error.code
    except (TypeError, ValueError):  # The module json refuses a value in this way.
        return "invalid"


def describe(value):
    if isinstance(value, dict):
        return "{" + ",".join(sorted(f"{describe(key)}:{describe(item)}" for key, item in value.items())) + "}"
    return "[" + ",".join(map(describe, value)) + "]" if isinstance(value, list) else ascii(value)


def compare(got, wanted):
    return "exact" if describe(got) == describe(wanted) else describe(got)


async def exchange(name, value):
    queue, flow = client.queue("to_lua"), client.workflow("values")

    def send(call, *args, **options):
        return attempt(call, *args, judge=lambda _: "sent", **options)

    def receive(pick, call, *args, **options):
        return attempt(call, *args, judge=lambda answer: compare(pick(answer), value), **options)

    report = {
        "put": await send(queue.put, value, id=name),
        "set": await send(client.request, "PUT", f"/maps/written/entries/{name}", {"value": value}),
        "emit": await send(client.request, "POST", "/events/told", {"values": [name, value]}),
        "call": await receive(lambda answer: answer["values"][0], client.request, "POST", f"/calls/value.{name}", {"value": value}),
        "start": await send(flow.start, name, value),
        "signal": await send(flow.signal, name, "go", value),
        "ack": await send(client.queue("to_library").result, name, wait=WAIT),
    }
    if report["signal"] != "sent":
        return report
    return report | {
        "result": await receive(lambda result: result, queue.result, name, wait=WAIT),
        "run": await receive(lambda result: result, flow.result, name, wait=WAIT),
        "input": await receive(lambda run: run.get("input"), flow.get, name),
        "get": await receive(lambda entry: entry["value"], client.request, "GET", f"/maps/offered/entries/{name}"),
        "list": await receive(lambda page: page["entries"][0]["value"], client.request, "GET", "/maps/offered/entries", {"prefix": name}),
    }


async def values(sources):
    wanted, bodies = {name: eval(source) for name, source in sources.items()}, {}

    def handle(job):
        bodies[job.id] = compare(job.body, wanted[job.id])
        return wanted[job.id]

    worker = await settled(client.queue("to_library").work(handle, workers=16))  # Several results share a request.
    report = {name: await exchange(name, value) for name, value in wanted.items()}
    await settled(worker.close())
    return {"ways": report, "bodies": bodies}


def plain(job, factor=2):
    return job.body * factor


async def coroutine(job, factor=2):
    await asyncio.sleep(0.01)
    return job.body * factor


async def nested(job):
    return coroutine(job)


async def rejects(job):
    raise ValueError(await coroutine(job))


async def aborts(job):
    raise asyncio.CancelledError


def generator(job):
    yield job.body


async def async_generator(job):
    yield job.body


class Service:
    async def __call__(self, job):
        return await coroutine(job)


class Awaitable:
    def __init__(self, job):
        self.job = job

    def __await__(self):
        return coroutine(self.job).__await__()


HANDLERS = {
    "plain": plain, "async": coroutine, "wrapped": lambda job: coroutine(job), "partial": functools.partial(coroutine, factor=2),
    "method": Service().__call__, "object": Service(), "awaitable": Awaitable, "nested": nested, "rejects": lambda job: rejects(job),
    "aborts": aborts, "generator": lambda job: generator(job), "async_generator": lambda job: async_generator(job),
}


async def work(name, handler):
    await settled(client.queue(name).work(handler))
    return await attempt(client.queue(name).result, "job", wait=WAIT)


async def callables(kinds):
    return {kind: await work(kind, HANDLERS[kind]) for kind in kinds}


ROWS = {
    "values": values, "callables": callables,
    "download": lambda name: work(name, lambda job: len(job.body)),
    "answer": lambda name: work(name, lambda job: "x" * job.body),
    "upload": lambda size: attempt(client.queue("upload").put, "x" * size, judge=lambda _: "sent"),
    "call": lambda subject: attempt(client.request, "POST", f"/calls/{subject}", {"value": 1}),
    "put": lambda name: attempt(client.queue(name).put, 1, id="job"),
    "await_run": lambda seconds: attempt(client.workflow("idle").result, "run", wait=seconds),
}
print(json.dumps(asyncio.run(ROWS[sys.argv[1]](json.loads(sys.argv[2])))), flush=True)
