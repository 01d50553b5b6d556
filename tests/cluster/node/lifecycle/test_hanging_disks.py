"""Tests clusters with the default settings while an fsync has not returned, on simulated nodes."""

import pytest
from greenlet import getcurrent

from starling.cluster.durability import aof_queue
from starling.tools.sim.nodes.files import SimAppendFile
from tests.cluster.node.endpoints import Connection
from tests.cluster.node.lifecycle.durable import OTHER, assert_recovers, await_writable, is_in_sync, running
from tests.cluster.node.lifecycle.sickness import health
from tests.cluster.node.replication.shard import KEY, TIMEOUT_MS
from tests.cluster.node.simulated import (
    config_set,
    formed_cluster,
    hold_batches,
    hold_children,
    is_error,
    power_off,
    set_fault,
    start_all,
)
from tests.cluster.node.standalone.clients import Client, unsharded
from tests.cluster.node.standalone.routing.cluster import Routed

pytestmark = pytest.mark.slow
HANGS = ["hanging-fsync", "hanging"]


def hang(cluster, fault="hanging-fsync"):
    """Returns a client whose write waits for the primary's disk."""
    cluster.primary.disk.fault = fault
    writer = Connection(cluster, cluster.primary).send("RPUSH", KEY, "3")
    cluster.run(50)
    assert not writer.replies
    return writer


def until_with_all_alive(cluster, condition, timeout_ms):
    def check():
        assert not any(peer.failing for host in cluster.hosts for peer in host.core.peers.values())
        return condition()

    cluster.until(check, timeout_ms)


def run_with_all_alive(cluster, duration_ms):
    end_ms = cluster.simulation.now_ms + duration_ms
    until_with_all_alive(cluster, lambda: cluster.simulation.now_ms >= end_ms, 2 * duration_ms)


@pytest.mark.parametrize("fault", HANGS)
@pytest.mark.parametrize("replicas", [1, 2])
def test_a_primary_hands_over(fault, replicas):
    cluster = running(replicas=replicas)
    writer = hang(cluster, fault)
    assert cluster.primary.call("GET", OTHER) == b"1"
    reader = Connection(cluster, cluster.primary).send("LLEN", KEY)
    until_with_all_alive(cluster, lambda: cluster.owner() is not cluster.primary, TIMEOUT_MS + 700)
    cluster.written.append(b"3")
    await_writable(cluster, 500)
    assert is_error(writer.reply(), b"UNCERTAIN")
    assert is_error(reader.reply(), b"NOREPLICAS")
    run_with_all_alive(cluster, 2 * TIMEOUT_MS)
    assert health(cluster.primary) == "disk-stalled"
    assert not is_in_sync(cluster, cluster.primary)
    assert_recovers(cluster)


@pytest.mark.parametrize("settings", [{}, {"cluster_write_acks": "1"}, {"cluster_write_acks": "0"}])
def test_a_shard_serves_safe_reads_while_all_disks_hang(settings):
    cluster = running(**settings)
    set_fault(cluster.hosts, "hanging-fsync")
    writer = hang(cluster)
    for _ in range(3):
        run_with_all_alive(cluster, TIMEOUT_MS)
        assert cluster.primary.call("GET", OTHER) == b"1"
    assert not writer.replies
    set_fault(cluster.hosts, None)
    reply = writer.reply()
    assert reply == 4 or is_error(reply, b"UNCERTAIN")
    cluster.written.append(b"3")
    await_writable(cluster, 5000)
    cluster.assert_nothing_lost()


def test_a_primary_without_write_acks_feeds_its_replica_early_only_to_hand_over():
    cluster = running(cluster_write_acks="0")
    writer = hang(cluster)
    assert cluster.held_by(cluster.replica) == cluster.written
    cluster.until(lambda: cluster.owner() is cluster.replica, TIMEOUT_MS + 1500)
    cluster.written.append(b"3")
    cluster.write()
    cluster.primary.disk.fault = None
    assert writer.reply() == 4
    cluster.assert_nothing_lost()


