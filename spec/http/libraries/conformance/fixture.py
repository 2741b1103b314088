"""The rows about the node for tests: fixture.py SCRIPT TIMEOUT starts one, and stays. pytest runs the tests. fixture.mjs does the same."""
import json, sys, threading

import holt
from holt.testing import start_node


def test_a_job_reaches_its_worker(holt_node):
    words = holt_node.client.queue("words")
    words.put("otter", id="first")
    holt_node.client.request("PATCH", "/queues/words/options", {"options": {"keep": 60}})
    worker = words.work(lambda job: len(job.body))
    assert words.result("first", wait=600) == 5
    worker.close()


def test_the_next_node_is_empty(holt_node):
    import pytest  # The rows that this file runs as a program need no pytest.

    with pytest.raises(holt.HoltError, match="no object 'words'"):
        holt_node.client.request("GET", "/queues/words/options")


if __name__ == "__main__":
    try:
        node = start_node(sys.argv[1], timeout=float(sys.argv[2]))
    except holt.HoltError as error:
        print(json.dumps({"code": error.code, "message": error.message}))
    else:
        print("ready at", node.url, flush=True)
        threading.Event().wait()
