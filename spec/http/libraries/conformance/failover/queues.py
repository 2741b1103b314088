from kit import PREFIX, attempt, connect, kill_member, run


async def main():
    mail = connect("producer").queue(f"{PREFIX}.mail")
    before = await attempt(mail.put, 1, id="before")
    await kill_member()
    return {"ids": [before, await attempt(mail.put, 2, id="after")]}


run(main)
