"""Tests eviction under `maxmemory`, as seen by clients and replicas."""

from __future__ import annotations

import pytest

from starling.cluster.engine.eviction import AHEAD_BYTES, KEYS_MIN, evictions_max
from starling.cluster.server.memory_accounting import Allocated
from starling.cluster.store.footprint import estimated_bytes
from starling.cluster.store.table import Slot
from starling.protocol.resp.types import NULL_ARRAY, OK
from tests.support.fast_path import takes_fast_path
from tests.support.local import Local

OOM = b"OOM command not allowed when used memory > 'maxmemory'."
VALUE = "v" * 1000
KEY_BYTES = estimated_bytes(b"k", Slot().add(b"k", VALUE.encode(), 0, 0), 0)
"""The estimated bytes freed by evicting one key that holds the test string VALUE."""


def limited(policy: str, keys: int = 0) -> Local:
    """Returns a test node with the given eviction policy, whose `maxmemory` fits exactly `keys` keys. Its
    memory measurement is faked as KEY_BYTES per key.
    """
    local = Local()
    local.host.measure = lambda: Allocated(
        0, sum(KEY_BYTES * len(each) + each.fixed_bytes() for each in local.server.databases)
    )
    local.call("CONFIG", "SET", "maxmemory-policy", policy, "maxmemory", keys * KEY_BYTES or 1)
    return local


@pytest.mark.parametrize(
    ("tenacity", "count"), [(0, KEYS_MIN), (10, 50), (20, 202), (99, 12_600_000), (100, 1 << 62)]
)
def test_tenacity_bounds_the_work_of_one_request(tenacity: int, count: int) -> None:
    assert evictions_max(tenacity) == pytest.approx(count, rel=0.2)


def test_above_maxmemory_a_transaction_can_queue_only_so_much() -> None:
    local = limited("noeviction", 2)
    for number in range(3):
        local.call("SET", f"k{number}", VALUE)
    local.call("MULTI")
    assert [local.call("DEL", "k" * (1 << 20)) for _ in range(5)] == [b"QUEUED"] * 4 + [OOM]


def test_noeviction_rejects_writes_but_not_reads() -> None:
    local = limited("noeviction", 2)
    for number in range(3):
        assert local.call("SET", f"k{number}", VALUE) == OK
    assert local.call("SET", "k", VALUE) == OOM
    assert local.call("GET", "k0") == VALUE.encode()
    assert local.call("MULTI") == OK
    assert local.call("GET", "k0") == b"QUEUED"
    assert local.call("SET", "k", VALUE) == OOM
    assert local.call("EXEC").startswith(b"EXECABORT")  # type: ignore[union-attr]
    assert local.call("DEL", "k0") == 1
    assert local.call("SET", "k0", VALUE) == OK


def test_writes_over_the_limit_evict_the_least_recently_used_keys() -> None:
    local = limited("allkeys-lru", 10)
    for number in range(50):
        local.now_ms += 1000
        assert local.call("SET", f"k{number}", VALUE) == OK
    assert len(local.server.databases[0]) == 11
    assert local.server.statistics.evicted_keys == 39
    assert local.call("EXISTS", "k49", "k48") == 2


def test_a_new_limit_is_not_checked_against_an_earlier_measurement() -> None:
    local = limited("allkeys-lru", 10)
    local.call("SET", "k", VALUE)
    measure = local.host.measure
    local.host.measure = lambda: Allocated(0, 1 << 30, cached_until_ns=1 << 62)
    assert local.server.memory.used_bytes() > 1 << 29
    local.host.measure = measure
    local.call("CONFIG", "SET", "maxmemory", 9 * KEY_BYTES)
    assert local.call("SET", "other", VALUE) == OK
    assert local.call("EXISTS", "k", "other") == 2


def test_a_read_evicts_too() -> None:
    local = limited("allkeys-random", 100)
    for number in range(50):
        local.call("SET", f"k{number}", VALUE)
    local.call("CONFIG", "SET", "maxmemory", 10 * KEY_BYTES)
    local.call("GET", "k")
    assert len(local.server.databases[0]) < 50


def test_volatile_policies_refuse_when_nothing_has_an_expiry() -> None:
    local = limited("volatile-lru", 2)
    local.call("SET", "a", VALUE, "EX", "100")
    local.call("SET", "b", VALUE)
    local.call("SET", "c", VALUE)
    assert local.call("SET", "d", VALUE) == OK
    assert local.call("EXISTS", "a") == 0
    assert local.call("SET", "e", VALUE) == OOM


def test_an_eviction_is_propagated_before_the_write_that_caused_it() -> None:
    local = limited("allkeys-random", 1)
    local.call("SET", "a", VALUE)
    local.call("SET", "b", VALUE)
    local.written.clear()
    local.call("SET", "c", VALUE)
    assert [argv[0] for argv in local.written] == [b"DEL", b"SET"]
    assert local.written[0][1] in (b"a", b"b")
    local.options.change({"lazyfree-lazy-eviction": "yes"})
    local.written.clear()
    local.call("SET", "d", VALUE)
    assert [argv[0] for argv in local.written] == [b"UNLINK", b"SET"]


