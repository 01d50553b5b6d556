"""Nodes that restart from their AOF continue with a partial resync, unless their files are in doubt."""

import pytest

from starling.protocol.resp.primitives import encode_command
from starling.tools.cli import main
from starling.tools.sim.nodes.cluster import PORT
from tests.cluster.node.replication.aof_files import SETTINGS, Nodes, append_unsynced, edit, increments
from tests.cluster.node.replication.shard import KEY, data_files, put_files
from tests.cluster.node.simulated import config_set, logged, standalone, start_all

pytestmark = pytest.mark.slow


@pytest.mark.parametrize("how", ["stop", "kill", "power cut"])
@pytest.mark.parametrize("who", ["replica", "replicas", "primary", "hosts"])
def test_a_restart_needs_no_full_sync(how, who):
    nodes = Nodes(repl_ping_replica_period="1")
    nodes.primary.call("SET", "short-lived", "1", "PX", "2500")
    nodes.write_much()
    nodes.run(2200)
    hosts = getattr(nodes, who) if who.endswith("s") else [getattr(nodes, who)]
    nodes.stop(how, *hosts)
    nodes.run(500)
    start_all(hosts)
    nodes.settle(5000)
    nodes.check()


@pytest.mark.parametrize("preamble", ["yes", "no"])
def test_a_gap_is_served_across_rewrites_a_failover_and_restarts(preamble):
    nodes = Nodes(aof_use_rdb_preamble=preamble, aof_timestamp_enabled="yes")
    absent, other = nodes.replicas
    absent.crash()
    for _ in range(2):
        nodes.write_much()
        nodes.rewrite()
    other.call("CLUSTER", "FAILOVER")
    nodes.until(lambda: nodes.owner() is other, 10_000)
    nodes.settle()
    nodes.write_much()
    nodes.run(100)
    nodes.restart(*nodes.alive())
    nodes.settle()
    assert len(increments(other)) == 3
    absent.start()
    nodes.check()
    assert logged(nodes.owner(), "from the AOF")
    assert [len(increments(host)) for host in nodes.hosts] == [1, 1, 1]
    assert not any(b"secret" in data for host in nodes.hosts for data in data_files(host).values())


@pytest.mark.parametrize(("request_", "full_syncs"), [("PUBLISH c m", 0), ("INCR lost", 1)])
def test_only_writes_that_the_successor_lacks_need_a_full_sync(request_, full_syncs):
    nodes = Nodes()
    nodes.isolate(nodes.primary)
    nodes.send(nodes.primary.host, *request_.split())
    nodes.run(10)
    nodes.primary.node.persistence.aof.flush_and_sync()
    nodes.primary.crash()
    nodes.await_successor()
    nodes.network.heal()
    nodes.write_much()
    nodes.primary.start()
    nodes.check(full_syncs)
    nodes.restart(nodes.primary)
    nodes.check(full_syncs)


@pytest.mark.parametrize(
    "rest", [b"*2\r\n$4\r\nIN", b"#REPL:9", bytes(600)], ids=["command", "line", "zeros"]
)
def test_a_torn_batch_is_dropped_as_a_whole(rest):
    nodes = Nodes()
    append_unsynced(nodes.replica, encode_command([b"INCR", b"torn"]) + rest)
    nodes.restart(nodes.replica)
    nodes.check()


@pytest.mark.parametrize("change", ["value", "appended", "appended by Redis", "base", "release 1.0"])
def test_changed_files_load_but_need_a_full_sync(change):
    nodes = Nodes(aof_use_rdb_preamble="no")
    replica = nodes.replica
    nodes.rewrite()
    nodes.primary.call("SET", "k", "right")
    nodes.run(100)
    added = encode_command([b"SET", b"added", b"1"])
    if change == "appended":
        append_unsynced(replica, added)
    elif change == "appended by Redis":
        append_unsynced(replica, encode_command([b"SELECT", b"0"]) + added + b"*2")
    replica.crash()
    if change == "value":
        edit(replica, b"right", b"wrong")
    elif change == "base":
        edit(replica, b"RPUSH", b"LPUSH", next(name for name in replica.disk.contents if ".base." in name))
    elif change == "release 1.0":
        edit(replica, b"#SUM:", b"#")
    replica.start()
    assert replica.node.server.stored_count() == 2 + change.startswith("appended")
    assert logged(replica, "Wrong AOF checksum") == (change in ("value", "base"))
    nodes.check(full_syncs=1)


