from datetime import timedelta

from kit import PREFIX, attempt, connect, kill_member, run

ODD_KEYS = ["", "..", "a/b?c=d&e#f", "1 + 1 %41", "ötter", b"\xff\x00"]


async def main():
    client, reading = connect("writer"), connect("reader")
    writer, reader = client.map(f"{PREFIX}.seats"), reading.map(f"{PREFIX}.seats")
    report = {"absent": [await attempt(reader.get, "1A"), await attempt(reader.entry, "1A"), (await attempt(reader.page))["entries"]]}
    first = await attempt(writer.set, "1A", "ada")
    await kill_member()

    report["insert"] = [await attempt(writer.insert, "1B", False), await attempt(writer.insert, "1B", "bob")]
    report["insert"].append(await attempt(reader.get, "1B"))
    report["first"], report["entry"] = first, await attempt(reader.entry, "1A")
    second = await attempt(writer.set, "1A", "eve", revision=first)
    report["outdated"] = [await attempt(writer.set, "1A", "max", revision=first), await attempt(writer.remove, "1A", revision=first)]
    report["outdated"].append(await attempt(reader.get, "1A"))
    report["remove"] = [await attempt(writer.remove, "1A", revision=second), await attempt(writer.remove, "1B")]
    report["remove"].append(await attempt(writer.remove, "1B"))

    await attempt(writer.set, "2A", 1, ttl=3600)
    await attempt(writer.insert, "2B", 2, ttl=timedelta(hours=1))
    await attempt(writer.set, "2C", {"row": 2})
    head = await attempt(reader.page, prefix="2", limit=2)
    pages = [head, await attempt(reader.page, prefix="2", after=head["entries"][-1]["key"])]
    report["pages"] = [[[entry["value"] for entry in page["entries"]], page["has_more"]] for page in pages]

    for key in ODD_KEYS:
        await attempt(client.map(f"{PREFIX}.odd").set, key, key)
    odd = reading.map(f"{PREFIX}.odd")
    report["odd"] = [await attempt(odd.get, key) == key for key in ODD_KEYS]
    report["odd"].append(all(entry["key"] == entry["value"] for entry in (await attempt(odd.page))["entries"]))

    async def request(method, name, fields):
        answer = await attempt(client.request, method, f"/maps/{PREFIX}.seats/entries/{name}", fields)
        return answer if isinstance(answer, str) else "done"

    for absent, match in (("If-None-Match", "If-Match"), ("if_none_match", "if_match")):
        report[match] = [await request("PUT", match, {"value": value, absent: "*"}) for value in ("ada", "bob")]
        revision = (await attempt(reader.entry, match))["revision"]
        report[match] += [await request("DELETE", match, {match: tag}) for tag in (f'"{revision - 1}"', revision)]

    report["refused"] = [
        await attempt(writer.set, 7, 1),
        await attempt(writer.set, "3A", None),
        await attempt(writer.set, "3A", 1, revision=None),
        await attempt(reader.get, "\ud800"),
        await request("PUT", "3A", {"value": 1, "If-Match": "1\r\nHolt-Audit: 1"}),
        await request("PUT", "3A", {"value": 1, "If-Match": "1", "if_match": "2"}),
        await request("DELETE", "2C", {"If-None-Match": "*"}),
    ]
    report["denied"] = [await attempt(reader.insert, "3A", 1), await attempt(client.map("other").get, "3A")]
    return report


run(main)
