// Counts the words of each job. Its arguments are the URLs of members; member.lua says how to run it.
import { connect } from "./node/holt.mjs"; // once it is installed: from "holt"

const client = connect(process.argv.slice(2), { token: process.env.TOKEN });
client.queue("words").work(async (job) => {
  if (typeof job.body !== "string") return job.fail("the body is not a text");
  await client.request("PUT", `/maps/counts/entries/${encodeURIComponent(job.id)}`, { value: job.body.match(/\S+/g)?.length ?? 0 });
}, { workers: 4 });
console.log("waits for jobs of the queue words");
