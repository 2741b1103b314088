// Counts the words of each job. Its arguments are the URLs of members; member.lua says how to run it.
import { randomUUID } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";

const members = process.argv.length > 2 ? process.argv.slice(2) : ["http://127.0.0.1:8080"];

// Asks one member after the other. The key makes a repeated write happen once.
async function ask(method, path, body, once = true) {
  const headers = { "Content-Type": "application/json", Authorization: `Bearer ${process.env.TOKEN ?? "none"}` };
  if (once) headers["Idempotency-Key"] = randomUUID();
  for (;;) {
    const options = { method, headers, body: JSON.stringify(body), signal: AbortSignal.timeout(30000) };
    const { status, answer } = await fetch(`${members[0]}/v1${path}`, options)
      .then(async (response) => ({ status: response.status, answer: await response.json() }))
      .catch(() => ({ status: 503 }));
    if (status === 200) return answer;
    if (status === 409) return null; // the lease has ended: another worker has the job
    if (status < 502) throw new Error(answer.error);
    members.push(members.shift());
    await sleep(200);
  }
}

for (;;) {
  const { jobs } = await ask("POST", "/queues/words/reserve", { wait: 20 }, false);
  for (const job of jobs) {
    if (typeof job.body !== "string") {
      await ask("POST", "/queues/words/nack", { leases: [job.lease], error: "the body is no text" });
      continue;
    }
    const count = job.body.split(/\s+/).filter(Boolean).length;
    await ask("PUT", `/maps/counts/entries/${encodeURIComponent(job.id)}`, { value: count });
    await ask("POST", "/queues/words/ack", { leases: [job.lease] });
  }
}
