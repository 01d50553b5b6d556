"""Tests that a replica without a usable copy of its primary's data reports that and is not relied on."""

from __future__ import annotations

import pytest

from starling.tools.lib.client.connection import as_dict
from tests.cluster.node.replication.outages import UNKNOWN, WRONG_TYPE, replicate
from tests.cluster.node.replication.shard import AOF, KEY, TIMEOUT_MS, Shard, is_down
from tests.cluster.node.simulated import info_fields

pytestmark = pytest.mark.slow


def is_listed(viewer, replica):
    node_id = replica.node.core.me.node_id.encode()
    return any(node[2] == node_id for row in viewer.call("CLUSTER", "SLOTS") for node in row[2:])


def health(viewer, replica):
    nodes = [as_dict(node) for row in viewer.call("CLUSTER", "SHARDS") for node in row[3]]
    return next(node[b"health"] for node in nodes if node[b"id"] == replica.node.core.me.node_id.encode())


def views(shard, replica):
    return {(is_listed(host, replica), health(host, replica)) for host in shard.hosts}


def test_a_synced_replica_of_an_idle_primary_is_listed():
    shard = Shard(repl_ping_replica_period="3600")
    assert views(shard, shard.replica) == {(True, b"online")}


@pytest.mark.parametrize("cause", ["restarted empty", "moved to another shard"])
def test_a_replica_is_hidden_everywhere_until_its_first_sync_is_done(cause):
    shard = Shard(cluster_allow_replica_migration="no")
    shard.write()
    shard.primary.call("CONFIG", "SET", "repl-diskless-sync-delay", "5")
    if cause == "restarted empty":
        replica = shard.replica
        replica.disk.contents.pop("dump.rdb")
        shard.restart(replica)
    else:
        replica = shard.hosts[4]
        replica.call("CLUSTER", "REPLICATE", shard.primary.node.core.me.node_id)
    shard.run(1000)
    assert views(shard, replica) == {(False, b"loading")}
    shard.settle()
    assert views(shard, replica) == {(True, b"online")}
    assert shard.held_by(replica) == shard.written


def test_a_replica_stays_listed_while_it_reconnects():
    shard = Shard()
    shard.write()
    shard.primary.crash()
    shard.run(500)
    assert is_listed(shard.hosts[1], shard.replica)


def info(host):
    return info_fields(host.call("INFO", "replication"))


def replicas_reached(shard):
    client = shard.client(shard.primary.host)
    client.call("SET", "{06S}other", "x")
    return client.call("WAIT", "1", "1500")


@pytest.mark.parametrize("argv", [UNKNOWN, WRONG_TYPE])
def test_a_replica_that_cannot_apply_a_command_stops_acknowledging_and_shows_it(argv):
    shard = Shard()
    shard.write()
    assert replicas_reached(shard) == 1
    replicate(shard, argv)
    assert replicas_reached(shard) == 0
    fields = info(shard.replica)
    assert (fields["slave_apply_status"], fields["slave_priority"]) == ("err", "0")
    assert fields["slave_apply_error"].startswith(argv[0].decode())
    assert views(shard, shard.replica) == {(False, b"loading")}
    assert shard.replica.call("SYNC").startswith(b"NOMASTERLINK")


@pytest.mark.parametrize("acks", ["0", "1"])
def test_a_diverged_replica_is_promoted_only_by_force(acks):
    shard = Shard(cluster_write_acks=acks, cluster_replica_validity_factor="0")
    shard.write()
    replicate(shard, UNKNOWN)
    assert b"could not apply" in shard.replica.call("CLUSTER", "FAILOVER")
    shard.primary.crash()
    shard.run(4 * TIMEOUT_MS)
    assert shard.replica.node.core.me.is_replica
    assert shard.replica.call("CLUSTER", "FAILOVER", "FORCE") == b"OK"
    shard.until(lambda: shard.replica.node.core.me.owned, 2000)
    shard.primary.start()
    shard.assert_nothing_lost()


def test_a_diverged_replica_neither_replaces_a_restarted_primary_nor_is_emptied_by_it():
    shard = Shard()
    shard.write()
    replicate(shard, UNKNOWN)
    shard.restart(shard.primary)
    shard.run(4 * TIMEOUT_MS)
    assert is_down(shard.primary.call("LLEN", KEY))
    assert shard.held_by(shard.replica) == shard.written


@pytest.mark.parametrize("settings", [{}, AOF], ids=["rdb", "aof"])
def test_an_unknown_command_causes_no_full_sync_until_the_replica_restarts(settings):
    shard = Shard(repl_timeout="5", repl_ping_replica_period="1", **settings)
    shard.write()
    replicate(shard, UNKNOWN)
    shard.write()
    shard.run(20_000)
    assert shard.primary.node.server.primary_side.full_syncs == 1
    assert info(shard.replica)["slave_apply_status"] == "err"
    shard.replica.call("SAVE")
    shard.restart(shard.replica)
    shard.assert_nothing_lost()
    assert (shard.primary.node.server.primary_side.full_syncs, replicas_reached(shard)) == (2, 1)


def test_other_errors_are_repaired_by_full_syncs_at_growing_intervals():
    shard = Shard()
    shard.write()
    for delay_ms in (5000, 10_000):
        replicate(shard, WRONG_TYPE)
        shard.run(delay_ms - 500)
        assert info(shard.replica)["slave_apply_status"] == "err"
        shard.run(2000)
        assert (info(shard.replica)["slave_apply_status"], replicas_reached(shard)) == ("ok", 1)


def test_an_acl_change_keeps_the_link_to_the_primary():
    shard = Shard()
    assert shard.replica.call("ACL", "SETUSER", "reader") == b"OK"
    shard.write()
    assert shard.primary.node.server.primary_side.partial_syncs == 0
