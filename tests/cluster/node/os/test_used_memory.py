"""Tests used_memory and eviction in a node that has no allocator statistics, as on macOS and Alpine."""

from __future__ import annotations

import os
import shlex
import sys
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
import redis

from starling.testing import Server
from starling.tools.lib.client.waiting import wait_until
from tests.support import portable
from tests.support.process import ROOT

pytestmark = pytest.mark.xdist_group("used_memory")

MB = 1 << 20
KB = b"x" * 1000
START = (
    "import runpy, sys; kept = [*map(sys.intern, map(str, range(20_000)))];"
    "runpy.run_module('starling.tools.cli', run_name='__main__')"
)
"""Python's table of interned strings grows by 1 MB at 43,691 entries, about as many as a node has. With more,
it grows before the node takes its baseline, and not during a test.
"""


@pytest.fixture(scope="module")
def node() -> Iterator[redis.Redis]:
    path = os.pathsep.join([str(ROOT), str(Path(portable.__file__).parent)])
    command = ["env", f"PYTHONPATH={path}", sys.executable, "-c", START, "node"]
    with Server(server=shlex.join(command), enable_debug_command=True) as server:
        yield server.client(socket_timeout=60)


@pytest.fixture
def client(node: redis.Redis) -> redis.Redis:
    node.config_set("maxmemory", 0, "maxmemory-policy", "noeviction")
    node.flushall()
    node.config_resetstat()
    settles(node, 0, 1)
    return node


def settles(client: redis.Redis, low_mb: float, high_mb: float) -> None:
    def outside() -> str:
        used_mb = client.info("memory")["used_memory"] / MB
        return "" if low_mb <= used_mb <= high_mb else f"it is {used_mb:.2f} MB"

    wait_until(f"used_memory to be between {low_mb} and {high_mb} MB", outside, 30)


def send(client: redis.Redis, count: int, request: Callable[[int], tuple[object, ...]]) -> None:
    for first in range(0, count, 100):
        with client.pipeline(transaction=False) as requests:
            for number in range(first, min(count, first + 100)):
                requests.execute_command(*request(number))
            requests.execute()


@pytest.mark.parametrize(("value_bytes", "writes", "kept_min"), [(300, 25_000, 9000), (1000, 10_000, 4500)])
@pytest.mark.slow
def test_eviction_keeps_as_many_keys_as_fit(
    client: redis.Redis, value_bytes: int, writes: int, kept_min: int
) -> None:
    client.config_set("maxmemory", "8mb", "maxmemory-policy", "allkeys-lru")
    send(client, writes, lambda number: ("SET", f"key:{number}", b"x" * value_bytes))
    settles(client, 7, 8.2)
    assert kept_min < client.dbsize() < 8 * MB / value_bytes
    info = client.info()  # One reply, because the next measurement may evict a few more keys.
    assert info["evicted_keys"] == writes - info["db0"]["keys"] > 0


def test_values_that_grow_are_counted(client: redis.Redis) -> None:
    """The number of objects hardly changes here, so only their sizes show the growth."""
    client.execute_command("DEBUG", "POPULATE", 6000, "key", 50)
    settles(client, 0.7, 4)
    before = client.info("memory")["used_memory"] / MB
    client.eval("for n = 0, 5999 do redis.call('SET', 'key:' .. n, string.rep('x', 402)) end", 0)
    settles(client, before + 1.9, before + 2.6)


def test_noeviction_rejects_writes_until_keys_are_deleted(client: redis.Redis) -> None:
    client.config_set("maxmemory", "8mb")
    with pytest.raises(redis.OutOfMemoryError):
        for number in range(100):
            client.set(number, KB * 100)
    assert 70 <= client.dbsize() <= 85
    client.delete(*range(20))
    for number in range(10):
        assert client.set(number, KB * 100)


FILLS = {
    "one string": (1, lambda _: ("SET", "k", KB * 4000)),
    "an appended string": (40, lambda _: ("APPEND", "k", KB * 100)),
    "a list": (400, lambda _: ("RPUSH", "k", KB * 10)),
    "a list that starts small": (500, lambda n: ("RPUSH", "k", KB * 10 if n >= 100 else b"x")),
    "one field of a hash": (601, lambda n: ("HSET", "k", n % 600 or 300, KB * 4000 if n == 600 else b"x")),
    "a set": (400, lambda n: ("SADD", "k", b"%d" % n + KB * 10)),
    "a sorted set": (400, lambda n: ("ZADD", "k", n, b"%d" % n + KB * 10)),
    "a stream": (400, lambda _: ("XADD", "k", "*", "field", KB * 10)),
    "a script": (1, lambda _: ("EVAL", "return redis.call('SETRANGE', KEYS[1], 4000000, 'x')", 1, "k")),
}


@pytest.mark.parametrize("name", FILLS)
def test_one_large_key_among_small_ones_is_counted_until_it_is_deleted(
    client: redis.Redis, name: str
) -> None:
    client.execute_command("DEBUG", "POPULATE", 1000)
    send(client, *FILLS[name])
    settles(client, 3.8, 5.5)
    client.rename("k", "renamed")
    client.move("renamed", 1)
    client.swapdb(0, 1)
    settles(client, 3.8, 5.5)
    client.pexpire("renamed", 1)
    settles(client, 0, 1.2)


def test_memory_falls_when_an_element_is_deleted(client: redis.Redis) -> None:
    client.hset("k", mapping={number: KB * 4000 if number == 300 else b"x" for number in range(600)})
    settles(client, 3.8, 5.5)
    client.hdel("k", 300)
    settles(client, 0, 1.2)


def test_loaded_keys_are_counted(client: redis.Redis) -> None:
    client.execute_command("DEBUG", "POPULATE", 400, "key", 10_000)
    client.execute_command("DEBUG", "RELOAD")
    settles(client, 3.8, 5.5)


@pytest.mark.slow
def test_buffers_are_counted(client: redis.Redis) -> None:
    with client.client() as other:
        other.execute_command("MULTI")
        other.execute_command("ECHO", KB * 4000)
        settles(client, 3.8, 5.5)
        other.execute_command("DISCARD")
        settles(client, 0, 1.2)
