"""What libraries_spec.lua asks of the library: driver.py COMMAND QUEUE OPTIONS. driver.mjs does the same."""
import json, os, signal, sys, time
from concurrent.futures import ThreadPoolExecutor

import holt

COMPUTE_PAUSE = float(os.environ["COMPUTE_PAUSE"])

command, name, options = sys.argv[1], sys.argv[2], json.loads(sys.argv[3])
queue = holt.connect(timeout=options.pop("patience", 60)).queue(name)


def say(*words):
    os.write(1, (" ".join(map(str, words)) + "\n").encode())


def handle(job):
    body = job.body
    say("began", job.id, "attempt", job.attempts)
    while "compute" in body and not os.path.exists(body["compute"]):
        if COMPUTE_PAUSE:
            time.sleep(COMPUTE_PAUSE)
    while "until" in body and not os.path.exists(body["until"]):
        if job.signal.wait(0.01):
            return say("lost", job.id)
    time.sleep(body.get("sleep", 0))
    if "snooze" in body and not os.path.exists(body["snooze"]):
        job.snooze(0.01)
    if "fail" in body:
        job.fail(body["fail"])
    if "raise" in body:
        raise ValueError(body["raise"] + "\0\ud800")
    if "wide" in body:
        return [2**64]
    if "tells_unique_key" in body:
        return job.unique_key
    if "forwards" in body:
        queue.put({"size": 0})
    if "tells_key" in body:
        return getattr(job, "idempotency_key", None)
    return handle.__code__ if "odd" in body else {"attempts": job.attempts, "tenant": job.tenant, "text": "x" * body.get("size", 0)}


def attempt(call, *args, **more):
    try:
        return {"value": call(*args, **more)}
    except holt.HoltError as error:
        reason = {"reason": error.reason} if error.reason else {}
        if error.reason and error.may_have_run:
            reason["may_have_run"] = True
        return {"code": error.code, "message": str(error), **reason}


if command == "work":
    if options.pop("listens", False):
        signal.signal(signal.SIGTERM, lambda *_: say("own handler"))
    say(json.dumps(attempt(queue.work(handle, **options).wait)))
elif command == "workflow":  # each item is a method, its arguments and its options; one call after the other
    workflow = queue.client.workflow(name)
    say(json.dumps([attempt(getattr(workflow if method != "workflows" else queue.client, method), *args, **more)
                    for method, args, more in json.load(sys.stdin)]))
elif command == "stream":
    for n, _ in enumerate(sys.stdin, 1):
        with ThreadPoolExecutor(10) as pool:
            list(pool.map(queue.put, [{"sleep": 0.05}] * 10))
        say("round", n, "is put")
else:
    calls = {"put": lambda job: attempt(queue.put, **job), "result": lambda id: attempt(queue.result, id, **options)}
    with ThreadPoolExecutor(100) as pool:
        say(json.dumps(list(pool.map(calls[command], json.load(sys.stdin)))))
