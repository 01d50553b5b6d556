"""Elections, reads, INFO and restarts agree on copies that are behind or damaged."""

import pytest

from starling.cluster.node.clients.ports import StartError
from starling.protocol.aof_manifest import parse_manifest
from starling.tools.sim.nodes.aof_damage import damage_aof, repair_aof
from starling.tools.sim.nodes.cluster import PORT
from starling.tools.sim.nodes.network import SimLink
from tests.cluster.node.replication.aof_files import edit, increments
from tests.cluster.node.replication.shard import AOF, KEY, Shard, data_files
from tests.cluster.node.replication.unsharded import Unsharded
from tests.cluster.node.simulated import (
    break_link,
    crash_all,
    info_fields,
    is_error,
    logged,
    standalone,
    start_all,
)
from tests.cluster.node.single import SingleNode

pytestmark = pytest.mark.slow
SMALL_BACKLOG = {"appendonly": "yes", "repl_backlog_size": "16kb"}


def throttle(monkeypatch, primary, replica):
    """Limits the replication stream to about 20 kB/s."""
    transmit = SimLink._transmit

    def slowly(link, data):
        if not data or (link.local_address, link.peer_address[0]) != ((primary.host, PORT), replica.host):
            transmit(link, data)
            return
        for at in range(0, len(data), 2000):
            part = data[at : at + 2000]
            transmit(link, part)
            if len(link._leaving) > 1:
                link._leaving[-1] = link._leaving[-2][0] + 50 * len(part), part

    monkeypatch.setattr(SimLink, "_transmit", slowly)


def write_300_kb(primary):
    for number in range(100):
        assert primary.call("SET", f"{KEY}{number}", b"x" * 3000) == b"OK"


def cluster_info(host):
    return info_fields(host.call("CLUSTER", "INFO"))


@pytest.mark.parametrize("gap_is_in", ["AOF", "backlog", "socket"])
def test_a_replica_that_is_catching_up_after_a_long_stall_is_not_elected(monkeypatch, gap_is_in):
    shard = Shard(
        appendonly="yes",
        repl_backlog_size="16kb" if gap_is_in == "AOF" else "1mb",
        cluster_node_timeout="1000",
        cluster_replica_validity_factor="6",
        repl_ping_replica_period="1",
    )
    primary, replica = shard.primary, shard.replica
    shard.write()
    replica.world.pause()
    if gap_is_in != "socket":
        primary.call("CLIENT", "KILL", "TYPE", "replica")
    shard.run(9000)
    throttle(monkeypatch, primary, replica)
    write_300_kb(primary)
    replica.world.resume()
    shard.until(lambda: replica.node.server.stored_count() > 20, 10_000)
    assert info_fields(replica.call("INFO", "replication"))["master_link_status"] == "down"
    primary.crash()
    replica.call("CLIENT", "KILL", "TYPE", "master")
    shard.run(4000)
    assert cluster_info(replica).get("cluster_failover_blocked") == "data-too-old"
    monkeypatch.undo()
    primary.start()
    shard.settle()
    assert primary.call("DBSIZE") == replica.call("DBSIZE") == 101


@pytest.mark.parametrize("kind", ["cluster", "standalone"])
def test_catching_up_after_a_restart_counts_as_syncing(monkeypatch, kind):
    settings = SMALL_BACKLOG | {"replica_serve_stale_data": "no", "repl_diskless_sync_delay": "0"}
    cluster = Shard(1, **settings) if kind == "cluster" else standalone(2, **settings)[0]
    primary, replica = cluster.hosts

    def connect():
        if kind == "standalone":
            replica.call("REPLICAOF", primary.host, str(PORT))
        cluster.until(
            lambda: replica.node.server.replica_side.link_up and replica.node.persistence.aof.matches_memory,
            5000,
        )

    def report():
        fields, client = info_fields(replica.call("INFO", "replication")), cluster.client(replica.host)
        client.call("READONLY")
        reads = client.call("GET", KEY), client.call("EVAL_RO", "return redis.call('GET', KEYS[1])", "1", KEY)
        values = {None if is_error(each, b"") else each for each in reads}
        return fields["master_link_status"], fields["master_sync_in_progress"], client.call("ROLE")[3], values

    connect()
    primary.call("SET", KEY, "old")
    cluster.run(1500)
    replica.crash()
    write_300_kb(primary)
    primary.call("SET", KEY, "new")
    throttle(monkeypatch, primary, replica)
    replica.start()
    connect()
    assert report() == ("down", "1", b"sync", {None})
    cluster.until(lambda: replica.node.replication.offset == primary.node.replication.offset, 30_000)
    assert report() == ("up", "0", b"connected", {b"new"})
    assert primary.node.server.primary_side.full_syncs == 1


