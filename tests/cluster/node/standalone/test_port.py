"""Tests for standalone-port in a simulated cluster."""

import hmac

import pytest

from starling.cluster.node.clients.ports import StartError
from starling.cluster.node.standalone.frames import encode_frame
from starling.cluster.node.standalone.tunnel import PING, WINDOW_BYTES
from starling.protocol.gossip.envelope import RELAY_LINK
from starling.tools.sim.nodes.cluster import SimCluster
from tests.cluster.node.simulated import info_fields
from tests.cluster.node.standalone.clients import BUS, STANDALONE, Client, connect_everywhere, unsharded

pytestmark = pytest.mark.slow


@pytest.fixture
def cluster():
    return unsharded()


def test_every_node_and_a_spare_look_like_one_standalone_primary():
    cluster = unsharded(4)
    for count, client in enumerate(connect_everywhere(cluster), 1):
        assert client.call("INCR", "n") == count
        hello, info = client.call("HELLO"), client.info()
        assert (hello[hello.index(b"mode") + 1], hello[hello.index(b"role") + 1]) == (
            b"standalone",
            b"master",
        )
        shown = [info[name] for name in ("redis_mode", "cluster_enabled", "role", "tcp_port")]
        assert shown == ["standalone", "0", "master", "6379"]
        assert b"cluster_enabled:0" in client.call("EVAL", "return redis.call('INFO', 'cluster')", 0)
        for request in (("REPLICAOF", "NO", "ONE"), ("FAILOVER",)):
            assert b"send CLUSTER FAILOVER to a replica's own port" in client.call(*request)
        role, _, replicas = client.call("ROLE")
        assert (role, [port for _, port, _ in replicas]) == (b"master", [b"6379", b"6379"])
        assert "port=6379," in info["slave0"]
        for request in ("CLUSTER SLOTS", "CLUSTER INFO", "CLUSTER KEYSLOT k", "READONLY", "ASKING"):
            assert client.call(*request.split()) == b"ERR This instance has cluster support disabled"
    assert info_fields(cluster.primary.call("INFO"))["redis_mode"] == "cluster"


def test_info_counts_relayed_connections(cluster):
    client = Client(cluster, cluster.replica)
    assert client.info()["relayed_clients"] == "1"
    assert info_fields(cluster.replica.call("INFO"))["relay_connections"] == "1"
    client.link.close()
    cluster.run(20)
    info = info_fields(cluster.replica.call("INFO"))
    assert (info["relay_connections"], info["total_relay_connections"]) == ("0", "1")
    assert info_fields(cluster.primary.call("INFO"))["relayed_clients"] == "0"


def test_members_learn_each_others_ports_and_their_changes(cluster):
    def known():
        node_id = cluster.replica.node.core.me.node_id
        return {host.node.core.peers[node_id].standalone_ports.port for host in cluster.hosts}

    assert known() == {STANDALONE}
    assert cluster.replica.call("CONFIG", "SET", "standalone-port", "6380") == b"OK"
    cluster.until(lambda: known() == {6380}, 2000)
    assert Client(cluster, cluster.replica, 6380).call("SET", "k", "v") == b"OK"
    assert cluster.replica.call("CONFIG", "SET", "standalone-announce-port", "30000") == b"OK"
    cluster.until(lambda: known() == {30000}, 2000)
    assert b"needs tls-cluster" in cluster.replica.call("CONFIG", "SET", "standalone-tls-port", "6381")
    assert cluster.replica.call("CONFIG", "SET", "standalone-port", "0") == b"OK"
    cluster.until(lambda: known() == {0}, 2000)


def test_the_port_needs_an_unsharded_cluster():
    with pytest.raises(StartError, match="standalone-port needs a self-managing cluster"):
        SimCluster(1, 1, standalone_port="6379")
    refusal = SimCluster(1, 1).hosts[0].call("CONFIG", "SET", "standalone-port", "6379")
    assert b"needs a self-managing cluster" in refusal


def test_the_primary_sees_the_clients_own_address(cluster):
    client, monitor = Client(cluster, cluster.replica), Client(cluster, cluster.replica)
    assert b" addr=%b laddr=%b:6379 " % (client.address, cluster.replica.host.encode()) in client.call(
        "CLIENT", "INFO"
    )
    client.call("CONFIG", "SET", "slowlog-log-slower-than", 0)
    client.call("AUTH", "nobody", "x")
    assert client.address in client.call("SLOWLOG", "GET", 1)[0]
    assert any(client.address in each for each in client.call("ACL", "LOG")[0] if isinstance(each, bytes))
    monitor.call("MONITOR")
    client.call("GET", "k")
    assert client.address in monitor.reply()
    assert cluster.primary.call("CLIENT", "KILL", client.address) == b"OK"
    assert client.reply() is None


