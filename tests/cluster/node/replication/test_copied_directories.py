"""A copy of a node's directory stays out while the node runs, and takes its place once it is gone."""

import pytest

from starling.tools.sim.nodes.cluster import PORT
from tests.cluster.node.replication.shard import AOF, KEY, Shard, is_down
from tests.cluster.node.replication.unsharded import Unsharded
from tests.cluster.node.simulated import Cluster, crash_all, info_fields, is_error, logged, start_all

pytestmark = pytest.mark.slow
KINDS = [("unsharded", "0"), ("sharded", "1"), ("unsharded", "1"), ("sharded", "0"), ("one shard", "0")]
all_kinds = pytest.mark.parametrize(("kind", "acks"), KINDS)


def start(kind, acks, **settings):
    settings = AOF | {"cluster_write_acks": acks, "cluster_node_timeout": "1000"} | settings
    if kind == "unsharded":
        shard = Unsharded(cluster_replace_after_ms="300000", **settings)
    else:
        shard = Shard(3 if kind == "sharded" else 1, **settings)
    shard.write()
    shard.run(1000)
    return shard


def start_copy(shard, original, files, where="clone"):
    if where == "other port":
        return shard.start_copy(files, original.host, port=str(PORT + 1))
    announced = {"clone": "", "own announce-ip": "10.0.0.99", "same announce-ip": original.host}[where]
    return shard.start_copy(files, "10.0.0.99", cluster_announce_ip=announced)


def stays_out(host):
    return info_fields(host.call("CLUSTER", "INFO")).get("cluster_node_id_in_use") == "1"


def fail_over_to(shard, replica):
    replica.call("CLUSTER", "FAILOVER")
    shard.until(lambda: shard.owner() is replica, 5000)
    shard.settle()


def await_all_writes(shard, host):
    shard.until(lambda: host.core.is_ok, 30_000)
    shard.settle()
    client = shard.client(host.host, host.port)
    client.call("READONLY")
    assert client.call("LRANGE", KEY, "0", "-1") == shard.written


@pytest.mark.ci_cases(5)
@all_kinds
@pytest.mark.parametrize("where", ["other port", "own announce-ip", "clone", "same announce-ip"])
@pytest.mark.parametrize(("role", "secret"), [("primary", ""), ("replica", ""), ("primary", "s" * 32)])
def test_a_copy_of_a_running_node_stays_out(kind, acks, where, role, secret):
    shard = start(kind, acks, **{"cluster_secret": secret} if secret else {})
    original = getattr(shard, role)
    copy = start_copy(shard, original, original.copy_directory(), where)
    for _ in range(10):
        shard.write(1)
        shard.run(700)
        assert is_down(copy.call("RPUSH", KEY, "lost"))
    assert stays_out(copy)
    assert f"{original.host}:{PORT} has its node id".encode() in copy.call("GET", KEY)
    assert logged(copy, "Another process has this node's id") == 1
    assert is_error(copy.call("CLUSTER", "FAILOVER", "TAKEOVER"), b"ERR This node stays out")
    assert not logged(copy, "Connecting to MASTER")
    copy.crash()
    shard.run(3000)
    assert shard.owner() is shard.primary
    shard.write()
    shard.assert_nothing_lost()


@pytest.mark.parametrize(("acks", "takeover"), [("0", ""), ("1", "when asked"), ("1", "at once")])
def test_an_old_copy_brings_a_lost_shard_back(acks, takeover):
    shard = start("sharded", acks)
    files = shard.primary.copy_directory()
    for _ in range(2):
        shard.restart(shard.primary)
        shard.settle()
    crash_all([shard.primary, shard.replica])
    shard.run(3000)
    copy = start_copy(shard, shard.primary, files, "other port")
    if takeover:
        shard.until(lambda: takeover == "at once" or logged(copy, "TAKEOVER here gives them up"), 10_000)
        assert copy.call("CLUSTER", "FAILOVER", "TAKEOVER") == b"OK"
        shard.until(lambda: all(each.core.is_ok for each in shard.alive()), 10_000)
        shard.replica.start()
    await_all_writes(shard, copy)
    shard.write()


@pytest.mark.ci_cases(4)
@all_kinds
@pytest.mark.parametrize("failovers", [1, 2, 0])
@pytest.mark.parametrize("where", ["in place", "clone"])
def test_an_old_copy_of_the_primary_yields_to_its_replica(kind, acks, failovers, where):
    """After one failover, the copy is from the node's time as a replica."""
    shard = start(kind, acks)
    lost = shard.replica if failovers == 1 else shard.primary
    files = lost.copy_directory()
    for successor in (shard.replica, shard.primary)[:failovers]:
        fail_over_to(shard, successor)
    shard.write()
    shard.run(1500)
    lost.crash()
    if where == "in place":
        lost.restore_directory(files)
        lost.start()
    copy = lost if where == "in place" else start_copy(shard, lost, files)
    shard.until(lambda: copy.node.server.replica_side.link_up, 20_000)
    await_all_writes(shard, copy)
    assert logged(copy, "files may be an old copy")
    shard.write()


