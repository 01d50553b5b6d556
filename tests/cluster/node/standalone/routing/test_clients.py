"""Tests that CLIENT LIST, KILL and ID cover the clients of all entry nodes."""

from collections import Counter

import pytest

from starling.tools.sim.nodes.cluster import PORT
from tests.cluster.node.simulated import config_set
from tests.cluster.node.standalone.clients import STANDALONE, Client, unsharded
from tests.cluster.node.standalone.routing.cluster import Routed, ask

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module", params=[Routed, unsharded])
def cluster(request):
    return request.param()


@pytest.fixture
def clients(cluster):
    """A client of each node, which has used all shards."""
    clients = [Client(cluster, host) for host in cluster.hosts]
    for number, client in enumerate(clients):
        assert ask(client, f"CLIENT SETNAME c{number}", "EXISTS a b c") == [b"OK", 0]
    yield clients
    for client in clients:
        client.link.close()
    cluster.run(50)


def rows(text):
    return [dict(field.split("=") for field in line.split()) for line in text.decode().splitlines()]


@pytest.mark.parametrize("protocol", [2, 3])
def test_each_client_is_listed_once_under_its_own_id(clients, protocol):
    ids = {f"c{number}": client.call("CLIENT", "ID") for number, client in enumerate(clients)}
    assert max(ids.values()) < 2**53
    for name, client in zip(ids, clients, strict=True):
        client.call("HELLO", protocol)
        listed = [(row["name"], int(row["id"])) for row in rows(client.call("CLIENT", "LIST")) if row["name"]]
        assert sorted(listed) == list(ids.items())
        assert [row["name"] for row in rows(client.call("CLIENT", "LIST", "ID", ids["c1"]))] == ["c1"]
        assert client.call("CLIENT", "LIST", "NAME", name, "SKIPME", "yes") == b""


@pytest.mark.parametrize(
    "filters",
    [
        "{addr}",
        "ADDR {addr}",
        "ID {id}",
        "LADDR {laddr}",
        "NAME c1",
        "TYPE pubsub",
        "USER default ID 999 {id}",
    ],
)
def test_a_client_of_another_entry_node_is_killed(cluster, clients, filters):
    bystander, victim, caller = clients
    line = "CLIENT KILL " + filters.format(**rows(victim.call("CLIENT", "INFO"))[0])
    victim.call("SUBSCRIBE", "c")
    assert ask(caller, line) == [1 if " " in filters else b"OK"]
    cluster.until(lambda: victim.is_closed, 100)
    assert ask(bystander, line) == [0 if " " in filters else b"ERR No such client"]


@pytest.mark.parametrize(("filters", "reply"), [("{addr}", b"OK"), ("ID {id} SKIPME no", 1)])
def test_a_client_that_kills_itself_gets_that_reply_only(clients, filters, reply):
    caller = clients[1]
    (row,) = rows(caller.call("CLIENT", "INFO"))
    assert ask(caller, f"CLIENT KILL ID {row['id']}", "CLIENT KILL TYPE normal NAME") == [
        0,
        b"ERR syntax error",
    ]
    caller.send_all(("CLIENT", "KILL", *filters.format(**row).split()), ("SET", "a", 1))
    assert list(iter(caller.reply, None)) == [reply]
    assert clients[0].call("GET", "a") is None


def test_a_kill_says_if_it_cannot_cover_a_node():
    cluster = Routed(4, cluster_node_timeout="15000")
    (spare,) = set(cluster.hosts) - set(cluster.shards)
    caller, victim = cluster.plain(), cluster.plain(cluster.shards[1])
    spare.world.pause()
    assert caller.call("CLIENT", "KILL", "ADDR", victim.address) == 1
    assert caller.call("CLIENT", "KILL", "TYPE", "pubsub").endswith(b"does not answer")
    spare.crash()
    cluster.run(50)
    assert caller.call("CLIENT", "KILL", "TYPE", "pubsub") == 0


def test_an_id_from_before_the_port_was_opened_kills_no_other_client():
    cluster = Routed(standalone_port="0")
    earlier = [Client(cluster, host, PORT) for host in cluster.hosts * 10]
    ((shared_id, _),) = Counter(each.call("CLIENT", "ID") for each in earlier).most_common(1)
    config_set(cluster.hosts, "standalone-port", str(STANDALONE))
    cluster.run(2000)
    caller, victim = cluster.plain(), cluster.plain(cluster.shards[1])
    assert caller.call("CLIENT", "KILL", "ID", shared_id).endswith(b"Use CLIENT KILL ADDR")
    assert caller.call("CLIENT", "KILL", "ID", victim.call("CLIENT", "ID")) == 1
    assert not any(each.is_closed for each in earlier)


def test_the_links_of_replicas_to_their_primaries_have_unique_ids_too():
    listed = rows(Routed(6, 1).plain().call("CLIENT", "LIST", "TYPE", "master"))
    assert len({each["id"] for each in listed}) == 3
