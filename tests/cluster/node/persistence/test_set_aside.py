"""Tests that a removed node keeps its old files and returns as an empty spare."""

from __future__ import annotations

import itertools
import random

import pytest

from starling.cluster.node.persistence.removed_data import COPIES_MAX
from starling.tools.sim.nodes.cluster import SimHost
from tests.cluster.core.discovery.seeded import LIMIT_MS, Seeded, core, remove, restart
from tests.cluster.node.simulated import logged

SNAPSHOT = "set-aside-dump.rdb"


def removed_replica() -> tuple[Seeded, SimHost]:
    """Returns a cluster, and a stopped node that it has removed and whose AOF and RDB file hold a key."""
    cluster = Seeded(cluster_settle_ms="0", appendonly="yes", appendfsync="always")
    cluster.until_whole()
    cluster.set("key", "precious")
    replicas = [host for host in cluster.hosts if core(host).me.is_replica]
    cluster.run(100)
    (replica,) = (host for host in replicas if host.call("DBSIZE"))
    replica.call("SAVE")
    remove(cluster, replica)
    return cluster, replica


def files_with_key(host: SimHost) -> set[str]:
    return {name for name, data in host.disk.contents.items() if b"precious" in data}


def until_spare(cluster: Seeded, host: SimHost, old_id: str) -> None:
    cluster.until(lambda: core(host).me.node_id != old_id and cluster.is_whole(), LIMIT_MS)


@pytest.mark.slow
def test_the_files_are_kept_whenever_the_power_fails() -> None:
    cluster, host = removed_replica()
    old_id, kept = core(host).me.node_id, {f"removed-1/{name}" for name in files_with_key(host)}
    assert len(kept) == 2
    kept.add(f"removed-1/{SNAPSHOT}")
    disk, contents = host.disk, dict(host.disk.contents)
    for changes in itertools.count():
        disk.contents = dict(contents)
        host.start()
        disk.changes_left = changes
        cluster.until(
            lambda: (
                not host.world.alive
                or (core(host).me.node_id != old_id and not core(host).management.retired_id)
            ),
            LIMIT_MS,
        )
        was_cut = not host.world.alive
        disk.changes_left = None
        host.crash()
        disk.cut_power(random.Random(changes))
        host.start()
        until_spare(cluster, host, old_id)
        assert not core(host).me.claims
        assert host.call("DBSIZE") == 0
        assert files_with_key(host) == kept
        remove(cluster, host)
        if not was_cut:
            break
    assert changes > 5


def test_the_node_waits_if_all_directories_are_taken() -> None:
    cluster, host = removed_replica()
    old_id, before = core(host).me.node_id, files_with_key(host)
    host.disk.contents |= {f"removed-{number + 1}/node-id": b"other" for number in range(COPIES_MAX)}
    host.start()
    cluster.until_reason(host, "delete one of the directories removed-1 to removed-5")
    restart(host)
    cluster.until_reason(host, "delete one of")
    assert files_with_key(host) == before
    assert not core(host).me.claims
    del host.disk.contents["removed-3/node-id"]
    until_spare(cluster, host, old_id)
    assert files_with_key(host) == {f"removed-3/{name}" for name in (*before, SNAPSHOT)}
    assert logged(host, f"removed-3/{SNAPSHOT} --skip-existing`")


def test_an_empty_node_without_seeds_rejoins_and_keeps_no_copy() -> None:
    cluster = Seeded(4, cluster_replicas="0", appendonly="yes")
    cluster.until_whole()
    (spare,) = (host for host in cluster.hosts if not core(host).me.owned)
    old_id = core(spare).me.node_id
    remove(cluster, spare)
    restart(spare, cluster_seeds="")
    until_spare(cluster, spare, old_id)
    assert not any(old_id in core(host).peers for host in cluster.hosts)
    assert not any(name.startswith("removed-") for name in spare.disk.contents)
