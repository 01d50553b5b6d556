"""A transaction that fails on standalone-port gets its error in the form that the client raises."""

import pytest

from tests.cluster.node.standalone.clients import Client, unsharded
from tests.cluster.node.standalone.routing.cluster import Routed, ask

pytestmark = pytest.mark.slow


def send_transactions(connect, key):
    """Returns clients that behave as phpredis, ioredis and Jedis do."""
    clients = connect(), connect(), connect()
    assert ask(clients[2], "CLIENT SETINFO LIB-NAME jedis") == [b"OK"]
    for client, spell in zip(clients, (str.upper, str.lower, str.upper), strict=True):
        client.send_all([spell("multi")], [spell("incr"), key], [spell("incr"), key], [spell("exec")])
    return clients


def check_errors(clients, code):
    each, whole, named = ([client.reply() for _ in range(4)][-1] for client in clients)
    assert whole.startswith(code)
    assert (each, named) == ([whole, whole], whole)


def test_the_loss_of_a_shards_primary():
    cluster = Routed()
    victim, key = cluster.shards[1], cluster.shard_keys()[1]
    connected = [cluster.plain() for _ in range(3)]
    assert [ask(client, f"GET {key}") for client in connected] == [[None]] * 3
    victim.world.pause()
    clients = send_transactions(connected.pop, key)
    cluster.run(20)
    victim.crash()
    check_errors(clients, b"UNCERTAIN ")


def test_missing_acks_in_an_unsharded_cluster():
    cluster = unsharded(cluster_write_acks="1", cluster_write_acks_timeout_ms="100")
    assert Client(cluster, cluster.primary).call("SET", "k", 0) == b"OK"
    for host in cluster.hosts:
        if host is not cluster.primary:
            host.world.pause()
    check_errors(send_transactions(lambda: Client(cluster, cluster.primary), "k"), b"NOREPLICAS ")
