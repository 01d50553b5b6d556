"""Tests that by default, the disk of a standalone primary has every write that it has acknowledged."""

import pytest

from starling.tools.sim.nodes.cluster import NoReplyError
from tests.cluster.node.endpoints import Connection
from tests.cluster.node.simulated import hold_children, power_off, restart, standalone


def pair():
    cluster, (primary, replica) = standalone(2, real_defaults=True, repl_diskless_sync_delay="0")
    primary.call("SET", "a", "1")
    replica.call("REPLICAOF", primary.host, str(primary.node.options.port))
    return cluster, primary, replica


@pytest.mark.parametrize("end", ["kill", "power cut", "SHUTDOWN", "SHUTDOWN NOSAVE"])
def test_a_restarted_primary_has_all_writes_and_passes_them_on(end):
    cluster, primary, replica = pair()
    for expected in (2, 3, 4):
        assert primary.call("INCR", "a") == expected
        if end == "power cut":
            power_off([primary], cluster.simulation.random)
        elif end != "kill":
            cluster.send(primary.host, *end.split())
            cluster.until(lambda: not primary.world.alive, 15_000)
        restart(primary)
        assert primary.call("GET", "a") == b"%d" % expected
        cluster.until(lambda: replica.call("GET", "a") == primary.call("GET", "a"), 10_000)


def promoted_before_its_aof():
    cluster, _, replica = pair()
    release = hold_children(replica)
    cluster.until(lambda: replica.node.persistence.aof_rewriter.is_running, 10_000)
    replica.call("REPLICAOF", "NO", "ONE")
    return cluster, replica, release


def test_a_replica_that_is_promoted_just_after_its_sync_acknowledges_only_stored_writes():
    cluster, replica, release = promoted_before_its_aof()
    client = cluster.client(replica.host)
    with pytest.raises(NoReplyError):
        client.call("INCR", "a")
    assert replica.call("PUBLISH", "__sentinel__:hello", "x") == 0
    assert replica.call("GET", "b") is None
    release()
    assert client.reply() == 2
    power_off([replica], cluster.simulation.random)
    restart(replica)
    assert replica.call("GET", "a") == b"2"


def test_no_other_client_sees_a_write_that_awaits_the_first_base_file():
    cluster, replica, release = promoted_before_its_aof()
    requests = ("BLPOP q 0", "RPUSH q x", "INCR a", "GET a", "SETNX a 1")
    clients = [Connection(cluster, replica) for _ in requests]
    for client, request in zip(clients, requests, strict=True):
        client.send(*request.split())
        cluster.run(100)
    assert not any(each.replies for each in clients)
    release()
    cluster.until(lambda: all(each.replies for each in clients), 10_000)
    assert [each.replies[0] for each in clients] == [[b"q", b"x"], 1, 2, b"2", 0]


def test_a_forced_shutdown_does_not_acknowledge_a_write_that_awaits_the_first_base_file():
    cluster, replica, _ = promoted_before_its_aof()
    client = Connection(cluster, replica)
    client.send("INCR", "a")
    cluster.run(100)
    cluster.send(replica.host, "SHUTDOWN", "NOSAVE", "FORCE")
    cluster.until(lambda: not replica.world.alive, 15_000)
    cluster.run(100)
    assert client.replies == []
