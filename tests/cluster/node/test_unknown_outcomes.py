"""Tests what a client gets on each port if its write may have been applied."""

from functools import partial

import pytest

from starling.cluster.spec.uncertain import Uncertain
from tests.cluster.node.endpoints import Connection
from tests.cluster.node.simulated import info_fields
from tests.cluster.node.standalone.clients import Client, unsharded
from tests.cluster.node.standalone.routing.cluster import Routed, ask, replica_of

pytestmark = pytest.mark.slow

ENDING = {
    "exec": (["MULTI", "INCR {%s}n", "EXEC"], [b"OK", b"QUEUED"]),
    "blpop": (["BLPOP {%s}list 0"], []),
    "blmove": (["BLMOVE {%s}list {%s}other LEFT LEFT 0"], []),
    "xreadgroup": (["XREADGROUP GROUP g c BLOCK 0 STREAMS {%s}stream >"], []),
}


def commands(lines, tag):
    return [line.replace("%s", tag).split() for line in lines]


def uncertain_count(host):
    field = info_fields(host.call("INFO", "errorstats")).get("errorstat_UNCERTAIN", "count=0")
    return int(field.removeprefix("count="))


def until_closed(client):
    client.cluster.until(lambda: client.is_closed, 20_000)
    return client.replies


class Port:
    """A client, and the primary of the keys with `tag`, which needs the acks of `replica`."""

    def __init__(self, kind):
        if kind in ("own", "routed"):
            self.cluster = cluster = Routed(6, replicas=1, cluster_node_timeout="15000")
            self.primary, self.tag = cluster.shards[1], cluster.shard_keys()[1]
            self.replica = replica_of(cluster, self.primary)
            self.connect = partial(Connection, cluster, self.primary) if kind == "own" else cluster.plain
        else:
            self.cluster = cluster = unsharded(cluster_write_acks="2", cluster_node_timeout="15000")
            self.primary, self.tag = cluster.primary, "t"
            self.replica, relay = (host for host in cluster.hosts if host is not self.primary)
            self.connect = partial(Client, cluster, relay if kind == "relayed" else self.primary)
        self.client = self.connect()
        lines = "RPUSH {%s}list a", "XADD {%s}stream 1 f v", "XGROUP CREATE {%s}stream g 0"
        assert [self.client.call(*each) for each in commands(lines, self.tag)] == [1, b"1-0", b"OK"]

    def stop_acks(self):
        self.replica.world.pause()

    def counted(self):
        return sum(uncertain_count(host) for host in self.cluster.hosts if host is not self.replica)


@pytest.fixture(params=["own", "routed", "primary", "relayed"])
def port(request):
    return Port(request.param)


def test_an_unacknowledged_write_is_uncertain_and_counted(port):
    port.stop_acks()
    assert (
        ask(port.client, f"INCR {port.tag}", f"INCR {port.tag}") == [Uncertain.NOT_ACKNOWLEDGED.error()] * 2
    )
    assert port.counted() == uncertain_count(port.primary) == 2
    assert port.client.call("PING") == b"PONG"


@pytest.mark.parametrize("name", ["exec", "blpop"])
def test_an_unacknowledged_exec_or_pop_closes_the_connection_after_the_earlier_replies(port, name):
    lines, known = ENDING[name]
    port.stop_acks()
    port.client.send_all(*commands(["ECHO first", *lines, "ECHO later"], port.tag))
    assert until_closed(port.client) == [b"first", *known]
    assert port.counted() == 1


@pytest.mark.parametrize("name", ["exec", "blpop"])
def test_an_exec_or_pop_outlasts_a_stall_and_a_resend_does_not_run(port, name):
    (lines, known), state = ENDING[name], commands(["GET {%s}n", "LLEN {%s}list"], port.tag)
    assert port.client.call("RPUSH", f"{{{port.tag}}}list", "b", "c") == 3
    port.stop_acks()
    port.client.send_all(*commands(lines, port.tag))
    for _ in range(2):
        port.cluster.run(4000)
        (client := port.connect()).send_all(*commands(lines, port.tag))
        if name == "exec":  # phpredis would hide an error.
            assert until_closed(client) == known
        else:
            assert client.reply() == Uncertain.RESENT.error()
    port.replica.world.resume()
    port.cluster.run(500)
    assert type(port.client.replies[-1]) is list
    client = port.connect()
    assert [client.call(*each) for each in state] == ([b"1", 3] if name == "exec" else [None, 2])
    assert type(ask(client, *(each.replace("%s", port.tag) for each in lines))[-1]) is list


def test_another_transaction_is_not_taken_for_a_resend(port):
    port.stop_acks()
    clients = [port.connect() for _ in "ab"]
    for client, value in zip(clients, "ab", strict=True):
        client.send_all(["MULTI"], ["RPUSH", f"{{{port.tag}}}list", value], ["EXEC"])
        port.cluster.run(2000)
    port.replica.world.resume()
    port.cluster.run(500)
    assert [client.replies[-1] for client in clients] == [[2], [3]]


def test_a_demoted_primary_redirects_a_resend():
    port = Port("own")
    (pop,) = commands(ENDING["blpop"][0], port.tag)
    port.stop_acks()
    port.client.send(*pop)
    port.cluster.run(2000)
    port.primary.world.pause()
    port.replica.world.resume()
    assert port.replica.call("CLUSTER", "FAILOVER", "TAKEOVER") == b"OK"
    port.cluster.run(500)
    port.primary.world.resume()
    port.cluster.until(lambda: port.primary.core.me.is_replica, 5000)
    assert port.connect().call(*pop).startswith(b"MOVED")


def test_a_held_reply_before_the_exec_is_not_lost():
    port = Port("own")
    port.stop_acks()
    port.client.send_all(*commands(["INCR %s", *ENDING["exec"][0], "INCR %s"], port.tag))
    assert until_closed(port.client) == [Uncertain.NOT_ACKNOWLEDGED.error(), b"OK", b"QUEUED"]


@pytest.mark.parametrize("name", ENDING)
def test_a_dying_primary_closes_the_routed_connection_of_an_exec_or_pop(name):
    port, (lines, known) = Port("routed"), ENDING[name]
    entry, other = port.cluster.shards[0], port.cluster.shard_keys()[2]
    port.primary.world.pause()
    port.client.send_all(("INCR", other), *commands(lines, port.tag), ("INCR", other))
    port.cluster.run(20)
    port.primary.crash()
    assert until_closed(port.client) == [1, *known]
    assert (uncertain_count(entry), port.cluster.shards[2].call("GET", other)) == (1, b"1")


def test_a_split_transaction_does_not_invite_a_resend():
    cluster = Routed(standalone_split_transactions="yes")
    client, (first, second, third) = cluster.plain(), cluster.shard_keys()
    cluster.shards[1].call("CONFIG", "SET", "min-replicas-to-write", "1")
    applied, refused = ask(client, "MULTI", f"INCR {first}", f"INCR {second}", "EXEC")[-1]
    assert (applied, Uncertain.IN_PART.matches(refused), b"NOREPLICAS" in refused) == (1, True, False)
    assert client.call("INCR", third) == 1
    cluster.shards[2].world.pause()
    client.send_all(["MULTI"], ["INCR", first], ["INCR", third], ["EXEC"])
    cluster.run(20)
    cluster.shards[2].crash()
    assert until_closed(client) == [b"OK", b"QUEUED", b"QUEUED"]
