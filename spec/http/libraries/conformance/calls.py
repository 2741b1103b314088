"""The rows about values, callables and slowness: calls.py ROW ARGUMENT, with the client class in CLIENT. calls.mjs does the same."""
import asyncio, functools, inspect, json, os, socket, sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from urllib.parse import urlsplit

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
        with suppress(RecursionError):  # A value with a cycle has no description, and is only returned.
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


async def tasks(job):
    return [asyncio.create_task(coroutine(job)), 1, [asyncio.create_task(coroutine(job))]]


async def failing_tasks(job):
    return [asyncio.create_task(coroutine(job)), asyncio.create_task(declines(job))]


async def declines(job):
    await asyncio.sleep(0.01)
    try:
        raise ConnectionError("the bank is down")
    except ConnectionError as cause:
        raise ValueError("declined") from cause


async def gives_up(job):
    try:
        await declines(job)
    except ValueError as error:
        job.fail(error)


async def outlasting(job):
    async def late():
        await asyncio.sleep(0.2)
        await declines(job)

    async def early():
        raise ValueError("early")

    return [asyncio.create_task(late()), asyncio.create_task(early())]


def rambles(job):
    raise ValueError("é" * 100000) from ConnectionError("the bank is down")


HANDLERS = {
    "outlasting": outlasting,
    "list": tasks, "failing_list": failing_tasks, "declines": declines, "limited": declines, "gives_up": gives_up, "rambles": rambles,
    "failing_nested": lambda job: [[ThreadPoolExecutor().submit(asyncio.run, declines(job))]], "lazy": lambda job: map(plain, [job]),
    "plain": plain, "async": coroutine, "wrapped": lambda job: coroutine(job), "partial": functools.partial(coroutine, factor=2),
    "method": Service().__call__, "object": Service(), "awaitable": Awaitable, "nested": nested, "rejects": lambda job: rejects(job),
    "aborts": aborts, "generator": lambda job: generator(job), "async_generator": lambda job: async_generator(job),
}


async def work(name, handler):
    await settled(client.queue(name).work(handler))
    return await attempt(client.queue(name).result, "job", wait=WAIT)


async def callables(kinds):
    return {kind: await work(kind, HANDLERS[kind]) for kind in kinds}


async def serve(kinds):
    for kind in kinds:
        client.queue(kind).work(HANDLERS[kind])
    await asyncio.Future()


async def handles(count):
    await asyncio.gather(*(client.queue("edits").put(n, key="page") for n in range(count)))
    return [job["body"] for job in (await client.request("GET", "/queues/edits/jobs", {"count": count}))["jobs"]]


async def polls(count):
    flow = client.workflow("awaited")
    await flow.start("run", 1)
    before = len(os.listdir("/proc/self/fd"))
    results = asyncio.gather(*(flow.result("run", wait=WAIT) for _ in range(count)))
    await client.request("POST", "/calls/polled", {"value": count, "timeout": 20})
    await flow.signal("run", "go")
    return {"results": (await results).count("go"), "idle": len(os.listdir("/proc/self/fd")) - before + 1}


async def addresses(answers):
    """The name has each list of addresses in turn, and then keeps the last. At the first address a server never answers."""
    port, lookup = urlsplit(os.environ["HOLT_URL"]).port, socket.getaddrinfo
    frozen = socket.create_server((answers[0][0], port))

    def resolve(*_, flags=0, **__):
        if flags & socket.AI_NUMERICHOST:
            raise socket.gaierror
        return [lookup(each, port, type=socket.SOCK_STREAM)[0] for each in (answers.pop(0) if len(answers) > 1 else answers[0])]

    socket.getaddrinfo = resolve
    queue = type(client)(f"http://localhost:{port}", timeout=WAIT).queue("named")
    ids = [await attempt(queue.put, 1, id=id) for id in ("a", "b")]
    frozen.setblocking(False)
    connections = 0
    with suppress(BlockingIOError):
        while frozen.accept():
            connections += 1
    return {"ids": ids, "frozen": connections}


async def results(count):
    """The jobs end after the connections are counted. Beside their waits, one is canceled, one is short, and one is refused."""
    queue = client.queue("renders")
    ids = await asyncio.gather(*(queue.put(n) for n in range(count)))
    before = len(os.listdir("/proc/self/fd"))
    canceled = asyncio.create_task(queue.result(ids[0], wait=WAIT))
    pending = asyncio.gather(*(queue.result(id, wait=WAIT) for id in ids))
    short = await asyncio.create_task(attempt(queue.result, ids[0]))
    canceled.cancel()
    await client.request("GET", "/queues/renders/options")
    opened = len(os.listdir("/proc/self/fd")) - before
    worker = queue.work(plain, workers=count)
    values = await pending
    mixed = await asyncio.gather(*(attempt(queue.result, id) for id in (ids[1], "x" * 2000, "absent")))
    await worker.close()
    return {"values": values, "short": short, "mixed": mixed, "opened": opened}


async def outage(_):
    """The name service answers once. Then the member refuses one request, which is repeated."""
    port, lookup, lookups = urlsplit(os.environ["HOLT_URL"]).port, socket.getaddrinfo, []

    def resolve(*_, flags=0, **__):
        if not flags & socket.AI_NUMERICHOST:
            lookups.append(port)
            if len(lookups) == 1:
                return lookup("127.0.0.1", port, type=socket.SOCK_STREAM)
        raise socket.gaierror

    socket.getaddrinfo = resolve
    named = type(client)(f"http://localhost:{port}", timeout=WAIT)
    for _ in range(5):
        await named.request("GET", "/counters/refused_once")
    return len(lookups)


async def nameless(_):
    calls = {
        "put": lambda: client.queue(None).put(1), "result": lambda: client.queue(None).result("a"),
        "work": lambda: client.queue(None).work(plain), "start": lambda: client.workflow(None).start("a"),
        "object": lambda: client.queue({}).put(1), "url": lambda: holt.connect([None]),
        "job": lambda: client.queue("named").result(None), "run": lambda: client.workflow("awaited").start(None),
        "signal": lambda: client.workflow("awaited").signal("a", None),
    }
    return {name: await attempt(call) for name, call in calls.items()}


async def emitter(_):
    alerts = client.emitter("alerts")
    return {
        "published": await attempt(alerts.publish, "fire", "attic", None, b"\xff"),
        "slow": await attempt(alerts.publish, "thaw"),
        "all": await attempt(alerts.subscribers),
        "one": await attempt(alerts.subscribers, "thaw"),
        "private": await attempt(client.emitter("private").publish, "fire"),
    }


ROWS = {
    "serve": serve, "handles": handles, "polls": polls, "addresses": addresses, "nameless": nameless,
    "results": results, "outage": outage, "emitter": emitter,
    "append": lambda fields: attempt(client.request, "POST", "/journals/sales/entries", fields),
    "values": values, "callables": callables,
    "download": lambda name: work(name, lambda job: len(job.body)),
    "answer": lambda name: work(name, lambda job: "x" * job.body),
    "upload": lambda size: attempt(client.queue("upload").put, "x" * size, judge=lambda _: "sent"),
    "call": lambda subject: attempt(client.request, "POST", f"/calls/{subject}", {"value": 1}),
    "put": lambda name: attempt(client.queue(name).put, 1, id="job"),
    "await_run": lambda seconds: attempt(client.workflow("idle").result, "run", wait=seconds),
}
print(json.dumps(asyncio.run(ROWS[sys.argv[1]](json.loads(sys.argv[2])))), flush=True)