def test_passwords_and_acls_apply_to_relayed_clients():
    cluster = unsharded(cluster_secret="s" * 32, cluster_write_acks="0")
    cluster.primary.call("ACL", "SETUSER", "app", "on", ">p", "+@all", "~app:*")
    cluster.primary.call("ACL", "SETUSER", "default", "resetpass", ">q", "-@all")
    client = Client(cluster, cluster.replica)
    assert client.call("GET", "app:k").startswith(b"NOAUTH")
    assert client.call("AUTH", "app", "p") == client.call("SET", "app:k", "v") == b"OK"
    assert client.call("GET", "k").startswith(b"NOPERM")


def test_the_primarys_limits_apply_to_relayed_clients(cluster):
    first = Client(cluster, cluster.replica)
    assert first.call("CONFIG", "SET", "maxclients", 3, "timeout", 2) == b"OK"  # Two are the replicas.
    for host in cluster.hosts:
        refused = Client(cluster, host)
        assert (refused.reply(), refused.reply()) == (b"MASTERDOWN max number of clients reached", None)
    cluster.until(lambda: first.is_closed, 4000)
    assert Client(cluster, cluster.replica).call("PING") == b"PONG"


def test_a_relay_limits_its_own_connections(cluster):
    cluster.replica.call("CONFIG", "SET", "maxclients", "1")
    assert Client(cluster, cluster.replica).call("PING") == b"PONG"
    assert Client(cluster, cluster.replica).reply() == b"MASTERDOWN max number of clients reached"


def test_a_tunnel_needs_a_fresh_proof_of_membership(cluster):
    def attempt(answer):
        client = Client(cluster, cluster.primary, BUS)
        client.link.write(RELAY_LINK)
        cluster.run(10)
        proof = answer(client.data)
        client.link.write(proof)
        cluster.run(10)
        return proof, not client.is_closed

    key = cluster.primary.node.core.settings.relay_key
    recorded, is_open = attempt(lambda nonce: hmac.digest(key, b"starling relay " + nonce, "sha256"))
    assert is_open
    assert not attempt(lambda _: recorded)[1]
    assert not attempt(lambda nonce: hmac.digest(b"", b"starling relay " + nonce, "sha256"))[1]
    for host in cluster.hosts:
        client = Client(cluster, host)
        client.link.write(RELAY_LINK + b"\r\n")
        assert client.reply().startswith(b"ERR unknown command")


def test_only_the_primary_accepts_a_relay(cluster):
    for host in cluster.hosts:
        client = Client(cluster, host, BUS)
        client.link.write(RELAY_LINK)
        cluster.run(10)
        proof = hmac.digest(host.node.core.settings.relay_key, b"starling relay " + client.data, "sha256")
        client.link.write(proof + encode_frame(0, PING, 0, b""))
        cluster.run(10)
        assert client.is_closed == (host is not cluster.primary)


FAULTS = {
    "killed": lambda cluster: cluster.primary.crash(),
    "hung": lambda cluster: cluster.primary.world.pause(),
    "cut off": lambda cluster: cluster.isolate(cluster.primary),
    "failover": lambda cluster: cluster.replica.call("CLUSTER", "FAILOVER"),
    "shutdown": lambda cluster: cluster.send(cluster.primary.host, "SHUTDOWN", "FAILOVER"),
}


@pytest.mark.parametrize("fault", FAULTS)
def test_a_change_of_primary_closes_old_connections_without_an_error_or_a_replay(cluster, fault):
    blocked = [client.send("BLPOP", "list", 0) for client in connect_everywhere(cluster)]
    writers = connect_everywhere(cluster)
    FAULTS[fault](cluster)
    for _ in range(50):
        for index, client in enumerate(writers):
            client.send("RPUSH", "log", f"{index} {cluster.simulation.now_us}")
        cluster.run(1)
    cluster.until(lambda: any(host.node.core.me.owned for host in cluster.replicas), 20_000)
    cluster.run(100)
    if fault == "hung":
        assert sum(client.is_closed for client in blocked) == 2
        cluster.primary.world.resume()
    cluster.until(lambda: all(client.is_closed for client in blocked + writers), 5000)
    assert [client.replies for client in blocked] == [[]] * 3
    replies = [reply for client in writers for reply in client.replies]
    # A write that no replica acknowledges in time gets that error on any port.
    assert [each for each in replies if not isinstance(each, int) and b"UNCERTAIN" not in each] == []
    log = Client(cluster, cluster.replica).call("LRANGE", "log", 0, -1)
    assert len(set(log)) == len(log) >= sum(isinstance(each, int) for each in replies)


