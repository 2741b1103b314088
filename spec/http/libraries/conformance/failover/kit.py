"""What the programs of this folder share. libraries_conformance_spec.lua explains how they run. kit.mjs does the same."""
import asyncio, inspect, json, os, sys

import holt

WAIT = 600
PREFIX = os.environ["PREFIX"]  # One word. The programs of all libraries share a cluster, so their objects need different names.


def connect(token, **options):
    """A client with one of the tokens of this topic."""
    return getattr(holt, os.environ["CLIENT"])(token=os.environ["SECRET"] + token, timeout=WAIT, **options)


async def settled(value):
    return await value if inspect.isawaitable(value) else value


async def attempt(call, *args, **options):
    """The result of a call of either kind of client, or the code of its error."""
    try:
        return await settled(call(*args, **options))
    except holt.HoltError as error:
        return error.code


async def kill_member():
    """Returns when the leader has been killed. It is the member that each client asks first."""
    print("awaits the kill", file=sys.stderr, flush=True)
    await asyncio.to_thread(sys.stdin.readline)


def run(main):
    print(json.dumps(asyncio.run(main())), flush=True)
