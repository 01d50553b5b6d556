"""Tests the defaults of appendonly and appendfsync, with which a node keeps its writes."""

import random

import pytest

from starling.cluster.node.clients.ports import StartError
from starling.cluster.node.config import file as config_file
from starling.cluster.spec.options import ServerOptions
from tests.cluster.node.shared.cluster import Sharing
from tests.cluster.node.simulated import Cluster, synced_pair
from tests.cluster.node.single import SingleNode
from tests.support.server_process import REDIS_7_0, STARLING

OK = b"+OK\r\n"


def parsed(text):
    options = ServerOptions()
    config_file.load(options, text, str, lambda _: None)
    return options


def cut_power(single, seed):
    single.world.kill()
    single.disk.cut_power(random.Random(seed))
    single.start()


@pytest.mark.parametrize(
    ("text", "is_on"),
    [
        ("", True),
        ("save 60 1", True),
        ('save ""', False),
        ('save ""\nsave 60 1', True),
        ('save ""\nappendonly yes', True),
        ('appendonly yes\nsave ""', True),
        ("appendonly no\nsave 60 1", False),
    ],
)
def test_only_a_line_turns_the_aof_off(text, is_on):
    assert parsed(text).appendonly is is_on


@pytest.mark.parametrize(
    ("text", "changes", "line"),
    [
        ("", {}, None),
        ("", {"save": ""}, "appendonly yes"),
        ("", {"appendonly": "no"}, "appendonly no"),
        ("", {"appendonly": "no", "save": ""}, "appendonly no"),
        ('save ""', {"save": "60 1"}, "appendonly no"),
        ('save ""', {"appendonly": "yes"}, "appendonly yes"),
    ],
)
def test_config_rewrite_saves_appendonly_where_a_restart_could_change_it(text, changes, line):
    options = parsed(text)
    options.change(changes)
    lines = config_file.rewritten(text, options).splitlines()
    assert [each for each in lines if each.startswith("append")] == ([line] if line else [])


@pytest.mark.parametrize("seed", range(5))
def test_an_acknowledged_write_survives_a_power_cut(seed):
    single = SingleNode(real_defaults=True)
    assert single.connect().send(b"SET k v\r\n", wait_ms=5) == OK
    cut_power(single, seed)
    assert single.connect().send(b"GET k\r\n") == b"$1\r\nv\r\n"


@pytest.mark.parametrize("seed", range(5))
def test_the_first_write_after_opening_a_lone_snapshot_survives_a_power_cut(seed):
    old, single = SingleNode(), SingleNode(real_defaults=True)
    assert old.connect().send(b"SET old 1\r\nSAVE\r\n") == OK * 2
    single.world.kill()
    single.disk.contents = dict(old.disk.contents)
    single.disk.rewrite_ms = 60_000
    single.start()
    assert single.connect().send(b"SET new 1\r\n", wait_ms=5) == OK
    cut_power(single, seed)
    assert single.connect().send(b"EXISTS old new\r\n") == b":2\r\n"


def test_a_cache_writes_no_files_and_starts_on_a_read_only_disk():
    single = SingleNode(real_defaults=True, save="")
    assert single.connect().send(b"SET k v\r\nCONFIG GET appendonly\r\n").endswith(b"\r\nno\r\n")
    assert not single.disk.contents
    single.disk.fault = "read-only"
    single.restart()
    assert single.connect().send(b"SET k v\r\n") == OK


def test_without_save_points_an_existing_aof_is_loaded_and_stays_on():
    single = SingleNode(real_defaults=True)
    for count in range(1, 4):
        assert single.connect().send(b"INCR k\r\n") == b":%d\r\n" % count
        single.restart(save="")
    single.restart(appendonly="no")
    assert single.connect().send(b"CONFIG GET appendonly\r\n").endswith(b"\r\nno\r\n")


def test_without_save_points_an_aof_from_before_redis_7_is_loaded():
    single = SingleNode(real_defaults=True, save="")
    single.disk.contents["appendonly.aof"] = b"*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$1\r\nv\r\n"
    single.restart()
    assert single.connect().send(b"GET k\r\n") == b"$1\r\nv\r\n"


@pytest.mark.parametrize("has_snapshot", [False, True])
@pytest.mark.parametrize("fault", ["read-only", "full"])
def test_a_folder_that_takes_no_aof_stops_the_start_with_the_line_that_opts_out(fault, has_snapshot):
    single = SingleNode(real_defaults=True, save="")
    if has_snapshot:
        assert single.connect().send(b"SET k v\r\nSAVE\r\n") == OK * 2
    single.disk.fault = fault
    try:
        single.restart(save="60 1")
        single.simulation.run_for(1000)
        message = "\n".join(single.world.lines)
    except StartError as error:
        message = str(error)
    assert single.node.is_stopped
    assert "set 'appendonly no'" in message
    single.restart(appendonly="no")
    assert single.connect().send(b"DBSIZE\r\n") == b":%d\r\n" % has_snapshot


