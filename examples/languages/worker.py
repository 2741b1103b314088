#!/usr/bin/env python3
"""Counts the words of each job. Its arguments are the URLs of members; member.lua says how to run it."""
import http.client, json, os, sys, time, urllib.error, urllib.parse, urllib.request, uuid

members = sys.argv[1:] or ["http://127.0.0.1:8080"]


def ask(method, path, body, once=True):
    """Asks one member after the other. The key makes a repeated write happen once."""
    headers = {"Content-Type": "application/json", "Authorization": "Bearer " + os.environ.get("TOKEN", "none")}
    if once:
        headers["Idempotency-Key"] = str(uuid.uuid4())
    while True:
        request = urllib.request.Request(members[0] + "/v1" + path, json.dumps(body).encode(), headers, method=method)
        try:
            with urllib.request.urlopen(request, timeout=30) as response:
                return json.load(response)
        except urllib.error.HTTPError as error:
            if error.code == 409:  # the lease has ended: another worker has the job
                return None
            if error.code < 502:
                sys.exit(json.load(error)["error"])
        except (OSError, http.client.HTTPException):
            pass
        members.append(members.pop(0))
        time.sleep(0.2)


while True:
    for job in ask("POST", "/queues/words/reserve", {"wait": 20}, once=False)["jobs"]:
        try:
            count = len(job["body"].split())
        except AttributeError:
            ask("POST", "/queues/words/nack", {"leases": [job["lease"]], "error": "the body is no text"})
            continue
        ask("PUT", "/maps/counts/entries/" + urllib.parse.quote(job["id"], safe=""), {"value": count})
        ask("POST", "/queues/words/ack", {"leases": [job["lease"]]})
