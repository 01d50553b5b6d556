"""Tests that the replies that wait for a hung replica are bounded, and do not count toward maxmemory."""

import pytest

from starling.tools.sim.nodes.cluster import PORT
from tests.cluster.node.standalone.clients import Client, unsharded

pytestmark = pytest.mark.slow


def test_a_pipeline_pauses_at_the_memory_of_its_held_replies_and_resumes():
    cluster = unsharded()
    cluster.until(lambda: len(cluster.primary.node.core.agreed_in_sync) == 2, 10_000)
    server, client = cluster.primary.node.server, Client(cluster, cluster.primary, PORT)
    links = [host.node.replicas._primary_connection._link for host in cluster.replicas]
    for link in links:
        link.pause_reading()
    client.send_all(("SET", "first", 1), *[("GET", "first")] * 20_000, ("SET", "last", 1))
    cluster.simulation.run_for(50)
    assert not server.databases[0].exists(b"last")
    assert 8 << 20 <= server.buffers.held_reply_bytes() <= server.waiting_bytes()
    client.send("PING")
    for link in links:
        link.resume_reading()
    cluster.until(lambda: len(client.replies) == 20_003, 10_000)
    assert set(client.replies) == {b"OK", b"1", b"PONG"}
    assert server.buffers.held_reply_bytes() == 0


def test_a_stored_value_counts_while_a_held_reply_refers_to_it():
    cluster = unsharded()
    cluster.until(lambda: len(cluster.primary.node.core.agreed_in_sync) == 2, 10_000)
    server, client = cluster.primary.node.server, Client(cluster, cluster.primary, PORT)
    for host in cluster.replicas:
        host.node.replicas._primary_connection._link.pause_reading()
    client.send_all(("SET", "large", bytes(2 << 20)), ("GET", "large"))
    cluster.until(lambda: server.databases[0].exists(b"large"), 1000)
    cluster.simulation.run_for(50)
    assert 0 < server.buffers.held_reply_bytes() < 10_000


@pytest.mark.parametrize(("is_hung", "evicted"), [(True, 3), (False, 0)])
def test_maxmemory_clients_counts_replies_for_as_long_as_they_are_held(is_hung, evicted):
    cluster = unsharded()
    cluster.until(lambda: len(cluster.primary.node.core.agreed_in_sync) == 2, 10_000)
    cluster.primary.call("CONFIG", "SET", "maxmemory-clients", "2500k")
    cluster.until(lambda: cluster.primary.node.clients.memory.limit_bytes, 10_000)
    for host in cluster.replicas if is_hung else ():
        host.node.replicas._primary_connection._link.pause_reading()
    for _ in range(5):
        Client(cluster, cluster.primary, PORT).send_all(("SET", "k", bytes(10_000)), *[("GET", "k")] * 100)
        cluster.simulation.run_for(20)
    assert cluster.primary.node.server.statistics.evicted_clients == evicted