@pytest.mark.slow
def test_a_self_managing_cache_does_not_load_the_aof_that_it_has_turned_off():
    cluster = Sharing(real_defaults=True, save="")
    for change in (("SET", "appendonly", "yes"), ("UNSET", "appendonly")):
        assert cluster.standalone().call("SET", "deleted", "1") == b"OK"
        assert cluster.share("CONFIG", *change) == b"OK"
        cluster.run(3000)
    assert cluster.standalone().call("DEL", "deleted") == 1
    primary = cluster.owner()
    cluster.restart(*cluster.hosts)
    assert cluster.values("appendonly") == ["no"] * 3
    assert not primary.node.server.databases[0].stored_count()


@pytest.mark.slow
def test_a_member_without_save_points_keeps_its_aof():
    cluster = Sharing(real_defaults=True)
    assert cluster.standalone().call("SET", "k", "v") == b"OK"
    cluster.restart_with(*cluster.hosts, save="")
    assert cluster.values("appendonly") == ["yes"] * 3
    cluster.restart(*cluster.hosts)
    assert all(host.node.server.databases[0].stored_count() for host in cluster.hosts)


@pytest.mark.e2e
def test_a_killed_process_keeps_its_writes_also_after_its_save_points_were_removed(launch):
    node = launch(STARLING, config="", real_defaults=True)
    for count, commands in enumerate([(), ("CONFIG REWRITE",), ()], 1):
        assert node.run("INCR k") == b":%d\r\n" % count
        node.ok("CONFIG", "SET", "save", "")
        node.run("PING", *commands)
        node.kill()
        node.start()
    assert node.run("GET k") == b"$1\r\n3\r\n"


@pytest.mark.parity
def test_a_snapshot_of_redis_opens_whole_and_later_writes_survive_a_kill(launch):
    old = launch(REDIS_7_0)
    old.run("DEBUG POPULATE 1000", "SAVE")
    node = launch(STARLING, files=old.folder, real_defaults=True)
    node.run("SET new 1")
    node.kill()
    node.start()
    assert node.run("DBSIZE") == b":1001\r\n"


def test_a_cluster_has_write_acks():
    _, primary, _ = synced_pair(real_defaults=True)
    assert primary.call("CONFIG", "GET", "cluster-write-acks")[1] == b"auto"
    assert b"write_acks:auto" in str(primary.call("INFO", "replication")).encode()


def test_writes_go_on_while_config_set_creates_the_aof_and_are_durable_afterwards():
    cluster, primary, _ = synced_pair(real_defaults=True, save="")
    cluster.run(2000)
    for host in cluster.hosts:
        host.disk.rewrite_ms = 5000
        host.call_ok("CONFIG", "SET", "appendonly", "yes")
    count = 0
    while any(not host.node.persistence.aof.queue.has_base for host in cluster.hosts):
        began_ms, count = cluster.simulation.now_ms, count + 1
        assert primary.call("INCR", "k") == count
        assert cluster.simulation.now_ms - began_ms < 100
        cluster.run(200)
    assert count > 20
    for host in cluster.hosts:
        host.crash()
        host.disk.cut_power(random.Random(1))
        host.start()
    cluster.until(lambda: primary.call("GET", "k") == b"%d" % count, 30_000)


@pytest.mark.parametrize("is_cluster", [False, True])
@pytest.mark.parametrize("how", [(), ("NOSAVE",)])
def test_a_replica_shuts_down_while_it_writes_its_aof_after_a_full_sync(how, is_cluster):
    cluster = Cluster(1, 2, real_defaults=True, cluster_enabled="yes" if is_cluster else "no")
    primary, replica = cluster.hosts
    replica.disk.rewrite_ms = 60_000
    if is_cluster:
        cluster.form(1)
    cluster.until(lambda: primary.call("SET", "k", "v") == b"OK", 10_000)
    if not is_cluster:
        replica.call_ok("REPLICAOF", primary.host, str(primary.port))
    cluster.until(lambda: replica.node.server.databases[0].stored_count(), 10_000)
    assert replica.node.persistence.aof.queue.lacks_base
    cluster.send(replica.host, "SHUTDOWN", *how)
    cluster.until(lambda: replica.node.is_stopped, 5000)
    cluster.run(1000)
    replica.crash()
    primary.crash()
    replica.start()
    cluster.run(1000)
    assert replica.node.server.databases[0].stored_count() == 1
