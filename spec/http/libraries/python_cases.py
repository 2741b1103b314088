"""The cases of libraries_python_spec.lua: python_cases.py NAME. Each has a queue of its name, and exits with 0 if it holds."""
import asyncio, datetime, decimal, itertools, logging, os, random, signal, socket, sys, threading, time, uuid
from contextlib import suppress
from queue import SimpleQueue
from urllib.parse import urlsplit

import holt
from holt import _http, _io, _lost, _threads

name = sys.argv[1]
client, waiting = holt.connect(), holt.AsyncClient()
queue, async_queue = client.queue(name), waiting.queue(name)


def configure(**options):
    client.request("PATCH", f"/queues/{name}/options", {"options": options})


def state_of(id):
    job = client.request("GET", f"/queues/{name}/job", {"job": id})
    return job["state"], job["attempts"]


def code_of(call, *args, **options):
    try:
        call(*args, **options)
    except holt.HoltError as error:
        return error.code


def resting_thread():
    started, start = [], _threads.start
    _threads.start = lambda target: started.append(target) or start(target)
    _threads._REST = 600
    for n in range(20):
        queue.put(n)
        while not _threads._resting[os.getpid()]:
            time.sleep(0.001)
    assert len(started) == 1
    _threads._REST = 0.01
    if (child := os.fork()) == 0:
        os._exit(0 if queue.put(20, id="child") == "child" else 1)
    assert threading.active_count() == 1  # Otherwise Python 3.12 warns of the fork.
    assert os.waitpid(child, 0)[1] == 0
    for n in range(21, 40):  # Some of these meet the thread as it ends.
        queue.put(n)
        time.sleep(0.01)
    while threading.active_count() > 1:
        time.sleep(0.01)
    assert queue.counts()["ready"] == 40


async def crowd():
    together = asyncio.Barrier(200)

    async def handle(job):
        await together.wait()
        return threading.active_count()

    ids = await asyncio.gather(*(waiting.queue(name).put(n) for n in range(200)))
    worker = async_queue.work(handle, workers=200)
    assert max(await asyncio.gather(*(async_queue.result(id, wait=600) for id in ids))) < 20
    await worker.close()


async def cancel():
    id, began, ended = await async_queue.put(1), asyncio.Event(), asyncio.Event()
    with suppress(TimeoutError):
        await asyncio.wait_for(async_queue.result(id, wait=600), 0.1)

    async def handle(job):
        began.set()
        try:
            await asyncio.Future()
        finally:
            ended.set()

    async_queue.work(handle)
    await began.wait()
    assert (await waiting.request("POST", f"/queues/{name}/cancel", {"job": id}))["body"] == 1
    await ended.wait()


def loop_ends():
    async def main():
        began = asyncio.Event()

        async def handle(job):
            began.set()
            await asyncio.Future()

        worker = async_queue.work(handle, drain=600)
        await began.wait()
        return worker

    id = queue.put(1)
    asyncio.run(asyncio.run(main()).wait())
    assert state_of(id) == ("ready", 0)


def earlier_handler():
    events = []

    def own(*_):
        events.append("own handler")

    def handle(job):
        os.kill(os.getpid(), signal.SIGTERM)
        time.sleep(0.1)
        events.append("job")

    signal.signal(signal.SIGTERM, own)
    queue.work(handle).close()
    assert signal.getsignal(signal.SIGTERM) is own
    for _ in range(2):
        queue.put(1)
        queue.work(handle, drain=600).wait()
    assert events == ["job", "own handler"] * 2


def late_call():
    assert code_of(client.request, "POST", "/calls/late", {"timeout": 0.05}) == "timeout"


def odd_keys():
    queue.work(lambda job: job.body)
    for pairs in ([[False, "a"], [0, "b"]], [[True, "a"], [1, "b"]]):
        (id,) = client.request("POST", f"/queues/{name}/jobs", {"jobs": [{"body_exact": {"$pairs": pairs}}]})["ids"]
        assert code_of(queue.result, id, wait=600) == "failed"
        assert code_of(state_of, id) == "codec"
    assert queue.result(queue.put({7: b"\xff"}), wait=600) == {7: b"\xff"}
    assert queue.result(queue.put([{2: 1, 1: 3}]), wait=600) == [{1: 3, 2: 1}]