@pytest.mark.parametrize("acks", ["0", "1"])
def test_an_old_copy_of_a_replica_is_not_elected(acks):
    shard = start("sharded", acks)
    files = shard.replica.copy_directory()
    shard.write()
    shard.run(1500)
    crash_all([shard.primary, shard.replica])
    shard.replica.restore_directory(files)
    for _ in range(2):
        shard.restart(shard.replica)
        shard.run(4000)
        assert shard.replica.core.me.is_replica
    shard.primary.start()
    shard.assert_nothing_lost()


@pytest.mark.parametrize("seed", [1, 2])
def test_an_old_copy_of_a_sole_voter_does_not_trust_its_in_sync_set(seed):
    shard = Shard(1, 2, seed, **AOF, cluster_write_acks="1")
    shard.write()
    shard.run(1000)
    files = shard.primary.copy_directory()
    shard.replica.crash()
    shard.write()
    shard.run(1500)
    shard.primary.crash()
    shard.run(100)
    shard.primary.restore_directory(files)
    start_all([shard.primary, shard.replica])
    shard.assert_nothing_lost()


@pytest.mark.parametrize("fails_over", [False, True])
def test_an_old_copy_meets_the_members_that_have_replaced_all_that_it_knows(fails_over):
    shard = start("one shard", "0", appendfsync="everysec")
    primary, files = shard.primary, shard.primary.copy_directory()
    shard.restart(primary)
    shard.settle()
    shard.replica.crash()
    primary.call("CLUSTER", "FORGET", shard.replica.node_id)
    shard.replicas = [new := shard.start_copy({})]
    new.call("CLUSTER", "MEET", primary.host, str(PORT))
    shard.until(lambda: new.core.is_ok, 5000)
    new.call("CLUSTER", "REPLICATE", primary.node_id)
    shard.settle()
    if fails_over:
        fail_over_to(shard, new)
    shard.write()
    primary.crash()
    primary.restore_directory(files)
    primary.start()
    shard.until(lambda: primary.core.me.is_replica, 10_000)
    shard.assert_nothing_lost()


def test_an_old_copy_rejoins_after_all_other_disks_were_replaced():
    shard = Unsharded(**AOF, cluster_node_timeout="1000", cluster_replace_after_ms="2000")
    shard.run(1000)
    for host, files in [
        *((each, {}) for each in shard.replicas),
        (shard.primary, shard.primary.copy_directory()),
    ]:
        shard.write()
        host.crash()
        host.restore_directory(files)
        host.start()
        shard.until(
            lambda host=host: host.node.server.replica_side.link_up and host in shard.voters(), 60_000
        )
        shard.run(1500)
    shard.assert_nothing_lost()


def test_a_restart_does_not_rejoin_a_cluster_that_the_node_has_left():
    shard = start("one shard", "1")
    shard.write(20)
    shard.run(1000)
    reused, new = shard.replica, shard.start_copy({})
    assert reused.call("CLUSTER", "RESET") == reused.call("CLUSTER", "ADDSLOTSRANGE", "0", "16383") == b"OK"
    new.call("CLUSTER", "MEET", reused.host, str(PORT))
    shard.until(lambda: new.core.is_ok, 5000)
    new.call("CLUSTER", "REPLICATE", reused.node_id)
    shard.run(3000)
    new.crash()
    shard.restart(reused)
    shard.run(4000)
    assert {*reused.core.members.ids} == {reused.node_id, new.node_id}
    assert not logged(reused, "old copy")


def test_a_waiting_copy_lets_the_node_restart_and_joins_once_it_is_gone():
    shard = start("unsharded", "1")
    copy = start_copy(shard, shard.primary, shard.primary.copy_directory())
    shard.isolate(copy)
    shard.run(4000)
    shard.network.heal()
    shard.until(lambda: copy.core.identity.holder_address, 5000)
    shard.write()
    shard.primary.crash()
    shard.run(3000)
    shard.primary.start()
    shard.run(7000)
    assert (stays_out(copy), stays_out(shard.primary)) == (True, False)
    shard.primary.crash()
    await_all_writes(shard, copy)


