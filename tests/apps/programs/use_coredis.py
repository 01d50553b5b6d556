"""Sends the commands and options that coredis allows only if HELLO reports Redis 8.0 to 8.4."""

import asyncio
import sys

import coredis
from coredis import PureToken


async def use_hashes(client, key):
    assert await client.hsetex(key, {"a": 1, "b": 2}, condition=PureToken.FNX, ex=1000)
    assert not await client.hsetex(key, {"a": 3}, condition=PureToken.FNX, keepttl=True)
    assert await client.hgetex(key, ["a", "none"], persist=True) == ("1", None)
    assert [ttl > 0 for ttl in await client.httl(key, ["a", "b"])] == [False, True]
    assert await client.hgetdel(key, ["b"]) == ("2",)
    assert await client.hgetall(key) == {"a": "1"}


async def use_strings(client, first, second):
    assert await client.msetex({first: "1", second: "2"}, condition=PureToken.NX, ex=1000)
    assert not await client.msetex({first: "3"}, condition=PureToken.NX, keepttl=True)
    assert await client.ttl(second) > 0
    assert await client.set(first, "4", ifeq="1")
    assert not await client.delex(first, ifeq="1")
    assert await client.delex(first, ifdeq=await client.digest(first))
    assert await client.mget([first, second]) == (None, "2")


async def use_streams(client, key):
    ids = [await client.xadd(key, {"n": n}, condition=PureToken.ACKED) for n in range(3)]
    await client.xgroup_create(key, "group", "0")
    await client.xreadgroup("group", "ann", streams={key: ">"}, count=2)
    assert await client.xackdel(key, "group", [ids[0], "1-1"]) == (1, -1)
    assert await client.xdelex(key, [ids[1]], condition=PureToken.ACKED) == (2,)
    assert await client.xdelex(key, [ids[1]], condition=PureToken.DELREF) == (1,)
    assert await client.xlen(key) == 1


async def main(kind, port):
    async with getattr(coredis, kind)(host="127.0.0.1", port=int(port), decode_responses=True) as client:
        await client.flushall()  # The client checks versions only after its first command.
        assert str(client.server_version) == "8.4.0"
        for tag in "abc":  # These hash tags belong to three different shards.
            await use_hashes(client, f"{{{tag}}}hash")
            await use_strings(client, f"{{{tag}}}1", f"{{{tag}}}2")
            await use_streams(client, f"{{{tag}}}stream")


asyncio.run(main(*sys.argv[1:]))
