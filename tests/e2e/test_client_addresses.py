"""Tests cluster-announce-client-* and the external ports with real clients, and against Valkey."""

from __future__ import annotations

import pytest
from redis.cluster import RedisCluster

from starling.tools.lib.local.ports import free_port
from tests.e2e.cluster import HOST, RunningCluster
from tests.support.connecting import USES_TLS, for_redis_py
from tests.support.server_process import STARLING
from tests.support.waiting import until


def ports_given(cluster, port):
    """Returns the node ports in the CLUSTER SLOTS reply that a client of `port` gets."""
    with cluster.redis_to(port) as client:
        return {node[1] for row in client.execute_command("CLUSTER", "SLOTS") for node in row[2:]}


def test_each_client_is_redirected_to_its_own_kind_of_port(tmp_path, by_tls):
    with RunningCluster(tmp_path, 3, 0, tls=by_tls) as cluster:
        internal = {node.port for node in cluster.local.node_dirs}
        external = set()
        for port in internal:
            external.add(chosen := free_port())
            directive = "cluster-external-tls-port" if by_tls else "cluster-external-port"
            cluster.client(port).call("CONFIG", "SET", directive, chosen)
        until("the external ports", lambda: all(ports_given(cluster, port) == external for port in external))
        assert all(ports_given(cluster, port) == internal for port in internal)
        with RedisCluster(host=HOST, port=min(external), **for_redis_py(cluster.local.tls)) as client:
            assert {node.port for node in client.get_nodes()} == external
            for number in range(100):
                client.set(f"key:{number}", number)

        # A tool on the external ports names them as MIGRATE targets.
        source, target, _ = cluster.primaries()
        slots = ("--from", source.id, "--to", target.id, "--slots", "500", "--yes")
        cluster.starling("reshard", f"{HOST}:{min(external)}", *slots)
        with cluster.redis() as client:
            assert {node.port for node in client.get_nodes()} == internal
            assert [int(client.get(f"key:{number}")) for number in range(100)] == list(range(100))


def test_migrate_reaches_a_member_that_is_named_by_its_client_address(tmp_path, by_tls):
    with RunningCluster(tmp_path, 3, 0, tls=by_tls) as cluster:
        source, target, _ = cluster.primaries()
        client, closed_port = cluster.client(source.address[1]), free_port()
        directive = "cluster-announce-client-tls-port" if by_tls else "cluster-announce-client-port"
        client.call("CONFIG", "SET", directive, free_port())
        cluster.client(target.address[1]).call("CONFIG", "SET", directive, closed_port)
        until("the client port", lambda: closed_port in ports_given(cluster, source.address[1]))
        key = next(key for key in "abc" if client.call("CLUSTER", "KEYSLOT", key) in source.slots)
        slot = client.call("CLUSTER", "KEYSLOT", key)
        client.call("SET", key, "value")
        cluster.client(target.address[1]).call("CLUSTER", "SETSLOT", slot, "IMPORTING", source.id)
        client.call("CLUSTER", "SETSLOT", slot, "MIGRATING", target.id)
        client.call("MIGRATE", HOST, closed_port, key, 0, 20_000)
        assert cluster.client(target.address[1]).call("CLUSTER", "COUNTKEYSINSLOT", slot) == 1


@pytest.mark.skipif(USES_TLS, reason="the comparison uses plain connections")
def test_the_replies_are_valkeys(launch):
    arguments = ["--cluster-enabled", "yes", "--cluster-announce-client-ipv4", "192.0.2.1"]
    arguments += ["--cluster-announce-client-port", "9", "--cluster-announce-client-tls-port", "10"]
    assert replies(launch(STARLING, *arguments).client) == replies(launch("valkey-9.1", *arguments).client)


def replies(connection):
    """Returns the replies that show a node's address, without the ids and the bus port."""
    connection.raw("CLUSTER", "ADDSLOTS", 1)
    ids = [connection.call("CLUSTER", name).text for name in ("MYID", "MYSHARDID")]
    found = [connection.raw("CLUSTER", name) for name in ("SLOTS", "SHARDS")]
    found.append(connection.call("CLUSTER", "NODES").text.partition(b"@")[0])
    for name, value in (("ipv4", "::1"), ("ipv4", "host"), ("ipv6", "192.0.2.1"), ("ipv4", "")):
        found.append(connection.raw("CONFIG", "SET", f"cluster-announce-client-{name}", value))
    return [reply.replace(ids[0], b"").replace(ids[1], b"") for reply in found]
