"""Tests that a node passes on no request of a client that has timed out while that node was stalled."""

import pytest

from starling.tools.sim.nodes.cluster import PORT
from tests.cluster.node.standalone.ports import Client, Port, unsharded

pytestmark = pytest.mark.slow


@pytest.fixture(params=["relayed", "routed"])
def port(request):
    return Port(request.param)


def clients_of_a_stalled_node(port):
    """Returns an established client, and one that waits in the accept queue."""
    established = port.connect()
    port.cluster.run(50)
    port.entry.world.pause()
    return established, Client(port.cluster, port.entry)


def overwrite_and_resume(port):
    assert Client(port.cluster, port.owner).call("SET", port.key, "new") == b"OK"
    port.entry.world.resume()
    port.cluster.run(3000)
    return Client(port.cluster, port.entry).call("GET", port.key)


def test_an_old_write_does_not_replace_a_newer_one(port):
    for timeout_ms, end in ((250, "close"), (250, "reset"), (1000, "quit"), (6000, "close")):
        clients = [each.send("SET", port.key, "old") for each in clients_of_a_stalled_node(port)]
        port.cluster.run(timeout_ms)
        for client in clients:
            client.send("QUIT").close() if end == "quit" else getattr(client, end)()
        assert overwrite_and_resume(port) == b"new", (timeout_ms, end)
    assert port.entry.node.cluster.standalone.info_fields("clients")["relay_connections"] == 4


def test_nor_does_one_that_was_read_before_the_stall(port):
    client = port.connect()
    (link,) = (each for each in port.entry.world.links if each.peer is client.link)
    port.entry.world.pause()
    link._endpoint.received(b"SET %b old\r\n" % port.key.encode())
    port.cluster.run(2000)
    client.close()
    assert port.admin.call("GET", port.key) is None
    assert overwrite_and_resume(port) == b"new"


def test_nor_does_one_that_tcp_retransmits_to_a_machine_that_was_suspended(port, monkeypatch):
    client, world = port.connect(), port.entry.world
    monkeypatch.setattr(port.entry.node.clients.stalls, "_unix_ms", lambda: world.now_ms() + 5000)
    port.cluster.run(3000)
    world.pause()  # The request and its end arrive in one segment.
    client.send("SET", port.key, "old").close()
    assert overwrite_and_resume(port) == b"new"


def test_nor_does_a_large_one_whose_rest_arrives_slowly(port):
    client = port.connect()
    port.entry.world.stall(2_000_000)
    client.link.write(b"SET %b o" % port.key.encode())
    port.cluster.run(2800)
    port.entry.world.stall(5000)  # The rest and the end arrive in one segment.
    client.link.write(b"ld\r\n")
    client.close()
    port.cluster.run(500)
    assert port.admin.call("GET", port.key) is None


def test_a_replaced_primary_passes_nothing_to_its_successor():
    port = Port("standalone")
    clients = [each.send("SET", port.key, "old") for each in clients_of_a_stalled_node(port)]
    port.cluster.run(5000)
    for client in clients:
        client.close()
    port.owner = port.cluster.replica
    assert overwrite_and_resume(port) == b"new"


@pytest.mark.parametrize("stall_ms", [500, 2000])
def test_a_client_that_still_waits_gets_its_reply_or_an_error(port, stall_ms):
    patient = port.connect()
    half_closed = clients_of_a_stalled_node(port)
    for client in (patient, *half_closed):
        client.send("INCR", port.key)
    for client in half_closed:
        client.half_close()
    port.cluster.run(stall_ms)
    port.entry.world.resume()
    assert patient.reply() > 0
    replies = [reply for each in half_closed for reply in port.rest(each)]
    refused = sum(isinstance(each, bytes) and each.startswith(b"MASTERDOWN") for each in replies)
    assert (len(replies), refused) == (2, int(stall_ms > 1000))  # A new client has provably not waited.
    # Requests that begin after the stall are fresh, however soon their end follows.
    port.cluster.run(20)
    port.entry.world.pause()
    fresh = patient, Client(port.cluster, port.entry)
    for client in fresh:
        client.send("INCR", port.key).half_close()
    port.cluster.run(5)
    port.entry.world.resume()
    assert sorted(port.rest(each) for each in fresh) == [[4 - refused], [5 - refused]]


@pytest.mark.parametrize("stalled", ["replica", "primary"])
def test_an_old_shared_change_does_not_replace_a_newer_one(stalled):
    cluster = Port("own").cluster
    node, other = (cluster.replica, cluster.primary)[:: 1 if stalled == "replica" else -1]
    client = Client(cluster, node, PORT)
    node.world.pause()
    client.send("CLUSTER", "SHARED", "ACL", "SETUSER", "app", "on", "resetpass", ">old")
    cluster.run(8000)
    client.close()
    assert Client(cluster, other).call("ACL", "SETUSER", "app", "on", "resetpass", ">new") == b"OK"
    node.world.resume()
    cluster.run(8000)
    assert [Client(cluster, each, PORT).call("AUTH", "app", "new") for each in (node, other)] == [b"OK"] * 2


def test_an_idle_client_can_write_and_close_after_the_stall(port):
    client = port.connect()
    port.entry.world.stall(3_000_000)
    port.cluster.run(4500)
    port.entry.world.stall(5000)  # The request and its end are then read together.
    client.send("INCR", port.key).half_close()
    assert port.rest(client) == [1]


def test_a_primary_s_own_stall_does_not_time_out_its_acks():
    cluster = unsharded(cluster_node_timeout="5000")
    client, primary = Client(cluster, cluster.primary), cluster.primary
    assert client.call("RPUSH", "jobs", "job") == 1
    for host in cluster.hosts:
        if host is not primary:
            host.world.stall(200_000)  # Their acks then arrive behind the primary's overdue timers.
    client.send("BLPOP", "jobs", 0)
    cluster.run(5)
    primary.world.stall(2_000_000)
    assert client.reply() == [b"jobs", b"job"]