def test_a_disk_that_hangs_during_a_rewrite_does_not_silence_the_bus():
    cluster = running()
    hold_children(cluster.primary)
    assert not is_error(cluster.primary.call("BGREWRITEAOF"), b"ERR")
    hang(cluster, "hanging")
    assert cluster.primary.call("GET", OTHER) == b"1"
    run_with_all_alive(cluster, 2 * TIMEOUT_MS)


def test_the_event_loop_leaves_the_ack_log_to_the_thread(monkeypatch):
    cluster, loop, writers = running(), getcurrent(), []
    write = SimAppendFile.write

    def noting(file, data):
        if bytes(data).strip().isdigit():
            writers.append(getcurrent())
        write(file, data)

    monkeypatch.setattr(SimAppendFile, "write", noting)
    for _ in range(20):
        assert cluster.primary.call("SET", OTHER, "2") == b"OK"
    assert len(writers) == 40
    assert loop not in writers


def test_a_slow_disk_causes_no_error():
    cluster = running(cluster_write_acks="1", cluster_write_acks_timeout_ms="500")
    writer = hang(cluster)
    cluster.run(2000)
    cluster.primary.disk.fault = None
    assert writer.reply() == 4
    assert cluster.owner() is cluster.primary


@pytest.mark.parametrize("fault", HANGS)
def test_a_replica_leaves_the_in_sync_set_and_keeps_a_bounded_buffer(fault, monkeypatch):
    monkeypatch.setattr(aof_queue, "WAITING_BYTES_MAX", 20_000)
    cluster = running()
    cluster.replica.disk.fault = fault
    cluster.write()
    assert not is_in_sync(cluster, cluster.replica)
    assert cluster.held_by(cluster.replica) == cluster.written
    for _ in range(40):
        assert cluster.primary.call("SET", OTHER, "v" * 5000) == b"OK"
        run_with_all_alive(cluster, 150)
    assert len(cluster.replica.node.server.aof_buffer.pending) < 40_000
    assert not is_in_sync(cluster, cluster.replica)
    assert_recovers(cluster)


def test_standalone_port_answers_reads_of_other_keys():
    cluster = unsharded(real_defaults=True)
    assert cluster.primary.call("SET", OTHER, "1") == b"OK"
    hang(cluster)
    for host in (cluster.primary, cluster.replica):
        reader = Client(cluster, host).send("LLEN", KEY)
        assert Client(cluster, host).call("GET", OTHER) == b"1"
        cluster.run(100)
        assert not reader.replies
    cluster.primary.disk.fault = None
    assert reader.reply() == 1


@pytest.mark.parametrize("entry", [0, 1])
def test_standalone_port_of_a_sharded_cluster_answers_reads_of_other_keys(entry):
    cluster = Routed(real_defaults=True, cluster_write_acks="auto")
    owner, entry = cluster.shards[0], cluster.shards[entry]
    old, new = cluster.key_on(owner, "old"), cluster.key_on(owner, "new")
    assert cluster.plain(entry).call("SET", old, "1") == b"OK"
    owner.disk.fault = "hanging-fsync"
    writer = cluster.plain(entry).send("SET", new, "2")
    cluster.run(50)
    reader, other = cluster.plain(entry).send("GET", new), cluster.plain(entry).send("GET", old)
    cluster.run(100)
    assert (writer.replies, reader.replies, other.replies) == ([], [], [b"1"])
    owner.disk.fault = None
    assert (writer.reply(), reader.reply()) == (b"OK", b"2")


def test_the_fsyncs_of_a_primary_and_its_replica_overlap():
    cluster = running()
    set_fault([cluster.primary, cluster.replica], "slow", 200)
    began_ms = cluster.simulation.now_ms
    assert cluster.primary.call("RPUSH", KEY, "3") == 4
    assert 200 <= cluster.simulation.now_ms - began_ms < 300


