"""What used_memory says before and after: a node of ours and a redis-server do alike."""

from __future__ import annotations

import contextlib

import pytest

from starling.hot_path import IS_COMPILED
from starling.protocol.resp.primitives import encode_command
from tests.support.oracle import Connection
from tests.support.server_process import SERVER_TIMEOUT_S, ServerProcess

pytestmark = pytest.mark.parity
MEGABYTE = 1 << 20
LARGE = b"x" * MEGABYTE


def used(server: ServerProcess) -> int:
    return int(server.info("memory", "used_memory"))


def asks(*requests: tuple[bytes, ...]) -> bytes:
    return b"".join(map(encode_command, requests))


GONE = {
    "request": asks((b"SET", b"key", LARGE)),
    "half a request": asks((b"SET", b"key", LARGE))[:-9],
    "transaction": asks((b"MULTI",), (b"SET", b"key", LARGE)),
    "watched key": asks((b"WATCH", LARGE)),
    "channel": asks((b"SUBSCRIBE", LARGE)),
    "prefix": asks((b"CLIENT", b"TRACKING", b"ON", b"BCAST", b"PREFIX", LARGE)),
    "wait for a key": asks((b"BLPOP", b"none", LARGE, b"0")),
    "unread replies": asks((b"SET", b"key", LARGE), *[(b"GET", b"key")] * 9),
}
"""What clients may leave behind that go without a word."""


def test_nothing_stays_of_clients_that_have_gone(server: ServerProcess) -> None:
    server.ok("SET", "key", LARGE)
    before = used(server)
    for what, sent in GONE.items():
        for _ in range(8):
            with contextlib.closing(Connection(server.port, timeout_s=SERVER_TIMEOUT_S)) as client:
                client.call("PING")
                client._socket.sendall(sent)
        server.until(f"the memory of each {what}", lambda: used(server) < before + 3 * MEGABYTE)


@pytest.mark.parametrize("database", [0, 7])
def test_a_first_key_costs_little(server: ServerProcess, database: int) -> None:
    server.do("SELECT", database)
    before = used(server)
    server.ok("SET", "key", "value")
    # A node counts what its start took with the first key, if it is asked that early.
    assert used(server) < before + 300_000


def test_keys_that_have_gone_leave_no_room_behind(server: ServerProcess) -> None:
    before, count = used(server), 20_000
    names = [b"key%d" % number for number in range(count)]
    server.client.many(asks(*((b"SET", name, b"value", b"EX", b"9999") for name in names)), count)
    assert used(server) > before + 2_000_000
    server.client.many(asks(*((b"DEL", name) for name in names)), count)
    server.until("the memory to be free", lambda: used(server) < before + 700_000)


FLUSHES = {
    "FLUSHALL": asks((b"FLUSHALL",)),
    "FLUSHDB SYNC": asks((b"FLUSHDB", b"SYNC")),
    "FLUSHALL ASYNC": asks((b"FLUSHALL", b"ASYNC")),
    "FLUSHALL in a transaction": asks((b"MULTI",), (b"FLUSHALL",), (b"EXEC",)),
}


def test_nothing_stays_of_what_was_flushed(server: ServerProcess) -> None:
    server.ok("SET", "key", LARGE)
    before = used(server)
    for what, flush in FLUSHES.items():
        with contextlib.closing(Connection(server.port, timeout_s=SERVER_TIMEOUT_S)) as client:
            client._socket.sendall((asks((b"SET", b"key", LARGE)) + flush) * 8)
            client.call("PING")
        server.until(f"the memory after {what}", lambda: used(server) < before + 3 * MEGABYTE)


def test_many_flushes_in_a_row_do_not_pile_up(server: ServerProcess) -> None:
    before = used(server)
    with contextlib.closing(Connection(server.port, timeout_s=SERVER_TIMEOUT_S)) as client:
        client._socket.sendall(
            asks((b"SET", b"key", b"v"), (b"FLUSHALL", b"ASYNC"), (b"INFO", b"memory")) * 300
        )
        client.call("PING")
    assert int(server.info("memory", "used_memory_peak")) < before + 10 * MEGABYTE


def test_collections_that_have_shrunk_keep_little(server: ServerProcess) -> None:
    before = used(server)
    names = [b"%d" % number for number in range(20_000)]
    pairs = [word for name in names for word in (name, name)]
    fills = {b"HSET": pairs, b"SADD": names, b"ZADD": pairs}
    for (fill, words), drain in zip(fills.items(), (b"HDEL", b"SREM", b"ZREM"), strict=True):
        for number in range(10):
            key = b"%b%d" % (fill, number)
            server.do(fill, key, *words)
            assert server.do(drain, key, *names[1:]) == b":%d\r\n" % (len(names) - 1)
    # A table of redis-server's may stay half-way between its two sizes until somebody asks for the key again.
    server.until("the memory of what has gone", lambda: used(server) < before + 12 * MEGABYTE)


def test_nothing_stays_of_what_a_script_has_written_or_returned(server: ServerProcess) -> None:
    server.do("EVAL", "return 1", 0)
    before = used(server)
    assert LARGE in server.do("EVAL", "redis.call('SET', 'key', ARGV[1]) return ARGV[1]", 0, 8 * LARGE)
    server.do("DEL", "key")
    server.until("the value to go", lambda: used(server) < before + 3 * MEGABYTE)


def test_a_small_cache_has_room_for_keys_in_all_databases(server: ServerProcess) -> None:
    server.ok("CONFIG", "SET", "maxmemory-policy", "allkeys-lru", "maxmemory", used(server) + 2 * MEGABYTE)
    for batch in range(160):
        server.ok("SELECT", batch % 16)
        writes = [(b"SET", b"%d:%d" % (batch, number), b"v" * 200, b"EX", b"999") for number in range(50)]
        assert set(server.client.many(asks(*writes), len(writes))) == {b"+OK\r\n"}
    assert 0 < int(server.info("stats", "evicted_keys")) < 6500


@pytest.mark.skipif(not IS_COMPILED, reason="an interpreted child counts references to all that it reads")
@pytest.mark.parametrize(
    ("write", "count"),
    [([b"SET", b"v" * 400], 60_000), ([b"SET", b"v" * 2000], 15_000), ([b"HSET", b"f", b"v"], 60_000)],
    ids=["short strings", "long strings", "small hashes"],
)
def test_a_snapshot_shares_the_memory_of_the_keys(
    server: ServerProcess, write: list[bytes], count: int
) -> None:
    server.client.many(asks(*((write[0], b"%0400d" % number, *write[1:]) for number in range(count))), count)
    server.do("BGSAVE")
    server.until("the snapshot", lambda: not int(server.info("persistence", "rdb_bgsave_in_progress")))
    assert 0 < int(server.info("persistence", "rdb_last_cow_size")) < used(server) * 2 // 3
