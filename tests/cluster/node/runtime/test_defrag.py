"""Tests active defragmentation in real node processes."""

from __future__ import annotations

import pytest
import redis

from starling import IS_COMPILED
from tests.support.process import Start, ready
from tests.support.waiting import until

pytestmark = pytest.mark.slow
compiled_only = pytest.mark.skipif(not IS_COMPILED, reason="needs the compiled build")

MB = 1 << 20
SETTINGS = (
    *("--save", "", "--enable-debug-command", "yes", "--repl-diskless-sync-delay", "0"),
    *("--active-defrag-ignore-bytes", "1mb", "--active-defrag-cycle-max", "75"),
)
DELETE = "c('DEL', n)"
WORKLOADS = {
    "strings": (30_000, "c('SET', n, v, 'EX', 9999)", DELETE),
    "one slot": (30_000, "c('SET', '{k}' .. n, v)", "c('DEL', '{k}' .. n)"),
    "long strings": (6000, "c('SET', n, v:rep(5))", DELETE),
    "appended strings": (30_000, "c('SET', n, 'x') c('APPEND', n, v)", DELETE),
    "packed lists": (30_000, "c('RPUSH', n, v)", DELETE),
    "long lists": (6000, "c('RPUSH', n, unpack(many))", DELETE),
    "fields": (30_000, "c('HSETEX', 'k', 'EX', 9999, 'FIELDS', 1, n, v)", "c('HDEL', 'k', n)"),
    "a set": (30_000, "c('SADD', 'k', n .. v)", "c('SREM', 'k', n .. v)"),
    "a sorted set": (30_000, "c('ZADD', 'k', n, n .. v)", "c('ZREM', 'k', n .. v)"),
    "streams": (
        10_000,
        "c('XADD', n, '*', 'f', 'v') c('XGROUP', 'CREATE', n, 'group', 0)"
        " c('XREADGROUP', 'GROUP', 'group', 'consumer', 'STREAMS', n, '>')",
        DELETE,
    ),
}


def fragment(client: redis.Redis, name: str) -> None:
    """Adds keys or members, and removes nine of every ten."""
    count, add, remove = WORKLOADS[name]
    head = "local c, v, many = redis.call, ('x'):rep(300), {} for n = 1, 130 do many[n] = 'an element' end"
    client.eval(f"{head} for n = 1, {count} do {add} end", 0)
    client.eval(f"{head} for n = 1, {count} do if n % 10 > 0 then {remove} end end", 0)


def fragmented_bytes(client: redis.Redis) -> int:
    return client.info("memory")["allocator_frag_bytes"]


def wait_for_defrag(client: redis.Redis, name: str = "the data") -> None:
    """The interpreter's own objects, such as those in its free lists, keep some slabs in use."""
    until(f"{name} to be defragmented", lambda: fragmented_bytes(client) < 5 * MB)
    until("the end of the pass", lambda: not client.info("memory")["active_defrag_running"])


def wait_for_ticks(client: redis.Redis) -> None:
    for _ in range(2):
        expired = client.pipeline().set("tick", 1, px=1).info("stats").execute()[1]["expired_keys"]
        until("the cron", lambda before=expired: client.info("stats")["expired_keys"] > before)


@compiled_only
def test_every_type_gives_its_memory_back(start: Start) -> None:
    _, client = ready(start, *SETTINGS)
    with client:
        client.config_set("latency-monitor-threshold", 1, "active-defrag-cycle-us", 2000)
        for name in WORKLOADS:
            client.config_set("activedefrag", "no")
            client.flushall()
            fragment(client, name)
            digest = client.execute_command("DEBUG", "DIGEST")
            client.memory_purge()
            before = client.info("memory")
            assert before["allocator_frag_bytes"] > 8 * MB, name
            client.config_set("activedefrag", "yes")
            wait_for_defrag(client, name)
            limit = before["used_memory_rss"] - 0.6 * before["allocator_frag_bytes"]
            until(f"the pages of {name}", lambda most=limit: client.info("memory")["used_memory_rss"] < most)
            assert client.execute_command("DEBUG", "DIGEST") == digest, name
        stats = client.info("stats")
        assert stats["active_defrag_hits"] > stats["active_defrag_key_hits"] > 10_000
        assert stats["total_active_defrag_time"] > 0
        assert client.execute_command("LATENCY", "HISTORY", "active-defrag-cycle")
        client.config_set("activedefrag", "no")
        client.config_resetstat()
        assert client.info("stats")["active_defrag_hits"] == 0


@compiled_only
def test_nothing_moves_below_the_thresholds_or_beside_a_child(start: Start) -> None:
    _, client = ready(start, *SETTINGS, "--rdb-key-save-delay", "100000")
    with client:
        fragment(client, "strings")
        client.set("ballast", bytes(2 * MB))
        client.config_set("active-defrag-ignore-bytes", "100mb", "activedefrag", "yes")
        wait_for_ticks(client)
        client.config_set("active-defrag-ignore-bytes", "1mb", "active-defrag-threshold-lower", 1000)
        wait_for_ticks(client)
        client.bgsave()
        client.config_set("active-defrag-threshold-lower", 10)
        wait_for_ticks(client)
        assert client.info("stats")["active_defrag_hits"] == 0
        client.execute_command("BGSAVE", "CANCEL")
        wait_for_defrag(client)


@compiled_only
def test_a_replica_defragments_its_own_memory(start: Start) -> None:
    _, primary = ready(start, *SETTINGS)
    port = str(primary.get_connection_kwargs()["port"])
    _, replica = ready(start, *SETTINGS, "--replicaof", "127.0.0.1", port, "--activedefrag", "yes")
    with primary, replica:
        until("the sync", lambda: replica.info("replication")["master_link_status"] == "up")
        fragment(primary, "strings")
        until("the deletions", lambda: replica.dbsize() == 3000)
        wait_for_defrag(replica)
        assert replica.info("stats")["active_defrag_hits"] > 1000
        assert replica.execute_command("DEBUG", "DIGEST") == primary.execute_command("DEBUG", "DIGEST")


@pytest.mark.skipif(IS_COMPILED, reason="needs the pure-Python build")
@pytest.mark.both_builds
def test_the_pure_python_build_says_that_it_cannot_defragment(start: Start) -> None:
    process, client = ready(start, "--activedefrag", "yes")
    client.close()
    assert process.wait_for("activedefrag has no effect")
