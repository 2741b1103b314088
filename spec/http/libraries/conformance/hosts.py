"""Programs that have a worker as their guest: hosts.py HOST, or gunicorn hosts:HOST(). A job ends when the file in its body exists."""
import asyncio, multiprocessing, os, signal, sys, time

import holt

NAME, DRAIN = os.environ["QUEUE"], float(os.environ["DRAIN"])
queue = holt.connect().queue(NAME)


def say(text):
    os.write(1, f"{text}\n".encode())


def handle(job):
    say("began")
    while not os.path.exists(job.body):
        time.sleep(0.01)
    return job.attempts


async def handle_async(job, loop):
    assert asyncio.get_running_loop() is loop
    say("began")
    while not os.path.exists(job.body):
        await asyncio.sleep(0.01)
    return job.attempts


def alone():
    queue.work(handle, drain=DRAIN).wait()


def service():
    queue.work(handle, drain=DRAIN)
    while True:
        time.sleep(0.05)


def own_handler():
    heard = []
    signal.signal(signal.SIGTERM, lambda *_: heard.append(say("own handler")))
    queue.work(handle, drain=DRAIN).wait()
    while not heard:
        time.sleep(0.01)
    say("own end")


def no_signals():
    signal.signal(signal.SIGTERM, lambda *_: say("own handler"))
    queue.work(handle, signals=False).wait()


async def async_client():
    loop = asyncio.get_running_loop()
    await holt.AsyncClient().queue(NAME).work(lambda job: handle_async(job, loop), drain=DRAIN).wait()


async def loop_handler():
    loop, heard = asyncio.get_running_loop(), asyncio.Event()
    loop.add_signal_handler(signal.SIGTERM, heard.set)
    worker = holt.AsyncClient().queue(NAME).work(lambda job: handle_async(job, loop), drain=DRAIN)
    await heard.wait()
    say("own handler")
    await worker.close()
    say("own end")


async def threads_and_loop():
    loop = asyncio.get_running_loop()
    queue.work(lambda job: asyncio.run_coroutine_threadsafe(handle_async(job, loop), loop).result(), drain=DRAIN)
    await asyncio.sleep(3600)


def child(pipe):
    pipe.send(queue.client.queue(NAME + "_child").put(1, id="from the child"))
    time.sleep(60)


def run_child(job):
    context = multiprocessing.get_context(job.body)
    ours, theirs = context.Pipe()
    process = context.Process(target=child, args=[theirs])
    process.start()
    answer = ours.recv()
    process.terminate()
    process.join()
    return [answer, process.exitcode]


def children():
    queue.work(run_child).wait()


def producer():
    queue.client.workflows()  # With --preload, each process inherits this connection.

    def application(request, respond):
        respond("200 OK", [])
        return [queue.put(1, id=request["QUERY_STRING"]).encode()]

    return application


def consumer():
    queue.work(handle, drain=DRAIN)
    return producer()


if __name__ == "__main__" and (main := globals()[sys.argv[1]]()):
    asyncio.run(main)
