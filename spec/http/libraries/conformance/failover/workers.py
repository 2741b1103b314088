import asyncio, threading
from datetime import datetime, timedelta

import holt
from kit import PREFIX, WAIT, attempt, connect, kill_member, run, settled


def handle(job):
    if job.body == "unsent":
        return datetime.now()
    if job.body == "declined":
        try:
            raise ValueError("declined")
        except ValueError as error:
            return job.nack(error=error, delay=0)
    if job.body == "postponed":
        return job.nack(error="busy", delay=timedelta(hours=1))
    if job.body == "bare":
        return job.nack() if job.attempts == 1 else job.attempts
    codes = []
    for delay in (-1, "5", True, float("nan")):
        try:
            job.nack(delay=delay)
        except holt.HoltError as error:
            codes.append(error.code)
    return codes


async def main():
    consumer, producer = connect("worker"), connect("producer")
    chores, errands = producer.queue(f"{PREFIX}.chores"), connect("starter").workflow(f"{PREFIX}_errands")

    async def outcome(body):
        return await attempt(chores.result, await settled(chores.put(body, id=body)), wait=WAIT)

    worker = consumer.queue(chores.name).work(handle)
    report = {"unsent": [await outcome("unsent")]}
    await asyncio.gather(*(settled(errands.start(f"r{n}")) for n in range(101)))
    await kill_member()
    await settled(chores.put("postponed", id="postponed"))
    report["unsent"].append(await attempt(chores.result, await settled(chores.put("unsent")), wait=WAIT))
    report |= {body: await outcome(body) for body in ("declined", "bare", "refused")}
    await settled(worker.close())
    await settled(producer.queue(f"{PREFIX}.stalls").put(1))
    hung = consumer.queue(f"{PREFIX}.stalls").work(lambda job: threading.Event().wait(), timeout=0.5, drain=0)
    return report | {"hung": await attempt(hung.wait), "runs": len(await settled(errands.runs()))}


run(main)
