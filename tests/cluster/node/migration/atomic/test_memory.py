"""Tests for moving slots to a node that is short of memory."""

import pytest

from starling.cluster.node.migration.atomic import admission
from starling.cluster.node.os.cgroup import cgroup_memory
from starling.cluster.server.memory_accounting import Allocated
from starling.tools.sim.nodes.world import SimChild
from tests.cluster.node.migration.atomic.memory_limits import MB, V1, V2, fill_cache, limit_cgroup
from tests.cluster.node.migration.moving import BANDWIDTH, OTHER_SLOT, TAG, Moving


@pytest.mark.parametrize(
    ("policy", "expiry"), [("allkeys-lru", ()), ("allkeys-random", ()), ("volatile-lfu", ("EX", 1000))]
)
def test_a_full_cache_evicts_its_own_keys_for_the_imported_ones(policy, expiry, moving):
    moving.fill(100, 10_000)
    fill_cache(moving, policy, *expiry)
    moving.move()
    assert moving.stored(moving.target) > 90
    assert 700 < moving.target.node.server.statistics.evicted_keys < 1500


@pytest.mark.parametrize(
    ("policy", "keys"), [("noeviction", 100), ("volatile-lru", 100), ("allkeys-lru", 600)]
)
def test_nothing_is_evicted_for_slots_that_cannot_fit(policy, keys, moving):
    moving.fill(keys, 10_000)
    fill_cache(moving, policy)
    moving.configure(moving.target, "maxmemory", moving.target.node.options.maxmemory + 100_000)
    moving.start()
    assert moving.fail().startswith("OOM ")
    assert moving.target.node.server.statistics.evicted_keys == 0


def test_a_cgroup_limit_refuses_the_move_even_below_maxmemory():
    moving = Moving(maxmemory="1gb")
    moving.fill(100, 10_000)
    limit_cgroup(moving.target, 100 * MB, 90 * MB)
    moving.start()
    assert "cgroup" in moving.fail()
    assert moving.status(moving.source)["last_error"].startswith(b"OOM ")
    limit_cgroup(moving.target, 100 * MB, 80 * MB)
    moving.move()


def test_the_save_of_the_pure_python_build_must_fit_into_the_cgroup_too(monkeypatch, moving):
    moving.fill(100, 10_000)
    moving.configure(moving.target, "save", "3600 1")
    limit_cgroup(moving.target, 100 * MB, 88 * MB + MB // 2)
    monkeypatch.setattr(admission, "IS_COMPILED", False)
    moving.start()
    assert "cgroup" in moving.fail()
    monkeypatch.setattr(admission, "IS_COMPILED", True)
    moving.move()


def test_a_move_stops_when_the_cgroup_fills_up(moving):
    limit_cgroup(moving.target, 100 * MB, 50 * MB)
    moving.fill(100, 10_000)
    moving.configure(moving.source, BANDWIDTH, 100_000)
    moving.start()
    moving.until(lambda: moving.stored(moving.target))
    limit_cgroup(moving.target, 100 * MB, 95 * MB)
    assert "cgroup" in moving.fail()


def test_a_full_cache_needs_no_room_in_its_cgroup(moving):
    moving.fill(100, 10_000)
    fill_cache(moving, "allkeys-lru")
    limit_cgroup(moving.target, 100 * MB, 95 * MB)
    moving.move()


class Files(dict):
    def read(self, name):
        if isinstance(self.get(name), OSError):
            raise self[name]
        return str(self[name]).encode() if name in self else None


@pytest.mark.parametrize(
    ("cgroup", "files", "expected"),
    [
        ("0::/", {f"{V2}/memory.max": "max\n", f"{V2}/memory.current": 5}, None),
        ("0::/", {f"{V2}/memory.max": "100\n", f"{V2}/memory.current": "60\n"}, (100, 60)),
        (
            "0::/pod/app",
            {
                f"{V2}/pod/app/memory.max": 500,
                f"{V2}/pod/app/memory.current": 10,
                f"{V2}/pod/memory.max": 900,
                f"{V2}/pod/memory.current": 800,
                f"{V2}/pod/memory.stat": "anon 1\nactive_file 30\ninactive_file 70\n",
            },
            (900, 700),
        ),
        (
            "5:cpu:/x\n4:memory,hugetlb:/docker/not-mounted\n0::/",
            {
                f"{V1}/memory.limit_in_bytes": 100,
                f"{V1}/memory.usage_in_bytes": 90,
                f"{V1}/memory.stat": "inactive_file 1\ntotal_inactive_file 50\n",
            },
            (100, 40),
        ),
        ("4:memory:/", {f"{V1}/memory.limit_in_bytes": 9223372036854771712}, None),
        ("0::/", {f"{V2}/memory.max": PermissionError()}, None),
        ("nonsense", {}, None),
    ],
)
def test_the_tightest_cgroup_limit_counts_and_the_page_cache_does_not(cgroup, files, expected):
    assert cgroup_memory(Files({"/proc/self/cgroup": cgroup, **files})) == expected


@pytest.mark.parametrize("target_limit", ["0", "30kb"])
def test_the_target_buffers_the_writes_during_the_snapshot_up_to_its_limit(monkeypatch, target_limit):
    moving, children = Moving(replicas=1), []
    moving.fill(10)
    moving.configure(moving.source, "client-output-buffer-limit", "replica 50kb 0 0")
    moving.configure(moving.target, "replica-full-sync-buffer-limit", target_limit)
    monkeypatch.setattr("starling.cluster.node.migration.atomic.importing.UNREPLICATED_BYTES_MAX", 10_000)
    with monkeypatch.context() as patch:
        patch.setattr(SimChild, "_step", lambda child: children.append(child))
        moving.start()
        moving.until(lambda: children)
        for number in range(20):
            moving.source.call("APPEND", f"{TAG}0", f"{number:010000}")
    expected = moving.digests(moving.source)
    children[0]._step()
    if target_limit == "0":
        moving.complete()
        assert moving.digests(moving.target) == expected
    else:
        assert "client-output-buffer-limit" in moving.fail()
    assert moving.target.node.server.waiting_bytes() == 0


@pytest.mark.parametrize("policy", ["allkeys-lru", "allkeys-random"])
def test_no_key_is_evicted_from_a_slot_that_is_being_handed_over(policy, moving):
    """The target would not learn of it, so the key would come back."""
    moving.fill(20)
    moving.source.call("SET", OTHER_SLOT, "1")
    moving.hold()
    moving.source.world.allocated = lambda force=False: Allocated(0, 100 * MB)
    moving.configure(moving.source, "maxmemory-policy", policy)
    moving.configure(moving.source, "maxmemory", MB)
    moving.until(lambda: moving.source.node.server.statistics.evicted_keys)
    assert moving.source.call("DBSIZE") == moving.stored(moving.source) == 20
    assert moving.source.call("SET", OTHER_SLOT, "2") == b"OK"
    moving.target.world.resume()
    moving.complete()
    assert moving.stored(moving.target) == 20
