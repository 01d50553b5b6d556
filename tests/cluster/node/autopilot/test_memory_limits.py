"""Tests for the limits that a node reports to the coordinator, and for moves between caches."""

import pytest

from starling.protocol.gossip.usage import Metric, Move
from tests.cluster.node.autopilot.balancing import Balancing
from tests.cluster.node.migration.atomic.memory_limits import MB, fill_cache, limit_cgroup


@pytest.mark.parametrize(
    ("maxmemory", "policy", "cgroup", "expected"),
    [
        (50, "noeviction", 0, 50),
        (50, "allkeys-lru", 0, 0),
        (50, "volatile-lru", 0, 50),
        (0, "allkeys-lru", 100, 100),
        (50, "noeviction", 100, 50),
        (50, "allkeys-lru", 100, 0),
        (500, "allkeys-lru", 100, 100),
    ],
)
@pytest.mark.slow
def test_a_node_reports_the_limit_that_it_cannot_evict_for(maxmemory, policy, cgroup, expected):
    cluster = Balancing(maxmemory=str(maxmemory * MB), maxmemory_policy=policy)
    cluster.put(0, 10)
    if cgroup:
        limit_cgroup(cluster.source, cgroup * MB, 0)
    cluster.run(5100)
    assert cluster.meter.usage().maxmemory == expected * MB


def test_a_cache_moves_a_quarter_of_its_maxmemory_at_a_time():
    cluster = Balancing(maxmemory="1000000", maxmemory_policy="allkeys-lru")
    for slot in range(5455, 5461):
        cluster.put(slot, 100_000)
    cluster.begin(Move(Metric.SLOTS, 6, max_bytes=256 * MB))
    assert (cluster.outcome(), cluster.source_ranges()) == ("", [(0, 5458)])


def test_a_move_that_is_too_large_for_a_smaller_cache_is_halved():
    cluster = Balancing()
    for slot in range(6):
        cluster.put(slot, 1_000_000)
    fill_cache(cluster, "allkeys-lru")
    everything = Move(Metric.SLOTS, 5461, max_bytes=256 * MB, may_empty=True)
    cluster.begin(everything)
    assert cluster.outcome().startswith("OOM ")
    cluster.begin(everything)
    assert cluster.outcome() == ""
    assert cluster.target.call("CLUSTER", "COUNTKEYSINSLOT", "5") == 1
