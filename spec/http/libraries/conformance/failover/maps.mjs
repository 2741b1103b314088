import { isDeepStrictEqual } from "node:util";
import { attempt, connect, killMember, PREFIX, run } from "./kit.mjs";

const ODD_KEYS = ["", "..", "a/b?c=d&e#f", "1 + 1 %41", "ötter", Buffer.from([255, 0])];

await run(async () => {
  const [client, reading] = [connect("writer"), connect("reader")];
  const [writer, reader] = [client.map(`${PREFIX}.seats`), reading.map(`${PREFIX}.seats`)];
  const report = { absent: [await reader.get("1A"), await reader.entry("1A"), (await reader.page()).entries] };
  const first = await writer.set("1A", "ada");
  await killMember();

  report.insert = [await writer.insert("1B", false), await writer.insert("1B", "bob"), await reader.get("1B")];
  report.first = first;
  report.entry = await reader.entry("1A");
  const second = await writer.set("1A", "eve", { revision: first });
  report.outdated = [
    await attempt(writer.set("1A", "max", { revision: first })),
    await attempt(writer.remove("1A", { revision: first })),
    await reader.get("1A"),
  ];
  report.remove = [await writer.remove("1A", { revision: second }), await writer.remove("1B"), await writer.remove("1B")];

  await writer.set("2A", 1, { ttl: 3600 });
  await writer.insert("2B", 2, { ttl: 3600 });
  await writer.set("2C", { row: 2 });
  const head = await reader.page({ prefix: "2", limit: 2 });
  const pages = [head, await reader.page({ prefix: "2", after: head.entries.at(-1).key })];
  report.pages = pages.map((page) => [page.entries.map((entry) => entry.value), page.has_more]);

  for (const key of ODD_KEYS) await client.map(`${PREFIX}.odd`).set(key, key);
  const odd = reading.map(`${PREFIX}.odd`);
  report.odd = await Promise.all(ODD_KEYS.map(async (key) => isDeepStrictEqual(await odd.get(key), key)));
  report.odd.push((await odd.page()).entries.every((entry) => isDeepStrictEqual(entry.key, entry.value)));

  const request = (method, name, fields) => {
    return attempt(client.request(method, `/maps/${PREFIX}.seats/entries/${name}`, fields).then(() => "done"));
  };
  for (const [absent, match] of [["If-None-Match", "If-Match"], ["if_none_match", "if_match"]]) {
    report[match] = [];
    for (const value of ["ada", "bob"]) report[match].push(await request("PUT", match, { value, [absent]: "*" }));
    const { revision } = await reader.entry(match);
    for (const tag of [`"${revision - 1}"`, revision]) report[match].push(await request("DELETE", match, { [match]: tag }));
  }

  report.refused = [
    await attempt(writer.set(7, 1)),
    await attempt(writer.set("3A", null)),
    await attempt(writer.set("3A", 1, { revision: undefined })),
    await attempt(reader.get("\ud800")),
    await request("PUT", "3A", { value: 1, "If-Match": "1\r\nHolt-Audit: 1" }),
    await request("PUT", "3A", { value: 1, "If-Match": "1", if_match: "2" }),
    await request("DELETE", "2C", { "If-None-Match": "*" }),
  ];
  report.denied = [await attempt(reader.insert("3A", 1)), await attempt(client.map("other").get("3A"))];
  return report;
});