def text_keys():
    texts = holt.connect(text_keys=True)
    body, as_texts = [{1: 3, 2: {0.5: 1, False: b"\xff"}}], [{"1": 3, "2": {"0.5": 1, "false": b"\xff"}}]
    for writer, reader in (client, texts), (texts, client):
        writer.request("PUT", "/maps/texts/entries/a", {"value": body})
        assert reader.request("GET", "/maps/texts/entries/a")["value"] == as_texts
    texts.queue(name).work(lambda job: {7: repr(sorted(job.body, key=repr))})
    assert queue.result(queue.put({1: 3, 9: 1}), wait=600) == {"7": "['1', '9']"}
    assert queue.result(queue.put({1: 3, "1": 1}), wait=600) == {"7": "['1', 1]"}
    assert code_of(texts.queue(name).put, {1: 3, "1": 1}) == "invalid"
    assert code_of(holt.connect, text_keys="yes") == "invalid"


def default():
    value = {"sum": decimal.Decimal("19.90"), "on": [datetime.date(2027, 1, 9)], "id": uuid.UUID(int=1), 7: b"\xff"}
    wanted = {"sum": "19.90", "on": ["2027-01-09"], "id": "00000000-0000-0000-0000-000000000001", 7: b"\xff"}
    try:
        raise AssertionError(queue.put(value))
    except holt.HoltError as error:
        assert error.code == "invalid" and "default=str" in error.message
    converting = holt.connect(default=str)
    converting.request("PUT", "/maps/converted/entries/a", {"value": value})
    assert client.request("GET", "/maps/converted/entries/a")["value"] == wanted
    assert code_of(converting.queue(name).put, {uuid.UUID(int=1): 1}) == "invalid"
    worker = converting.queue(name).work(lambda job: [job.body, value] if job.body else {asyncio.sleep(0)})
    assert queue.result(converting.queue(name).put(value), wait=600) == [wanted, wanted]
    assert code_of(queue.result, queue.put(0), wait=600) == "failed"
    worker.close()
    assert code_of(holt.connect(default=lambda same: same).queue(name).put, value) == "invalid"
    assert code_of(holt.connect, default="str") == "invalid"
    holt.connect(default=lambda item: item.missing).queue(name).work(lambda job: value)
    assert code_of(queue.result, queue.put(1), wait=600) == "not_kept"


def lost_places():
    def blocks():
        threading.Event().wait()

    async def ignores_cancel():
        while True:
            with suppress(asyncio.CancelledError):
                await asyncio.sleep(600)

    warnings = SimpleQueue()
    logging.getLogger("holt").addFilter(lambda record: warnings.put(record.getMessage()))
    _lost._WARNING_PERIOD = 0.1
    queue.work(lambda job: blocks() if job.body == "thread" else ignores_cancel(), workers=3, timeout=0.5)
    queue.put("thread", id="a")
    queue.put("task", id="b")
    reminders = (text for text in iter(warnings.get, None) if "2 of 3 `workers`" in text)
    for text in itertools.islice(reminders, 2):
        assert all(words in text for words in ("job a", "job b", "in blocks", "in ignores_cancel")), text


async def slow_link():
    async def carry(reader, writer):
        with suppress(OSError):
            while data := await reader.read(4000):
                writer.write(data)
                await asyncio.sleep(len(data) / 50000)
        writer.close()

    async def link(reader, writer):
        far_reader, far_writer = await asyncio.open_connection("127.0.0.1", urlsplit(os.environ["HOLT_URL"]).port)
        await asyncio.gather(carry(reader, far_writer), carry(far_reader, writer))

    configure(visibility=4)
    server, body = await asyncio.start_server(link, "127.0.0.1", 0), "x" * 230000
    worker = holt.AsyncClient(f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}").queue(name).work(lambda job: job.body)
    assert await async_queue.result(queue.put(body), wait=600) == body
    await worker.close()


def put_with_signals(handler):
    """Put again and again, each time with a signal at the next call or return inside the put."""
    signal.signal(signal.SIGUSR1, handler)
    for place in itertools.count():
        passed = itertools.count()

        def interrupt(_frame, event, _argument, passed=passed, place=place):
            if event in ("call", "return") and next(passed) == place:
                signal.raise_signal(signal.SIGUSR1)

        with suppress(KeyboardInterrupt):
            sys.setprofile(interrupt)
            queue.put("interrupted")
            sys.setprofile(None)  # An exception ends the profiling too.
        assert state_of(queue.put("next")) == ("ready", 0)
        if next(passed) <= place:
            return


def interrupted_put():
    put_with_signals(signal.default_int_handler)


def nested_put():
    put_with_signals(lambda *_: client.queue(name).put("from the handler"))


def inner_exit():
    async def leave():
        sys.exit(1)

    async def handle(job):
        return job.body or await asyncio.create_task(leave())

    queue.work(handle)
    assert code_of(queue.result, queue.put(0), wait=600) == "failed"
    assert queue.result(queue.put(1), wait=600) == 1


def wordless_error():
    class Wordless(Exception):
        def __str__(self):
            return self.missing

    def handle(job):
        raise Wordless

    queue.work(handle)
    assert code_of(queue.result, queue.put(1), wait=600) == "failed"


