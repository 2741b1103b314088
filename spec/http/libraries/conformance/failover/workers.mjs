import { attempt, connect, killMember, PREFIX, run, WAIT } from "./kit.mjs";

function handle(job) {
  if (job.body === "unsent") return Object.assign(job, { self: job });
  if (job.body === "declined") return job.nack({ error: new Error("declined"), delay: 0 });
  if (job.body === "postponed") return job.nack({ error: "busy", delay: 3600 });
  if (job.body === "bare") return job.attempts === 1 ? job.nack() : job.attempts;
  return [{ delay: -1 }, { delay: "5" }, { delay: NaN }, new Error("declined")].map((options) => {
    try {
      return job.nack(options);
    } catch (error) {
      return error.code;
    }
  });
}

await run(async () => {
  const [consumer, producer] = [connect("worker"), connect("producer")];
  const [chores, errands] = [producer.queue(`${PREFIX}.chores`), connect("starter").workflow(`${PREFIX}_errands`)];
  const outcome = async (body, id) => attempt(chores.result(await chores.put(body, { id }), { wait: WAIT }));
  const worker = consumer.queue(chores.name).work(handle);
  const report = { unsent: [await outcome("unsent")] };
  await Promise.all(Array.from({ length: 101 }, (_, n) => errands.start(`r${n}`)));
  await killMember();
  await chores.put("postponed", { id: "postponed" });
  report.unsent.push(await outcome("unsent"));
  for (const body of ["declined", "bare", "refused"]) report[body] = await outcome(body, body);
  await worker.close();
  await producer.queue(`${PREFIX}.stalls`).put(1);
  const hung = consumer.queue(`${PREFIX}.stalls`).work(() => new Promise(() => {}), { timeout: 0.5, drain: 0 });
  return { ...report, hung: await attempt(hung.wait()), runs: (await errands.runs()).length };
});