def test_an_eviction_breaks_a_watch() -> None:
    local = limited("allkeys-random", 10)
    local.call("SET", "watched", VALUE)
    local.call("WATCH", "watched")
    local.call("CONFIG", "SET", "maxmemory", "1")
    local.call("PING")
    local.call("CONFIG", "SET", "maxmemory", "0")
    local.call("MULTI")
    local.call("PING")
    assert local.call("EXEC") is NULL_ARRAY
    assert local.call("EXISTS", "watched") == 0


@pytest.mark.no_shadow("the faked measurement leaves out the AOF buffer, which the cron fills")
def test_eviction_per_request_is_bounded_and_the_cron_continues_it() -> None:
    local = limited("allkeys-lru", 10_000)
    for number in range(500):
        local.call("SET", f"k{number}", VALUE)
    local.call("CONFIG", "SET", "maxmemory", KEY_BYTES)
    before = len(local.server.databases[0])
    local.call("PING")
    assert before - len(local.server.databases[0]) == evictions_max(10)
    local.now_ms += 70
    assert b"\ncurrent_eviction_exceeded_time:70\r" in local.raw("INFO", "stats")
    for _ in range(5):
        local.now_ms += 100
        local.engine.tick()
    assert len(local.server.databases[0]) == 1
    info = local.raw("INFO", "stats")
    assert b"\nevicted_keys:499\r" in info
    assert b"\ncurrent_eviction_exceeded_time:0\r" in info


@pytest.mark.slow
@pytest.mark.no_shadow("the faked measurement leaves out the AOF buffer")
def test_scripts_cannot_outrun_eviction() -> None:
    local = limited("allkeys-random", 1000)
    for batch in range(6):
        local.call("EVAL", f"for n = 1, 4000 do redis.call('SET', '{batch}:' .. n, ARGV[1]) end", 0, VALUE)
        assert len(local.server.databases[0]) < 1000 + 2 * 4000


def test_expired_keys_can_be_evicted() -> None:
    local = limited("allkeys-random", 100)
    local.server.active_expiry = False
    for number in range(20):
        local.call("SET", f"k{number}", VALUE, "PX", "10")
    local.now_ms += 1000
    local.call("CONFIG", "SET", "maxmemory", "1")
    local.engine.tick()
    local.engine.tick()  # the first tick may have overestimated the memory freed
    assert not len(local.server.databases[0])


def test_a_replica_ignores_maxmemory_by_default() -> None:
    local = limited("allkeys-lru", 1)
    local.replication.primary = ("127.0.0.1", 1)
    local.server.refresh()
    assert not local.server.near_limit
    local.call("CONFIG", "SET", "replica-ignore-maxmemory", "no")
    assert local.server.near_limit


def test_far_below_maxmemory_requests_skip_the_memory_check() -> None:
    local = limited("allkeys-lru", 1)
    local.call("CONFIG", "SET", "maxmemory", "10gb")
    assert not local.server.near_limit
    assert takes_fast_path(local.server, local.session)


def test_nothing_is_evicted_while_a_file_is_loaded() -> None:
    local = limited("allkeys-random", 100)
    for number in range(50):
        local.call("SET", f"k{number}", VALUE)
    local.call("CONFIG", "SET", "maxmemory", 10 * KEY_BYTES)
    local.server.loading = True
    local.engine.tick()
    assert local.server.statistics.evicted_keys == 0
    local.server.loading = False
    local.engine.tick()
    assert local.server.statistics.evicted_keys > 0


def test_a_large_write_raises_the_next_requests_eviction_limit() -> None:
    local = limited("allkeys-lru", 500)
    database = local.server.databases[0]
    for number in range(500):
        local.call("SET", f"k{number}", VALUE)
    local.call("MSET", *(arg for number in range(300) for arg in (f"m{number}", VALUE)))
    assert len(database) == 800
    local.call("SET", "next", VALUE)
    assert len(database) == pytest.approx(501, abs=2)


def cache_measurements(local: Local) -> list[int]:
    """Makes the test node reuse each memory measurement for 100 ms, as a node with many keys does. Returns a
    one-element list with the fake clock's nanoseconds, which the test can change.
    """
    now_ns, measure = [0], local.host.measure
    local.server.clock.__init__(local.now_ms, lambda: now_ns[0])  # type: ignore[misc]
    local.host.measure = lambda: measure()._replace(cached_until_ns=now_ns[0] + 10**8)
    return now_ns


def test_writes_of_scripts_count_between_measurements() -> None:
    local = limited("allkeys-lru", 10)
    cache_measurements(local)
    for number in range(40):
        local.call("EVAL", "redis.call('SET', KEYS[1], string.rep('v', 1000))", 1, f"k{number}")
    assert 5 < len(local.server.databases[0]) <= 12


@pytest.mark.slow
def test_a_large_cache_evicts_for_several_writes_at_once() -> None:
    local = limited("allkeys-lru", 5000)
    sizes = []
    for number in range(5100):
        local.call("SET", f"k{number}", VALUE)
        sizes.append(len(local.server.databases[0]))
    assert max(sizes) == 5001
    assert 2 <= 5001 - min(sizes[5000:]) <= AHEAD_BYTES // KEY_BYTES + 1