@pytest.mark.ci_cases(3)
@all_kinds
@pytest.mark.parametrize(("fault", "secret"), [("hang", ""), ("partition", ""), ("partition", "s" * 32)])
def test_a_node_whose_id_was_taken_stays_out_until_the_copy_is_gone(kind, acks, fault, secret):
    shard = start(kind, acks, cluster_node_timeout="3000", **{"cluster_secret": secret} if secret else {})
    original = shard.primary
    copy = start_copy(shard, original, original.copy_directory(), "own announce-ip")
    original.world.pause() if fault == "hang" else shard.isolate(original)
    shard.until(lambda: copy.core.is_ok and not copy.node.server.lacks_in_sync_replicas, 20_000)
    assert copy.call("RPUSH", KEY, "3") == 4
    shard.until(lambda: shard.replica.node.replication.offset == copy.node.replication.offset, 5000)
    shard.written.append(b"3")
    original.world.resume() if fault == "hang" else shard.network.heal()
    shard.until(lambda: original.core.identity.holder_address, 5000)
    assert is_down(original.call("RPUSH", KEY, "lost"))
    shard.run(100)
    copy.crash()
    await_all_writes(shard, original)
    shard.write()


@pytest.mark.ci_cases(3)
@pytest.mark.parametrize("where", ["same announce-ip", "clone"])
@pytest.mark.parametrize("role", ["primary", "replica"])
@pytest.mark.parametrize("stall_ms", [2000, 1100, 1400])
def test_one_process_is_left_after_a_clone_has_started_during_a_stall(where, role, stall_ms):
    shard = start("one shard", "0", cluster_node_timeout="4000")
    original = getattr(shard, role)
    original.world.pause()
    copy = start_copy(shard, original, original.copy_directory(), where)
    shard.run(stall_ms)
    original.world.resume()
    shard.run(4000)
    assert stays_out(copy) != stays_out(original)
    assert sum(each.call("SET", "k", "v") == b"OK" for each in shard.hosts) == 1
    assert sum(each.node.server.replica_side.link_up for each in shard.hosts) == 1
    assert where == "clone" or not logged(copy, "Connecting to MASTER")


@pytest.mark.parametrize("seeds", [{}, {"cluster_seeds": f"10.0.0.1:{PORT}"}], ids=["three seeds", "one"])
def test_a_copy_of_all_nodes_with_edited_addresses_leaves_the_cluster_alone(seeds):
    shard = start("unsharded", "0", **seeds)
    originals = list(shard.hosts)
    for each in originals:
        files, host = each.copy_directory(), each.host.replace("10.0.0.", "10.0.1.")
        files["nodes.conf"] = files["nodes.conf"].replace(b"10.0.0.", b"10.0.1.")
        shard.start_copy(files, host, cluster_announce_ip=host)
    shard.run(10_000)
    assert [stays_out(each) for each in shard.hosts] == [False] * 3 + [True] * 3
    shard.write()


@pytest.mark.parametrize("by", ["seeds", "MEET"])
def test_nodes_that_have_all_moved_find_each_other_within_two_probe_periods(by):
    shard = start("unsharded" if by == "seeds" else "sharded", "0", cluster_node_timeout="2000")
    crash_all(shard.hosts)
    for each in shard.hosts:
        each.host = each.host.replace("10.0.0.", "10.0.1.")
        each.settings |= {"cluster_seeds": f"10.0.1.1:{PORT}"} if by == "seeds" else {}
        each.settings["cluster_announce_ip"] = each.host
        each.start()
    for each in shard.hosts[1:] if by == "MEET" else ():
        shard.hosts[0].call("CLUSTER", "MEET", each.host, str(PORT))
    peers = shard.hosts[0].core.peers
    shard.until(lambda: all(peers[each.node_id].host == each.host for each in shard.hosts), 2000)
    shard.assert_nothing_lost()


def test_a_replaced_primary_steps_down_although_the_members_have_a_wrong_address_for_it():
    shard = start("one shard", "0")
    shard.replica.core.peers[shard.primary.node_id].bus_port += 1
    shard.replica.core.peers[shard.primary.node_id].incarnation += 5000
    shard.replica.call("CLUSTER", "FAILOVER", "TAKEOVER")
    shard.until(lambda: shard.primary.core.me.is_replica, 1000)
    shard.until(lambda: shard.replica.core.peers[shard.primary.node_id].bus_port == PORT + 10000, 5000)
    shard.assert_nothing_lost()


def test_a_copy_of_a_node_that_had_not_joined_yet_takes_a_new_id():
    cluster = Cluster(1, 2)
    cluster.run(100)
    original, other = cluster.hosts
    files = original.copy_directory()
    cluster.form(2)
    copy = cluster.start_copy(files)
    other.call("CLUSTER", "MEET", copy.host, str(PORT))
    cluster.until(lambda: all(len(each.core.members.ids) == 3 for each in cluster.hosts), 5000)
    assert other.core.peers[original.node_id].host == original.host
