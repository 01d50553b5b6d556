"""Tests failover and determinism with complete servers on a simulated clock, network and disk."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import pytest

from starling.protocol.data_state import DataEvent
from starling.tools.sim.nodes.cluster import SimCluster

pytestmark = pytest.mark.slow

KEYS = {f"key:{number}": f"value {number}" for number in range(60)}


def formed(seed: int, **settings: str) -> SimCluster:
    """Returns a simulated cluster of three primaries and three replicas, filled with the test data in
    KEYS.
    """
    cluster = SimCluster(seed, 6, cluster_node_timeout="1000", **settings)
    cluster.form(primaries=3)
    for key, value in KEYS.items():
        cluster.set(key, value)
    # Replication is asynchronous, so wait for the keys to reach the replicas before any crash.
    cluster.simulation.run_for(500)
    return cluster


def check_keys(cluster: SimCluster) -> None:
    for key, value in KEYS.items():
        assert cluster.get(key) == value.encode()


def failed_over(seed: int) -> SimCluster:
    """Crashes a primary, waits for its failover, restarts it, and returns the cluster."""
    cluster = formed(seed)
    first = cluster.hosts[0]
    first.crash()
    cluster.until(lambda: not cluster.is_ok(cluster.hosts[1]), 10_000)
    cluster.until(lambda: all(cluster.is_ok(host) for host in cluster.alive()), 10_000)
    check_keys(cluster)
    first.start()
    cluster.until(lambda: first.node.server.replica_side.link_up, 10_000)
    cluster.until(lambda: cluster.is_ok(first), 10_000)
    assert first.node.core is not None
    assert first.node.core.me.is_replica
    check_keys(cluster)
    return cluster


def test_replica_that_was_only_briefly_in_sync_takes_over() -> None:
    cluster = SimCluster(5, 6, cluster_node_timeout="1000")
    cluster.form(primaries=3)
    first, successor = cluster.hosts[0], cluster.hosts[3]
    successor.node.replicate_from(None)
    core = successor.node.core
    assert core is not None
    core.local_copy.data.apply(DataEvent.DOUBT)
    successor.node.replicate_from(("10.0.0.1", 7000))
    cluster.until(lambda: successor.node.server.replica_side.link_up, 10_000)
    first.crash()
    cluster.until(lambda: not successor.node.server.replica_side.link_up, 10_000)
    cluster.until(lambda: not core.me.is_replica, 10_000)


def history(seed: int) -> str:
    """Simulates a failover and returns a hash of all its events, which is equal for identical runs."""
    return failed_over(seed).simulation.trace_hash()


def test_failover_is_deterministic_per_seed() -> None:
    assert history(1) == history(1)
    assert history(2) != history(1)


def test_trace_does_not_depend_on_pythonhashseed() -> None:
    program = "from tests.tools.sim.nodes.test_cluster import history; print(history(7))"
    hashes = {
        subprocess.run(
            [sys.executable, "-c", program],
            cwd=Path(__file__).parents[4],
            env=os.environ | {"PYTHONHASHSEED": seed},
            capture_output=True,
            text=True,
            check=True,
        ).stdout
        for seed in ("1", "2")
    }
    assert len(hashes) == 1


@pytest.mark.parametrize("seed", range(10, 15))
@pytest.mark.ci_cases(1)
def test_failover_succeeds_with_other_seeds(seed: int) -> None:
    failed_over(seed)


def test_failover_succeeds_despite_datagram_loss() -> None:
    cluster = formed(3)
    cluster.network.conditions.loss = 0.2
    cluster.hosts[1].crash()
    cluster.until(lambda: not cluster.is_ok(cluster.hosts[0]), 30_000)
    cluster.until(lambda: all(cluster.is_ok(host) for host in cluster.alive()), 60_000)
    check_keys(cluster)


def test_partitioned_primary_stops_serving_and_rejoins_as_a_replica() -> None:
    cluster = formed(4)
    isolated, *others = cluster.hosts
    cluster.network.cut([isolated.host], [host.host for host in others])
    cluster.until(lambda: not cluster.is_ok(isolated), 10_000)
    assert isolated.node.core is not None
    isolated_id = isolated.node.core.me.node_id
    cores = [host.node.core for host in others if host.node.core is not None]
    cluster.until(lambda: not any(core.peers[isolated_id].owned for core in cores), 10_000)
    cluster.network.heal()
    cluster.until(lambda: isolated.node.server.replica_side.link_up, 30_000)
    cluster.until(lambda: all(cluster.is_ok(host) for host in cluster.hosts), 30_000)
    check_keys(cluster)


def test_paused_primary_steps_down_when_resumed() -> None:
    cluster = formed(5)
    first = cluster.hosts[0]
    first.world.pause()
    others = cluster.hosts[1:]
    cluster.until(lambda: not cluster.is_ok(others[0]), 10_000)
    cluster.until(lambda: all(cluster.is_ok(host) for host in others), 10_000)
    first.world.resume()
    cluster.until(lambda: first.node.server.replica_side.link_up and cluster.is_ok(first), 30_000)
    check_keys(cluster)


def test_shutdown_saves_the_data() -> None:
    cluster = formed(6)
    first = cluster.hosts[0]
    before = len(first.node.server.databases[0])
    assert before > 0
    assert first.node.shutdown(save=True, now=False, force=False) is None
    cluster.until(lambda: not first.world.alive, 15_000)
    assert first.world.exit_code == 0
    first.start()
    assert len(first.node.server.databases[0]) == before


def test_demoted_primary_logs_the_writes_it_discards() -> None:
    cluster = formed(7)
    isolated, *others = cluster.hosts
    cluster.network.cut([isolated.host], [host.host for host in others])
    # The key is in slot 3300 of the first primary, which has not detected the partition yet.
    assert isolated.call("SET", "b", "written alone") == b"OK"
    successor = others[2].node.core
    assert successor is not None
    cluster.until(lambda: not successor.me.is_replica, 10_000)
    cluster.network.heal()
    cluster.until(lambda: isolated.node.server.replica_side.link_up, 30_000)
    logged = [line for line in isolated.world.lines if "Discarding what I wrote" in line]
    assert len(logged) == 1
    assert logged[0].endswith(" 1 commands.")