def killed_shard(kind, acks):
    settings = AOF | {"cluster_write_acks": acks, "cluster_node_timeout": "1000"}
    shard = Shard(3, 2, **settings) if kind == "sharded" else Unsharded(**settings)
    shard.write()
    shard.run(1200)
    crash_all([shard.primary, *shard.replicas])
    return shard


@pytest.mark.ci_cases(4)
@pytest.mark.parametrize(("kind", "acks"), [("unsharded", "1"), ("sharded", "0"), ("sharded", "1")])
@pytest.mark.parametrize("index", range(3))
@pytest.mark.parametrize("then", ["", "restart", "torn write"])
def test_a_damaged_aof_never_replaces_an_intact_copy(kind, acks, index, then):
    shard = killed_shard(kind, acks)
    damaged = [*shard.replicas, shard.primary][index]
    assert damage_aof(damaged, "flip-bit")
    if then == "torn write":
        last = max(name for name in damaged.disk.contents if name.endswith(".incr.aof"))
        damaged.disk.contents[last] += b"*2\r\n$6\r\nSELECT\r\n$1\r\n0\r\n*3"
    damaged.start()
    assert logged(damaged, "Wrong AOF checksum")
    shard.run(500)
    if then == "restart":
        shard.restart(damaged)
    start_all(each for each in shard.replicas if not each.world.alive)
    shard.until(lambda: any(each.core.serving[0] for each in shard.alive()), 15_000)
    assert shard.owner() is not damaged
    start_all(each for each in shard.hosts if not each.world.alive)
    shard.assert_nothing_lost()
    shard.until(lambda: damaged.node.persistence.aof.matches_memory, 5000)
    shard.run(200)
    kept = parse_manifest(damaged.disk.contents["appendonlydir/appendonly.aof.manifest.kept-1"])
    assert all(f"appendonlydir/{each.name}" in damaged.disk.contents for each in kept.files)
    shard.restart(damaged)
    assert damaged.core.local_copy.data.state.is_complete


def test_a_replica_whose_damage_was_undone_syncs_again():
    shard = killed_shard("unsharded", "1")
    intact = data_files(shard.replica)
    assert damage_aof(shard.replica, "flip-bit")
    shard.replica.start()
    shard.restart(shard.replica, files=intact)
    start_all([shard.primary, shard.replicas[1]])
    shard.assert_nothing_lost()


@pytest.mark.parametrize(("replica_is", "writes"), [("down", 3), ("cut off", 3), ("down", 0)])
def test_a_damaged_primary_waits_for_the_operator_if_the_intact_copy_is_much_older(replica_is, writes):
    shard = Shard(1, **AOF, cluster_node_timeout="1000", repl_ping_replica_period="1")
    primary, replica = shard.hosts
    shard.write()
    shard.run(1200)
    replica.crash() if replica_is == "down" else break_link(replica)
    shard.run(3000)
    shard.write(writes)
    shard.send(primary.host, "SHUTDOWN")
    shard.until(lambda: not primary.world.alive, 15_000)
    assert damage_aof(primary, "flip-bit")
    replica.start() if replica_is == "down" else replica.call("CONFIG", "SET", "masterauth", "")
    primary.start()
    if not writes:
        shard.assert_nothing_lost()
        return
    shard.until(lambda: logged(primary, "has an intact copy but may lack many writes"), 5000)
    assert primary.call("CLUSTER", "FAILOVER", "TAKEOVER") == b"OK"
    shard.settle()
    assert len(shard.held_by(replica)) == 6


def test_an_edited_replica_serves_only_after_a_takeover():
    shard = killed_shard("sharded", "0")
    assert damage_aof(shard.replica, "delete-command")
    shard.written.pop()
    shard.replica.start()
    shard.run(5000)
    assert cluster_info(shard.replica).get("cluster_failover_blocked") == "damaged-data"
    assert shard.replica.call("CLUSTER", "FAILOVER", "TAKEOVER") == b"OK"
    start_all([shard.primary, shard.replicas[1]])
    shard.assert_nothing_lost()


def test_a_takeover_keeps_a_cut_although_the_primary_has_stopped_waiting():
    shard = killed_shard("sharded", "0")
    assert damage_aof(shard.primary, "cut-end")
    shard.written.pop()
    shard.primary.start()
    shard.settle()
    assert shard.primary.call("CLUSTER", "FAILOVER", "TAKEOVER") == b"OK"
    start_all(shard.replicas)
    shard.assert_nothing_lost()


