import holt
from holt.testing import start_node


def double(job: holt.Job) -> int:
    return 2 * int(job.body)


with start_node("member.lua", timeout=600) as node:
    queue = node.client.queue("numbers")
    worker = queue.work(double)
    results = node.client.map("results")
    revision: int = results.set("last", queue.result(queue.put(21), wait=600))
    worker.close()
    entry = results.entry("last")
    assert entry and entry["revision"] == revision
    print(entry["value"])
