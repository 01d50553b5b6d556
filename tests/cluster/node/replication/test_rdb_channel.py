"""Tests full syncs during which more is written than the primary's output buffer limit allows."""

from __future__ import annotations

import pytest

from starling.cluster.node.persistence.loading import Loading
from starling.tools.sim.nodes.cluster import PORT
from starling.tools.sim.nodes.world import SimChild
from tests.cluster.node.replication.pairs import caught_up, start_replica
from tests.cluster.node.replication.unsharded import Unsharded
from tests.cluster.node.simulated import logged, standalone

pytestmark = pytest.mark.slow

LIMITS = {
    "repl_backlog_size": "16384",
    "repl_diskless_sync_delay": "0",
}
STEPS = {"snapshot": (SimChild, "_step"), "load": (Loading, "_slice")}
WRITTEN_BYTES = 400_000


@pytest.fixture
def hold(monkeypatch):
    """Returns a function that halts a stage of all full syncs, and returns the function that resumes it."""

    def halt(stage):
        owner, name = STEPS[stage]
        step, waiting = getattr(owner, name), []
        monkeypatch.setattr(owner, name, lambda self: waiting.append(self))

        def resume():
            monkeypatch.setattr(owner, name, step)
            for each in waiting:
                step(each)

        return resume

    return halt


def write(cluster, primary, limit="100kb"):
    for host in cluster.hosts:
        host.node.options.set("client-output-buffer-limit", ["replica", limit, "0", "0"])
    for number in range(20):
        assert isinstance(primary.call("APPEND", "k", f"{number:020000}"), int)
        cluster.simulation.run_for(20)


def begin_sync(cluster, primary, *replicas):
    for replica in replicas:
        replica.call("REPLICAOF", primary.host, str(PORT))
    cluster.until(lambda: all(each.node.server.replica_side.syncing for each in replicas), 20_000)


def assert_equal(cluster, primary, replica):
    cluster.until(lambda: replica.node.server.replica_side.link_up and caught_up(primary, replica), 20_000)
    assert replica.call("GET", "k") == primary.call("GET", "k")
    assert b"replica_full_sync_buffer_size:0\r\n" in replica.call("INFO", "replication")


@pytest.mark.parametrize("stage", STEPS)
@pytest.mark.parametrize("diskless", ["yes", "no"])
@pytest.mark.parametrize("load", ["disabled", "swapdb"])
def test_the_replica_buffers_the_writes_without_acknowledging_them(hold, stage, diskless, load):
    cluster, (one, two) = standalone(2, repl_diskless_sync=diskless, repl_diskless_load=load, **LIMITS)
    resume = hold(stage)
    begin_sync(cluster, one, two)
    write(cluster, one)
    assert [each.ack_offset for each in one.node.server.primary_side.replicas] == [0]
    assert two.node.replication.offset == 0
    assert two.node.server.waiting_bytes() > WRITTEN_BYTES
    resume()
    write(cluster, one)
    assert_equal(cluster, one, two)
    assert one.node.server.primary_side.full_syncs == 1
    assert one.call("CLIENT", "LIST", "TYPE", "replica").count(b"\n") == 1


def test_several_chained_replicas_share_a_snapshot(hold):
    cluster, (one, two, *chained) = standalone(4, **LIMITS | {"repl_diskless_sync_delay": "1"})
    start_replica(cluster, two, one)
    resume = hold("snapshot")
    begin_sync(cluster, two, *chained)
    write(cluster, one)
    resume()
    for each in chained:
        assert_equal(cluster, one, each)
    assert logged(two, "Starting BGSAVE for SYNC") == 1


def test_the_primary_buffers_what_exceeds_the_replicas_limit(hold):
    cluster, (one, two) = standalone(2, replica_full_sync_buffer_limit="50000")
    resume = hold("snapshot")
    begin_sync(cluster, one, two)
    write(cluster, one, limit="1mb")
    assert 50_000 <= two.node.server.replica_side.sync_buffer_peak_bytes < 75_000
    resume()
    assert_equal(cluster, one, two)
    assert one.node.server.primary_side.full_syncs == 1


@pytest.mark.parametrize("stage", STEPS)
@pytest.mark.parametrize("index", [0, 1], ids=["stream", "rdb-channel"])
def test_a_broken_connection_costs_a_full_sync_only_before_the_snapshot_has_arrived(hold, stage, index):
    cluster, (one, two) = standalone(2, **LIMITS)
    resume = hold(stage)
    begin_sync(cluster, one, two)
    write(cluster, one)
    line = one.call("CLIENT", "LIST", "TYPE", "replica").splitlines()[index]
    assert one.call("CLIENT", "KILL", "ID", line.split()[0][3:].decode()) == 1
    one.call("APPEND", "k", "later")
    cluster.simulation.run_for(100)
    resume()
    assert_equal(cluster, one, two)
    assert one.node.server.primary_side.full_syncs == (2 if stage == "snapshot" else 1)


@pytest.mark.parametrize(
    ("index", "setting"), [(0, "repl-rdb-channel no"), (1, "repl-rdb-channel no"), (0, "maxclients 2")]
)
def test_one_connection_is_enough(index, setting):
    cluster, (one, two) = standalone(2, **LIMITS)
    client = cluster.client(cluster.hosts[index].host)
    assert client.call("CONFIG", "SET", *setting.split()) == b"OK"
    start_replica(cluster, two, one)
    assert logged(two, "initialize RDB channel") == setting.startswith("maxclients")


def test_an_rdb_channel_needs_its_waiting_replica_which_times_out():
    cluster, (one,) = standalone(1, repl_timeout="2")
    main, second = cluster.client(one.host), cluster.client(one.host)
    main.call("REPLCONF", "listening-port", "1", "capa", "rdb-channel-repl")
    client_id = main.call("PSYNC", "?", "-1").split()[1].decode()
    for port, named in (("2", client_id), ("1", "999")):
        second.call("REPLCONF", "listening-port", port, "main-ch-client-id", named)
        assert second.call("PSYNC", "?", "-1").startswith(b"ERR Unrecognized RDB client id")
    cluster.until(lambda: not one.node.server.primary_side.replicas, 3000)


def test_a_save_may_take_longer_than_repl_timeout(hold):
    cluster, (one, two) = standalone(2, repl_diskless_sync="no", repl_timeout="2")
    resume = hold("snapshot")
    begin_sync(cluster, one, two)
    cluster.simulation.run_for(5000)
    resume()
    assert_equal(cluster, one, two)
    assert one.node.server.primary_side.full_syncs == 1


@pytest.mark.parametrize("stage", STEPS)
def test_a_failover_during_the_sync_keeps_acknowledged_writes(hold, stage):
    cluster = Unsharded(**LIMITS)
    syncing, other = cluster.replicas
    resume = hold(stage)
    syncing.node.server.replica_side.link.wants_full_sync = True
    syncing.call("CLIENT", "KILL", "TYPE", "master")
    cluster.until(lambda: syncing.node.server.replica_side.syncing, 5000)
    write(cluster, cluster.primary)
    cluster.write()
    assert syncing.node.server.replica_side.sync_buffer_bytes > WRITTEN_BYTES
    cluster.primary.crash()
    cluster.until(lambda: other.node.core.me.owned, 20_000)
    resume()
    cluster.assert_nothing_lost()