@pytest.mark.parametrize("others", ["damaged", "down"])
def test_a_primary_without_an_intact_copy_stops_until_the_repair_keeps_its_edit(others):
    shard = killed_shard("unsharded", "1") if others == "damaged" else killed_shard("sharded", "0")
    started = shard.hosts if others == "damaged" else [shard.primary]
    assert all(damage_aof(each, "delete-command") for each in started)
    shard.written.pop()
    for _ in range(2):
        start_all(each for each in started if not each.world.alive)
        shard.until(lambda: not shard.primary.world.alive, 15_000)
        assert "starling check-aof --fix" in "".join(shard.primary.world.lines[-3:])
    repair_aof(shard.primary)
    start_all(each for each in shard.hosts if not each.world.alive)
    shard.assert_nothing_lost()


@pytest.mark.parametrize("index", [0, 1])
def test_a_wrong_length_costs_nothing_beside_an_intact_copy(index):
    shard = killed_shard("unsharded", "1")
    damaged = [shard.primary, shard.replica][index]
    edit(damaged, b"$5\r\nRPUSH", b"$5000\r\nRPUSH")
    name = increments(damaged)[-1]
    before = damaged.disk.contents[name]
    start_all(shard.hosts)
    shard.assert_nothing_lost()
    assert shard.owner() is not damaged and damaged.disk.contents[name] == before


def test_a_cluster_primary_without_replicas_stops_until_the_repair():
    single = SingleNode(cluster_enabled="yes", appendonly="yes")
    single.connect().send(b"CLUSTER ADDSLOTSRANGE 0 16383\r\n", wait_ms=3000)
    single.connect().send(b"SET k right\r\n")
    single.world.kill()
    edit(single, b"right", b"wrong")
    with pytest.raises(StartError, match=r"Wrong AOF checksum.*starling check-aof --fix"):
        single.start()
    repair_aof(single)
    single.restart()
    single.simulation.run_for(3000)
    assert single.connect().send(b"GET k\r\n") == b"$5\r\nwrong\r\n"


@pytest.mark.parametrize("then", ["sync", "promotion"])
def test_a_damaged_standalone_replica_serves_only_its_primary_s_data(then):
    cluster = standalone(2, appendonly="yes", repl_diskless_sync_delay="0")[0]
    primary, replica = cluster.hosts
    replica.call("REPLICAOF", primary.host, str(PORT))
    cluster.run(3000)
    primary.call("SET", "k", "right")
    cluster.run(1500)
    replica.crash()
    edit(replica, b"right", b"wrong")
    primary.world.pause()
    options = cluster.options(**replica.settings)
    options.replicaof = primary.host, PORT
    cluster.options = lambda **_: options
    replica.start()
    assert b"MASTERDOWN" in repr(replica.call("GET", "k")).encode()
    if then == "promotion":
        cluster.client(replica.host).send("REPLICAOF", "NO", "ONE")
        cluster.until(lambda: not replica.world.alive, 1000)
        return
    primary.world.resume()
    cluster.until(lambda: replica.call("GET", "k") == b"right", 10_000)
    cluster.until(lambda: "appendonlydir/appendonly.aof.manifest.kept-1" in replica.disk.contents, 5000)


@pytest.mark.parametrize("kind", ["cluster", "standalone"])
def test_naming_the_same_primary_again_does_not_interrupt_catching_up(monkeypatch, kind):
    cluster = Shard(1) if kind == "cluster" else standalone(2, repl_diskless_sync_delay="0")[0]
    primary, replica = cluster.hosts
    if kind == "standalone":
        replica.call("REPLICAOF", primary.host, str(PORT))
    cluster.until(lambda: replica.node.server.replica_side.link_up, 10_000)
    replica.world.pause()
    primary.call("CLIENT", "KILL", "TYPE", "replica")
    throttle(monkeypatch, primary, replica)
    write_300_kb(primary)
    replica.world.resume()
    cluster.until(lambda: replica.node.server.replica_side.is_catching_up, 10_000)
    links = [*primary.node.server.primary_side.replicas]
    if kind == "cluster":
        assert replica.call("CLUSTER", "REPLICATE", primary.node.core.me.node_id) == b"OK"
    else:
        assert replica.call("REPLICAOF", primary.host, str(PORT)).startswith(b"OK Already")
    cluster.until(lambda: not replica.node.replication.is_stale, 30_000)
    assert [*map(id, primary.node.server.primary_side.replicas)] == [*map(id, links)]
