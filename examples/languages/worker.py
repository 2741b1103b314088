"""Counts the words of each job. Its arguments are the URLs of members; member.lua says how to run it."""
import os, sys, urllib.parse
from python import holt  # once it is installed: import holt

def count(job):
    if not isinstance(job.body, str):
        return job.fail("the body is not a text")
    client.request("PUT", "/maps/counts/entries/" + urllib.parse.quote(job.id, safe=""), {"value": len(job.body.split())})

client = holt.connect(sys.argv[1:], token=os.getenv("TOKEN"))
worker = client.queue("words").work(count, workers=4)
print("waits for jobs of the queue words", flush=True)
worker.wait()
