"""Declared options, put_many, the calls that inspect and steer jobs, ids and times. queues.mjs does the same."""
from datetime import datetime, timedelta, timezone
from uuid import UUID

from kit import PREFIX, WAIT, attempt, connect, kill_member, run, settled

OPTIONS = {"attempts": 1, "keep": timedelta(hours=1), "backoff": {"min": timedelta(seconds=2), "max": 7}, "visibility": 600}
LATER = datetime(2100, 1, 1, 2, tzinfo=timezone(timedelta(hours=2)))
producer, worker, viewer, operator = map(connect, ("producer", "worker", "viewer", "operator"))


def queue(client, name, **options):
    return client.queue(f"{PREFIX}.q.{name}", **options)


def handle(job):
    return job.fail("declined") if job.body == "bad" else f"invoice of {job.body}"


async def work_off():
    """The first job has its options, though the worker that declares them has only begun."""
    mail, outbox = queue(worker, "mail", **OPTIONS), queue(producer, "mail", **OPTIONS)
    for order in (7, 3, 1, 2):
        await settled(outbox.put(order, id=order, remember=timedelta(0) if order == 1 else None))
    await settled(outbox.put_many({"body": "bad", "id": f"bad{i}"} for i in range(4)))
    running = mail.work(handle, drain=timedelta(seconds=5), timeout=timedelta(minutes=10), visibility=timedelta(minutes=10))
    results = [await attempt(outbox.result, id, wait=timedelta(seconds=WAIT)) for id in (1, 2, "bad0", "bad1", "bad2", "bad3")]
    await settled(running.close())
    return results


async def put_many():
    bulk = queue(producer, "bulk")
    jobs = [{"body": 1, "id": 1}, {"body": b"\xff", "id": 2, "tenant": 5}, {"body": 3, "id": "1"}]
    return {
        "first": await attempt(bulk.put_many, jobs),
        "again": await attempt(bulk.put_many, [{"body": 4, "id": 2}, {"body": 5, "id": 3}]),
        "empty": await attempt(bulk.put_many, []),
        "refused": [await attempt(bulk.put_many, jobs) for jobs in (
            [{"body": 6, "id": "good"}, {"body": 7, "priority": 1000}], [{"body": 8}] * 1001, [{"body": 9, "jobId": "a"}], ["body"])],
        "most": len(await attempt(queue(producer, "most").put_many, [{"body": "x" * 600}] * 1000)),
        "bounded": await attempt(queue(worker, "bounded", max_jobs=2).put_many, [{"body": i} for i in range(3)]),
    }


async def inspect_and_steer():
    seen, steered = queue(viewer, "mail"), queue(operator, "mail")
    await settled(steered.put("later", id=17, key=18, tenant=19, at=LATER, expires_at=LATER + timedelta(days=1)))
    await settled(steered.put("soon", id=UUID(int=23), delay=timedelta(hours=1), expires=timedelta(days=1)))
    first = await attempt(seen.page, state="dead", limit=3)
    return {
        "job": await attempt(seen.get, 17),
        "soon": await attempt(seen.get, UUID(int=23)),
        "counts": await attempt(seen.counts),
        "tenant": await attempt(seen.counts, tenant=19),
        "pages": [first, await attempt(seen.page, state="dead", after=first["cursor"])],
        "queues": [each["name"] for each in await attempt(viewer.queues) if each["name"].startswith(PREFIX + ".")],
        "promote": [await attempt(steered.promote, UUID(int=23)), await attempt(steered.promote, UUID(int=23))],
        "cancel": [await attempt(steered.cancel, id) for id in (UUID(int=23), UUID(int=23), 8)],
        "forgotten": await attempt(steered.put_many, [{"body": "again", "id": 1}, {"body": "again", "id": 2}]),
        "retry": [await attempt(steered.retry, id) for id in ("bad0", "bad0", None)] + [await attempt(steered.retry_all)],
        "denied": [await attempt(seen.cancel, 17), await attempt(seen.pause), await attempt(queue(producer, "mail").counts)],
    }


async def change_settings():
    steered, fresh = queue(operator, "mail"), queue(operator, "fresh")
    await settled(steered.configure(attempts=9, backoff=timedelta(minutes=10), visibility=False))
    await settled(fresh.pause(seconds=timedelta(hours=1)))
    await settled(fresh.pause(tenant=19))
    paused = await attempt(fresh.counts)
    await settled(fresh.resume())
    await settled(fresh.resume(tenant=19))
    await settled(queue(operator, "configured").configure(keep=5, backoff=False))
    return {
        "restarted": await attempt(queue(connect("operator"), "mail", **OPTIONS).options),
        "configured": await attempt(queue(viewer, "configured").options),
        "paused": paused,
        "resumed": await attempt(fresh.counts),
    }


async def ask_absent():
    absent = queue(operator, "absent")
    await settled(absent.resume())
    calls = {name: await attempt(getattr(absent, name)) for name in ("counts", "page", "options", "retry_all")}
    return calls | {name: await attempt(getattr(absent, name), 1) for name in ("get", "cancel", "promote", "retry")}


async def use_runs():
    flow = operator.workflow(f"{PREFIX}_numbered")
    return [
        await attempt(flow.start, 17, key=18, tenant=19, at=LATER),
        await attempt(flow.signal, 17, "go", signal_id=20),
        [[each["id"], each["tenant"]] for each in await attempt(flow.runs, tenant=19)],
        await attempt(flow.result, 17, wait=timedelta(0)),
        await attempt(flow.cancel, 17),
    ]


async def refuse():
    mail = queue(operator, "absent")
    return [
        await attempt(mail.put, 1, id=True), await attempt(mail.put, 1, key=1.5), await attempt(mail.result, 1.5),
        await attempt(mail.cancel, True), await attempt(mail.put, 1, at=datetime(2100, 1, 1)),
        await attempt(mail.put_many, [{"body": 1, "id": 1.0}]), await attempt(queue(operator, "absent", attempts=0).put, 1),
        await attempt(queue, operator, "absent", keep={60}), await attempt(mail.configure, keep=None),
    ]


async def main():
    declared = await attempt(queue(worker, "early", **OPTIONS).put, 1, id="first")
    await kill_member()
    parts = (work_off, put_many, inspect_and_steer, change_settings, ask_absent, use_runs, refuse)
    return {"declared": declared} | {part.__name__: await part() for part in parts}


run(main)