@pytest.mark.parametrize("acks", ["auto", "0"])
def test_each_step_of_an_import_waits_for_the_disk_of_a_primary_without_replicas(acks):
    cluster = formed_cluster(1, primaries=1, real_defaults=True, cluster_write_acks=acks)
    (host,) = cluster.hosts
    importer = Connection(cluster, host)
    for step in ("START", "COMPLETE", "END"):
        end_delay = hold_batches(host)
        importer.send("CLUSTER", "IMPORT", step)
        cluster.run(200)
        assert not importer.replies
        end_delay()
        assert importer.reply() == b"OK"


def lose_unsynced(host):
    """Cuts the power, which takes all that is not fsynced."""
    host.crash()
    host.disk.fault = None
    for name, durable in host.disk.unsynced.items():
        if name.endswith(".incr.aof"):
            host.disk.contents[name] = durable


@pytest.mark.parametrize("shards", [1, 3])
@pytest.mark.parametrize("no_failover", ["no", "yes"])
@pytest.mark.parametrize("replica_restarts", [False, True])
def test_a_power_cut_with_the_replica_ahead_of_the_disk(shards, no_failover, replica_restarts):
    cluster = running(shards, cluster_replica_no_failover=no_failover)
    hang(cluster)
    assert cluster.held_by(cluster.replica) == [*cluster.written, b"3"]
    lose_unsynced(cluster.primary)
    if replica_restarts:
        power_off([cluster.replica], cluster.simulation.random)
        cluster.replica.start()
    cluster.primary.start()
    cluster.settle(10_000)
    if cluster.owner() is cluster.replica:
        assert no_failover == "no"
        cluster.written.append(b"3")
    cluster.write()
    assert_recovers(cluster)


@pytest.mark.parametrize("acks", ["auto", "1"])
def test_a_write_that_a_successor_has_shown_survives_the_return_of_its_predecessor(acks):
    cluster = running(cluster_write_acks=acks)
    hang(cluster)
    lose_unsynced(cluster.primary)
    cluster.written.append(b"3")
    cluster.until(lambda: cluster.replica.core.me.owned and cluster.replica.core.agreed_in_sync, 15_000)
    assert cluster.held_by(cluster.replica) == cluster.written
    power_off([cluster.replica], cluster.simulation.random)
    cluster.primary.start()
    cluster.run(4 * TIMEOUT_MS)
    assert not cluster.primary.core.me.owned
    cluster.replica.start()
    cluster.assert_nothing_lost()


def test_a_successor_shows_nothing_before_it_has_stored_what_it_inherited():
    cluster = running(cluster_write_acks_timeout_ms="20000")
    end_delay = hold_batches(cluster.replica)
    hang(cluster)
    lose_unsynced(cluster.primary)
    cluster.until(lambda: cluster.replica.core.me.owned, 15_000)
    reader = Connection(cluster, cluster.replica).send("LLEN", KEY)
    cluster.run(2 * TIMEOUT_MS)
    assert not (reader.replies or cluster.replica.core.agreed_in_sync)
    end_delay()
    assert reader.reply() == 4
    cluster.written.append(b"3")
    cluster.primary.start()
    assert_recovers(cluster)


@pytest.mark.parametrize("aid", [("appendfsync", "everysec"), ("appendonly", "no")])
@pytest.mark.parametrize("fault", HANGS)
def test_config_set_restores_service_while_all_disks_hang(fault, aid):
    cluster = running()
    set_fault(cluster.hosts, fault)
    hang(cluster, fault)
    cluster.written.append(b"3")
    config_set(cluster.hosts, "cluster-write-acks", "0", *aid)
    cluster.run(1000)
    cluster.write()


@pytest.mark.parametrize("command", ["SHUTDOWN", "SHUTDOWN NOSAVE"])
def test_shutdown_stores_and_answers_the_waiting_write(command):
    cluster = running()
    writer = hang(cluster, "slow")
    cluster.send(cluster.primary.host, *command.split())
    assert writer.reply() == 4
    cluster.written.append(b"3")
    cluster.until(lambda: not cluster.primary.world.alive, 10_000)
    cluster.primary.disk.fault = None
    power_off(cluster.hosts, cluster.simulation.random)
    start_all(cluster.hosts)
    cluster.assert_nothing_lost()
