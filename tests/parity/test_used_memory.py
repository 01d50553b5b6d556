"""Tests that used_memory rises and falls with the data, on both Starling and redis-server."""

from __future__ import annotations

import contextlib

import pytest

from starling.hot_path import IS_COMPILED
from starling.protocol.resp.primitives import encode_command
from tests.support.server_process import ServerProcess
from tests.support.waiting import until

pytestmark = pytest.mark.parity
MEGABYTE = 1 << 20
LARGE = b"x" * MEGABYTE


def used(server: ServerProcess) -> int:
    return int(server.info("memory", "used_memory"))


def encoded(*requests: tuple[bytes, ...]) -> bytes:
    return b"".join(map(encode_command, requests))


GONE = {
    "request": encoded((b"SET", b"key", LARGE)),
    "half a request": encoded((b"SET", b"key", LARGE))[:-9],
    "transaction": encoded((b"MULTI",), (b"SET", b"key", LARGE)),
    "watched key": encoded((b"WATCH", LARGE)),
    "channel": encoded((b"SUBSCRIBE", LARGE)),
    "prefix": encoded((b"CLIENT", b"TRACKING", b"ON", b"BCAST", b"PREFIX", LARGE)),
    "wait for a key": encoded((b"BLPOP", b"none", LARGE, b"0")),
    "unread replies": encoded((b"SET", b"key", LARGE), *[(b"GET", b"key")] * 9),
}
"""Requests that make the server hold memory for a client. The test disconnects after sending each, and checks
that the memory is freed.
"""


@pytest.mark.both_builds
def test_disconnected_clients_leave_no_memory(server: ServerProcess) -> None:
    server.ok("SET", "key", LARGE)
    before = used(server)
    for what, sent in GONE.items():
        for _ in range(8):
            with contextlib.closing(server.connect()) as client:
                client.call("PING")
                client._socket.sendall(sent)
        until(f"the memory of each {what}", lambda: used(server) < before + 3 * MEGABYTE)


@pytest.mark.parametrize("database", [0, 7])
def test_a_first_key_costs_little(server: ServerProcess, database: int) -> None:
    server.do("SELECT", database)
    before = used(server)
    server.ok("SET", "key", "value")
    # If queried this early, Starling attributes some startup allocations to the first key.
    assert used(server) < before + 300_000


@pytest.mark.both_builds
def test_deleted_keys_free_their_memory(server: ServerProcess) -> None:
    before, count = used(server), 20_000
    names = [b"key%d" % number for number in range(count)]
    server.client.many(encoded(*((b"SET", name, b"value", b"EX", b"9999") for name in names)), count)
    assert used(server) > before + 2_000_000
    server.client.many(encoded(*((b"DEL", name) for name in names)), count)
    until("the memory to be free", lambda: used(server) < before + 700_000)


FLUSHES = {
    "FLUSHALL": encoded((b"FLUSHALL",)),
    "FLUSHDB SYNC": encoded((b"FLUSHDB", b"SYNC")),
    "FLUSHALL ASYNC": encoded((b"FLUSHALL", b"ASYNC")),
    "FLUSHALL in a transaction": encoded((b"MULTI",), (b"FLUSHALL",), (b"EXEC",)),
}


@pytest.mark.both_builds
def test_flushes_free_their_memory(server: ServerProcess) -> None:
    server.ok("SET", "key", LARGE)
    before = used(server)
    for what, flush in FLUSHES.items():
        with contextlib.closing(server.connect()) as client:
            client._socket.sendall((encoded((b"SET", b"key", LARGE)) + flush) * 8)
            client.call("PING")
        until(f"the memory after {what}", lambda: used(server) < before + 3 * MEGABYTE)


def test_many_flushes_in_a_row_do_not_pile_up(server: ServerProcess) -> None:
    before = used(server)
    with contextlib.closing(server.connect()) as client:
        client._socket.sendall(
            encoded((b"SET", b"key", b"v"), (b"FLUSHALL", b"ASYNC"), (b"INFO", b"memory")) * 300
        )
        client.call("PING")
    assert int(server.info("memory", "used_memory_peak")) < before + 10 * MEGABYTE


def test_collections_that_have_shrunk_keep_little(server: ServerProcess) -> None:
    before = used(server)
    names = [b"%d" % number for number in range(20_000)]
    pairs = [arg for name in names for arg in (name, name)]
    fills = {b"HSET": pairs, b"SADD": names, b"ZADD": pairs}
    for (fill, args), drain in zip(fills.items(), (b"HDEL", b"SREM", b"ZREM"), strict=True):
        for number in range(10):
            key = b"%b%d" % (fill, number)
            server.do(fill, key, *args)
            assert server.do(drain, key, *names[1:]) == b":%d\r\n" % (len(names) - 1)
    # redis-server's hash tables may stay half rehashed until the key is accessed again.
    until("the memory of what has gone", lambda: used(server) < before + 12 * MEGABYTE)


@pytest.mark.both_builds
def test_a_script_retains_no_arguments_or_replies(server: ServerProcess) -> None:
    server.do("EVAL", "return 1", 0)
    before = used(server)
    assert LARGE in server.do("EVAL", "redis.call('SET', 'key', ARGV[1]) return ARGV[1]", 0, 8 * LARGE)
    server.do("DEL", "key")
    until("the value to go", lambda: used(server) < before + 3 * MEGABYTE)


def test_a_small_cache_holds_keys_in_all_databases(server: ServerProcess) -> None:
    server.ok("CONFIG", "SET", "maxmemory-policy", "allkeys-lru", "maxmemory", used(server) + 2 * MEGABYTE)
    for batch in range(160):
        server.ok("SELECT", batch % 16)
        writes = [(b"SET", b"%d:%d" % (batch, number), b"v" * 200, b"EX", b"999") for number in range(50)]
        assert set(server.client.many(encoded(*writes), len(writes))) == {b"+OK\r\n"}
    assert 0 < int(server.info("stats", "evicted_keys")) < 6500


@pytest.mark.skipif(not IS_COMPILED, reason="in the pure-Python build, reference counting copies the pages")
@pytest.mark.parametrize(
    ("write", "count"),
    [([b"SET", b"v" * 400], 60_000), ([b"SET", b"v" * 2000], 15_000), ([b"HSET", b"f", b"v"], 60_000)],
    ids=["short strings", "long strings", "small hashes"],
)
def test_a_snapshot_shares_the_memory_of_the_keys(
    server: ServerProcess, write: list[bytes], count: int
) -> None:
    server.client.many(
        encoded(*((write[0], b"%0400d" % number, *write[1:]) for number in range(count))), count
    )
    server.do("BGSAVE")
    server.wait_for_bgsave()
    assert 0 < int(server.info("persistence", "rdb_last_cow_size")) < used(server) * 2 // 3