def unawaited():
    unkept, called = client.queue("unkept"), threading.Event()

    def handle(job):
        called.set()
        return [asyncio.sleep(seconds) for seconds in job.body]

    unkept.put([0, 0])
    worker = unkept.work(handle, drain=600)
    called.wait()
    worker.close()
    (dead,) = client.request("POST", "/queues/unkept.dead/reserve")["jobs"]
    assert "asyncio.gather" in str(dead)


def loop_closes():
    async def main():
        began = asyncio.Event()

        async def handle(job):
            began.set()
            await asyncio.Future()

        worker = async_queue.work(handle, drain=600)
        await began.wait()
        return worker

    id, loop = queue.put(1), asyncio.new_event_loop()
    worker = loop.run_until_complete(main())
    loop.close()
    asyncio.run(worker.wait())
    assert state_of(id) == ("ready", 0)


async def eager_tasks():
    asyncio.get_running_loop().set_task_factory(getattr(asyncio, "eager_task_factory", None))  # Python 3.11 has none.
    async_queue.work(lambda job: asyncio.sleep(0, job.body))
    for body in range(3):
        assert await async_queue.result(await async_queue.put(body), wait=600) == body


async def tls():
    url, body = os.environ["TLS_URL"], "x" * 200000
    async with holt.AsyncClient(url, ca=os.environ["TLS_CA"]) as secure:
        jobs = secure.queue(name)
        worker = jobs.work(lambda job: job.body)
        (id,) = (await secure.request("POST", f"/queues/{name}/jobs", {"jobs": [{"body": body}]}))["ids"]
        assert await asyncio.gather(*(jobs.result(id, wait=600) for _ in range(5))) == [body] * 5
        huge = secure.request("POST", f"/queues/{name}/jobs", {"jobs": [{"body": body * 100}]})
        errors = await asyncio.gather(huge, holt.AsyncClient(url).workflows(), return_exceptions=True)
        assert [error.code for error in errors] == ["too_large", "tls"], errors
        await worker.close()


async def full_and_down():
    async def refuse(reader, writer):
        await reader.readuntil(b"{}")
        writer.write(b'HTTP/1.0 503\r\n\r\n{"code": "full", "error": "the quota is reached"}')
        writer.close()

    full, down = await asyncio.start_server(refuse, "127.0.0.1", 0), socket.socket()
    down.bind(("127.0.0.1", 0))
    both = holt.AsyncClient([f"http://127.0.0.1:{each.getsockname()[1]}" for each in (full.sockets[0], down)])
    call = both.request("POST", "/queues/any/jobs", patience=30, goes_on=lambda _, have_all_failed: not have_all_failed)
    (error,) = await asyncio.gather(call, return_exceptions=True)
    assert error.code == "full", error


async def stalled():
    keys = set()

    async def doubt(reader, writer):
        with suppress(OSError, EOFError):
            keys.add((await reader.readuntil(b"]}")).split(b"Idempotency-Key: ")[1].split()[0])
            writer.write(b'HTTP/1.0 504\r\n\r\n{"code": "unknown", "error": "no answer"}')
        writer.close()

    server = await asyncio.start_server(doubt, "127.0.0.1", 0, limit=1 << 20)
    line = holt.AsyncClient(f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}", timeout=0.5).queue(name)
    errors = await asyncio.gather(*(line.put("x" * 300000) for _ in range(20)), return_exceptions=True)  # Each fills a batch.
    assert len(keys) < 10, keys
    assert {error.code for error in errors} == {"unknown", "unreachable"}, errors


def fuzz():
    chance = random.Random(1)

    def read(answer):
        class Pieces(_io.Io):
            async def send(self, *_):
                pass

            async def receive(self, *_):
                piece = answer[: chance.randint(1, 30)]
                del answer[: len(piece)]
                return piece

        connection = _http.Connection(Pieces(), socket.AF_INET)
        try:
            return _io.run(connection.exchange(b"GET", 1))
        finally:
            connection.close()

    for answer in 500 * [
        b"HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\notter",
        b"HTTP/1.1 200\r\nTransfer-Encoding: chunked\r\n\r\n2;a=b\r\not\r\n3\r\nter\r\n0\r\nA: b\r\n\r\n",
        b"HTTP/1.0 200 OK\r\n\r\notter",
    ]:
        assert read(bytearray(answer)) == (200, b"otter")
        broken, at = bytearray(answer), chance.randrange(len(answer))
        broken[at : at + chance.randrange(4)] = chance.randbytes(chance.randrange(4))
        with suppress(OSError):
            read(broken)


if coroutine := globals()[name]():
    asyncio.run(coroutine)