@pytest.mark.parametrize("change", ["writes", "limit", "measurement"])
def test_cached_headroom_is_invalidated(change: str) -> None:
    local = limited("noeviction", 10)
    now_ns = cache_measurements(local)
    assert local.call("SET", "a", VALUE) == local.call("SET", "b", VALUE) == OK
    if change == "writes":
        local.call("MSET", *(arg for number in range(12) for arg in (number, VALUE)))
    elif change == "limit":
        local.call("CONFIG", "SET", "maxmemory", 1)
    else:
        for number in range(20):
            local.call("COPY", "a", number)
        now_ns[0] += 10**9
    assert local.call("SET", "c", VALUE) == OOM


@pytest.mark.parametrize(("policy", "removal"), [("noeviction", "DEL 0 1 2"), ("allkeys-lru", "FLUSHALL")])
def test_memory_freed_by_a_deletion_is_available_immediately(policy: str, removal: str) -> None:
    local = limited(policy, 3)
    for number in range(4):
        local.call("SET", number, VALUE)
    cache_measurements(local)
    local.server.memory.used_bytes()
    local.call(*removal.split())
    assert local.call("SET", "a", VALUE) == local.call("SET", "b", VALUE) == OK
    assert local.call("EXISTS", "a", "b") == 2


@pytest.mark.parametrize("policy", ["allkeys-lru", "noeviction"])
@pytest.mark.parametrize("overflow", [("SETRANGE", "big", 9_000_000, "x"), ("CONFIG", "SET", "maxmemory", 1)])
def test_memory_is_checked_before_a_transaction_and_not_inside(policy: str, overflow: tuple) -> None:
    local = limited(policy, 3000)
    database = local.server.databases[0]
    local.host.measure = lambda: Allocated(
        0,
        9_000_000 * database.exists(b"big")
        + KEY_BYTES
        + sum(each.fixed_bytes() for each in local.server.databases),
    )
    script = ("EVAL", "return redis.call('INCR', 'a')", 0)
    for request in (("MULTI",), ("SET", "a", 1), overflow, script):
        local.call(*request)
    assert local.call("EXEC")[-1] == 2
    assert local.server.statistics.evicted_keys == 0
    assert (local.written[0], local.written[-1]) == ([b"MULTI"], [b"EXEC"])


@pytest.mark.parametrize("policy", ["allkeys-lru", "volatile-lru", "noeviction"])
@pytest.mark.parametrize("write", ["SET {} v PX 10", "HSETEX {} PX 10 FIELDS 1 f v"])
def test_expired_data_is_deleted_before_a_key_is_evicted_or_a_write_refused(policy: str, write: str) -> None:
    local = limited(policy, 1000)
    for number in range(10):
        local.call("SET", f"live{number}", VALUE, "EX", 1000)
    local.now_ms += 5000
    for number in range(300):
        local.call(*write.format(number).split())
    local.now_ms += 11
    local.call("CONFIG", "SET", "maxmemory", 12 * KEY_BYTES)
    for _ in range(20):
        assert local.call("SET", "new", "v") == OK
    assert local.server.statistics.evicted_keys == 0
    assert local.call("DBSIZE") <= 12


@pytest.mark.parametrize("write", [("SET", bytes(200_000)), ("SETRANGE", 200_000, "v")], ids=["set", "grow"])
def test_expiry_that_frees_nothing_does_not_suspend_maxmemory(write: tuple) -> None:
    local, stored = Local(), 0
    database = local.server.databases[0]
    for number in range(3000):
        local.call("HSETEX", number, "PX", 10, "FIELDS", 1, "f", "v")
        local.call("HEXPIRE", number, 1000, "FIELDS", 1, "f")
    local.host.measure = lambda: Allocated(0, 200_000 * stored + database.fixed_bytes())
    local.now_ms += 11
    local.call("CONFIG", "SET", "maxmemory", 100_000)
    for number in range(10):
        if local.call(write[0], f"large{number}", *write[1:]) != OOM:
            stored += 1
    assert 1 <= stored <= 2


def test_the_allocator_overhead_assumed_for_a_long_queue_is_limited() -> None:
    server = limited("noeviction", 1000).server
    server.buffers.held_reply_bytes = lambda: 1000 << 20
    assert server.waiting_bytes() <= 1004 << 20


def test_lowering_maxmemory_does_not_make_one_request_delete_all_expired_keys() -> None:
    local = Local()
    database = local.server.databases[0]
    for number in range(3000):
        local.call("SET", number, "v", "PX", 10)
    local.host.measure = lambda: Allocated(0, 1000 * database.stored_count() + database.fixed_bytes())
    local.now_ms += 11
    for maxmemory in (2_000_000, 100_000):
        local.call("CONFIG", "SET", "maxmemory", maxmemory)
        assert local.call("SET", "new", "v") == OK
    assert database.stored_count() > 2000
