import { attempt, connect, killMember, PREFIX, run } from "./kit.mjs";

await run(async () => {
  const mail = connect("producer").queue(`${PREFIX}.mail`);
  const before = await attempt(mail.put(1, { id: "before" }));
  await killMember();
  return { ids: [before, await attempt(mail.put(2, { id: "after" }))] };
});