def test_pings_that_a_rewrite_has_deleted_are_skipped():
    nodes = Nodes(repl_ping_replica_period="1")
    nodes.primary.call("BGREWRITEAOF")
    nodes.run(5000)
    assert len(increments(nodes.primary)) == 1
    for _ in range(2):
        nodes.restart(*nodes.hosts)
        nodes.check()


def test_a_removed_flushall_brings_the_data_back_to_all_nodes():
    nodes = Nodes()
    nodes.primary.call("FLUSHALL")
    nodes.run(100)
    nodes.stop("kill", *nodes.hosts)
    edit(nodes.primary, encode_command([b"FLUSHALL"]), b"")
    start_all(nodes.hosts)
    nodes.until(lambda: logged(nodes.primary, "edited to undo a FLUSHALL"), 10_000)
    assert nodes.primary.call("CLUSTER", "FAILOVER", "TAKEOVER") == b"OK"
    nodes.check(full_syncs=2)
    nodes.restart(*nodes.hosts)
    nodes.check(full_syncs=2)
    nodes.assert_nothing_lost()


def test_damage_in_the_primarys_file_is_not_sent():
    nodes = Nodes()
    nodes.replica.crash()
    nodes.write_much()
    nodes.rewrite()
    edit(nodes.primary, b"text", b"next", increments(nodes.primary)[0])
    nodes.replica.start()
    nodes.check(full_syncs=1)
    assert logged(nodes.primary, "wrong checksum")


@pytest.mark.parametrize("setting", [("repl-backlog-aof-size", "0"), ("repl-backlog-ttl", "1")])
def test_old_files_stay_only_within_the_limits(setting):
    nodes = Nodes()
    nodes.replica.crash()
    nodes.write_much()
    nodes.rewrite()
    assert len(increments(nodes.primary)) == 2
    config_set([nodes.primary], *setting)
    nodes.until(lambda: len(increments(nodes.primary)) == 1, 3000)
    nodes.replica.start()
    nodes.check(full_syncs=1)


@pytest.mark.parametrize(
    "request_",
    [("DEBUG", "POPULATE", "1"), ("EVAL", "redis.set_repl(redis.REPL_REPLICA) redis.call('INCR', 'n')", "0")],
)
def test_a_change_that_bypasses_the_aof_needs_a_full_sync(request_):
    nodes = Nodes()
    nodes.primary.call(*request_)
    nodes.write()
    nodes.restart(nodes.primary)
    nodes.check(full_syncs=2)


def test_a_standalone_primary_that_has_lost_its_tail_does_not_reuse_the_offsets():
    cluster, (primary, ahead, behind) = standalone(3, repl_diskless_sync_delay="0", **SETTINGS)
    for host in (ahead, behind):
        host.call("REPLICAOF", primary.host, str(PORT))
    cluster.run(2000)
    behind.crash()
    primary.call("RPUSH", KEY, "kept")
    files = data_files(primary)
    primary.call("RPUSH", KEY, "lost")
    cluster.run(100)
    ahead.crash()
    primary.crash()
    put_files(primary, files)
    primary.start()
    primary.call("RPUSH", KEY, "new" * 50)
    for host in (ahead, behind):
        host.start()
        host.call("REPLICAOF", primary.host, str(PORT))
    cluster.run(2000)
    assert [logged(host, "Full resync from") for host in (ahead, behind)] == [1, 0]
    assert len({host.call("DEBUG", "DIGEST") for host in cluster.hosts}) == 1


def test_check_aof_reports_a_wrong_checksum(tmp_path, capsys):
    primary, path = Nodes().primary, tmp_path / "appendonly.aof"
    for name in (b"RPUSH", b"LPUSH"):
        path.write_bytes(primary.disk.contents[increments(primary)[-1]].replace(b"RPUSH", name, 1))
        assert main(["check-aof", str(path)]) == (name == b"LPUSH")
        assert ("wrong checksum" in capsys.readouterr().out) == (name == b"LPUSH")


def test_each_incremental_file_begins_with_a_timestamp():
    nodes = Nodes(aof_timestamp_enabled="yes")
    for requests in (["PING"], ["BGREWRITEAOF"], ["BGREWRITEAOF", "INCR n"]):
        for host in nodes.hosts:
            client = nodes.client(host.host)
            for request in requests:
                client.send(*request.split())
        nodes.run(1500)
        nodes.write()
        for host in nodes.hosts:
            assert host.disk.contents[increments(host)[-1]].startswith(b"#TS:")
    nodes.restart(*nodes.hosts)
    nodes.check()