@pytest.mark.parametrize("fault", ["killed", "hung", "cut off"])
def test_new_connections_wait_for_the_election(cluster, fault):
    connect_everywhere(cluster)
    cluster.write()
    FAULTS[fault](cluster)
    clients = [Client(cluster, host).send("INCR", "n") for host in cluster.replicas * 2]
    assert sorted(client.reply() for client in clients) == [1, 2, 3, 4]


@pytest.mark.parametrize("fault", ["failover", "shutdown"])
def test_new_connections_wait_for_a_planned_failover(cluster, fault):
    connect_everywhere(cluster)
    cluster.network.conditions.latency_us = 10_000
    FAULTS[fault](cluster)
    cluster.until(lambda: cluster.primary.node.server.paused(writes=True), 1000)
    clients = [Client(cluster, host).send("INCR", "n") for host in cluster.hosts]
    assert {client.reply() for client in clients} == {1, 2, 3}


def test_a_primary_that_admits_nobody_is_offered_one_client_at_a_time(monkeypatch):
    cluster = unsharded(standalone_wait_ms="1000")
    port, offers = cluster.primary.node.cluster.standalone, []
    monkeypatch.setattr(port, "_admits", lambda: offers.append(1))
    clients = [Client(cluster, cluster.replica).send("PING") for _ in range(50)]
    offers.clear()
    assert clients[0].reply().endswith(b"it is in a failover or has no in-sync replica yet")
    assert len(offers) < 100
    clients = [Client(cluster, cluster.replica).send("PING") for _ in range(50)]
    monkeypatch.undo()
    cluster.run(50)
    assert [client.replies for client in clients] == [[b"PONG"]] * 50


def test_a_half_closed_client_waits_for_a_primary_like_any_other(cluster):
    cluster.isolate(cluster.replica)
    cluster.run(6000)
    client = Client(cluster, cluster.replica).send("SET", "k", "v")
    client.half_close()
    cluster.run(1100)
    cluster.network.heal()
    assert client.reply() == b"OK"


def test_a_tls_client_never_uses_a_plaintext_tunnel(cluster):
    connect_everywhere(cluster)
    port = cluster.replica.node.cluster.standalone
    cluster.replica.world.listen(cluster.replica.host, 6380, lambda: port.accept(by_tls=True))
    assert b"tls-cluster is off" in Client(cluster, cluster.replica, 6380).reply()


def test_waiting_ends_with_an_error_and_the_request_is_dropped():
    cluster = unsharded(standalone_wait_ms="2000")
    cluster.isolate(cluster.replica)
    cluster.run(6000)
    client = Client(cluster, cluster.replica).send("SET", "k", "v")
    cluster.run(1900)
    assert client.replies == []
    assert info_fields(cluster.replica.call("INFO"))["relay_waiting_connections"] == "1"
    assert client.reply().startswith(b"MASTERDOWN No primary is available: the primary is unreachable")
    assert client.reply() is None
    assert info_fields(cluster.replica.call("INFO"))["relay_wait_timeouts"] == "1"
    cluster.network.heal()
    cluster.settle()
    assert Client(cluster, cluster.replica).call("GET", "k") is None


def test_a_relay_that_has_lost_only_the_primary_disconnects_its_clients(cluster):
    client = Client(cluster, cluster.replica).send("BLPOP", "list", 0)
    cluster.run(20)
    cluster.network.cut([cluster.replica.host], [cluster.primary.host])
    cluster.until(lambda: client.is_closed, 8000)
    cluster.until(lambda: not cluster.primary.node.server.waiters.all, 8000)


def test_clients_wait_through_a_restart_of_all_nodes():
    cluster = unsharded(appendonly="yes", appendfsync="always")
    Client(cluster, cluster.replica).call("SET", "k", "v")
    cluster.restart(*cluster.hosts)
    clients = [Client(cluster, host).send("GET", "k") for host in cluster.hosts]
    assert [client.reply() for client in clients] == [b"v"] * 3


def test_values_larger_than_the_window_pass_both_ways(cluster):
    client, value = Client(cluster, cluster.replica), bytes(range(251)) * (WINDOW_BYTES // 40)
    client.send("SET", "k", value).send("GET", "k").send("QUIT")
    assert [client.reply() for _ in range(4)] == [b"OK", value, b"OK", None]
