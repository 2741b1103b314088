// The spec also checks this file as typed.cts, where `import` becomes `require`.
import { connect, HoltError, type Job } from "holt";

export async function main(): Promise<number | null> {
  const client = connect();
  const progress = client.map<number>("progress");
  client.queue("numbers").work((job: Job<number>) => progress.set(job.id, job.body, { ttl: 3600 }));
  // @ts-expect-error The values of this map are numbers.
  await progress.set("job", "half");
  try {
    return await progress.get(await client.queue("numbers").put(21));
  } catch (error) {
    if (error instanceof HoltError) return error.status;
    throw error;
  }
}
