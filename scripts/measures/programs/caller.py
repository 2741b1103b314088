"""One caller in Python, for scripts/measures/python-caller. The variable SERVER has the server's process id.

python3 caller.py COUNT holt|rq PORT
"""

import json
import os
import sys
import threading
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

COUNT, SYSTEM, PORT = int(sys.argv[1]), sys.argv[2], int(sys.argv[3])
WARM_UP = 100
ORDER = {"customer": "Ada Lovelace", "items": [{"sku": f"item-{i}", "count": i + 1, "price": 9.95} for i in range(10)]}


def usage() -> dict[str, float]:
    """The microseconds that this process and the server have used."""
    own = time.process_time() * 1e6
    server = sum(int(path.read_text().split()[0]) for path in Path("/proc", os.environ["SERVER"]).glob("task/*/schedstat")) / 1000
    return {"cpu": own, "server_cpu": server, "total_cpu": own + server}


class Meter:
    """Counts operations, and prints the costs of those that follow the warm-up."""

    def __init__(self, operation: str) -> None:
        self.workload = f"python_{SYSTEM}_{operation}"
        self.done = 0
        self.before: dict[str, float] = {}
        self.ended = threading.Event()

    def count(self) -> None:
        self.done += 1
        if self.done == WARM_UP:
            self.before = usage()
        elif self.done == WARM_UP + COUNT:
            for metric, used in usage().items():
                figure = {"workload": self.workload, "metric": metric, "value": round((used - self.before[metric]) / COUNT), "unit": "us"}
                print(json.dumps(figure, separators=(",", ":")))
            self.ended.set()


puts, jobs = Meter("put"), Meter("work")


def handle(body: Any) -> None:
    assert body["customer"] == ORDER["customer"]
    jobs.count()


def put_all(put: Callable[[], object]) -> None:
    while not puts.ended.is_set():
        put()
        puts.count()


def with_holt() -> None:
    import holt

    queue = holt.connect(f"http://127.0.0.1:{PORT}").queue("jobs")
    put_all(lambda: queue.put(ORDER))
    worker = queue.work(lambda job: handle(job.body))
    jobs.ended.wait(60)
    worker.close()
    assert not queue.page()["jobs"]


def with_rq() -> None:
    import redis
    import rq

    queue = rq.Queue("jobs", connection=redis.Redis("127.0.0.1", PORT))
    put_all(lambda: queue.enqueue("__main__.handle", ORDER, result_ttl=0))
    rq.SimpleWorker([queue], connection=queue.connection).work(burst=True, logging_level="ERROR")


{"holt": with_holt, "rq": with_rq}[SYSTEM]()
assert jobs.ended.is_set(), f"only {jobs.done} jobs were done"
