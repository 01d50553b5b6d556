from __future__ import annotations

import gc
from itertools import pairwise
from sys import getsizeof

import pytest

from starling.cluster.engine.cron import STEP_KEYS
from starling.cluster.server.memory_accounting import Allocated
from tests.cluster.node.single import SingleNode, fill, slow

KEYS = 20 * STEP_KEYS


def sizes(single: SingleNode, wait_ms: int) -> list[int]:
    """Runs the simulation for `wait_ms` and returns the number of keys after each millisecond."""
    found = []
    for _ in range(wait_ms):
        single.simulation.run_for(1)
        found.append(len(single.node.server.databases[0]))
    return found


def test_a_mass_expiry_runs_in_short_steps() -> None:
    single, raw = slow()
    fill(raw, KEYS, b"PXAT", b"%d" % (single.world.unix_ms() + 5000))
    single.simulation.run_for(4700)
    seen = sizes(single, 1000)
    assert (seen[0], seen[-1]) == (KEYS, 0)
    assert max(before - after for before, after in pairwise(seen)) <= 3 * STEP_KEYS


def test_a_mass_eviction_runs_in_short_steps() -> None:
    single, raw = slow(maxmemory_policy="allkeys-lru")
    fill(raw, KEYS)
    single.world.allocated = lambda **_: Allocated(0, 1 << 40)  # type: ignore[method-assign]
    raw.send(b"CONFIG SET maxmemory 1mb\r\n", wait_ms=0)
    seen = sizes(single, 3000)
    assert seen[-1] == 0
    assert max(before - after for before, after in pairwise(seen)) <= 3 * STEP_KEYS


@pytest.mark.parametrize(
    ("table", "adds", "removes"),
    [
        ("pubsub", b"SUBSCRIBE %b", b"UNSUBSCRIBE %b"),
        ("pubsub", b"SSUBSCRIBE %b", b"SUNSUBSCRIBE %b"),
        ("watches", b"WATCH %b", b"UNWATCH"),
        ("waiters", b"BLPOP %b 0.2", b"PING"),
        ("tracking", b"CLIENT TRACKING ON\r\nMGET %b", b"CONFIG SET tracking-table-max-keys 1"),
    ],
)
def test_tables_of_client_state_shrink_after_a_peak(table, adds, removes):
    def dicts(owner):
        return [each for each in gc.get_referents(owner) if isinstance(each, dict)]

    def largest_dict():
        found = dicts(getattr(single.node.server, table))
        return max(found + [inner for each in found for inner in dicts(each)], key=getsizeof)

    single, names = SingleNode(), b" ".join(b"name%d" % number for number in range(1000))
    single.connect().send(adds.replace(b"0.2", b"0") % b"kept" + b"\r\n")
    raw = single.connect()
    raw.send(adds % names + b"\r\n")
    largest = largest_dict()
    assert len(largest) == 1001
    raw.send(removes.replace(b"%b", names) + b"\r\n", wait_ms=1000)
    assert len(largest) == 1
    assert getsizeof(largest) < 1000


def test_without_commands_the_next_tick_notices_the_memory_limit() -> None:
    single = SingleNode()
    single.simulation.run_for(1250)
    single.node.options.maxmemory = 1
    single.simulation.run_for(100)
    assert single.node.server.near_limit


def test_without_commands_the_server_is_refreshed_once_a_second() -> None:
    single = SingleNode()
    single.simulation.run_for(1250)
    single.node.options.slowlog_log_slower_than = 1
    single.simulation.run_for(1000)
    assert single.node.server.slow_threshold_usec == 1
