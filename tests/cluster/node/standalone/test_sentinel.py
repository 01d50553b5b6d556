"""Tests for sentinel-port and standalone-replica-port in a simulated cluster."""

import pytest

from starling.cluster.node.clients.ports import StartError
from starling.protocol.resp.primitives import encode_command
from starling.tools.lib.client.connection import as_dict
from starling.tools.sim.nodes.cluster import PORT, SimCluster
from tests.cluster.node.lifecycle.sickness import fail_saves
from tests.cluster.node.simulated import break_link, config_set, info_fields
from tests.cluster.node.standalone.clients import STANDALONE, Client
from tests.cluster.node.standalone.sentinels import NAME, READS, SENTINEL, address, address_of, ask, monitored

pytestmark = pytest.mark.slow


def listed(cluster, host, *args):
    """Returns the flags of each instance, by host and port."""
    maps = [as_dict(each) for each in ask(cluster, host, "SENTINEL", *args)]
    return {(each[b"ip"].decode(), int(each[b"port"])): each[b"flags"].decode() for each in maps}


def subscriber(cluster, host, port=SENTINEL):
    client = Client(cluster, host, port)
    assert client.call("PSUBSCRIBE", "*") == [b"psubscribe", b"*", 1]
    return client


def events(client, channel):
    return [each[3].decode() for each in client.replies if each[2] == channel.encode()]


def switch(old, new):
    return f"{NAME} {old.host} {STANDALONE} {new.host} {STANDALONE}"


def test_every_node_lists_the_instances():
    cluster = monitored(4)
    for host in cluster.hosts:
        assert address(cluster, host) == address_of(cluster.primary)
        replicas = {(each.host, STANDALONE): "slave" for each in cluster.replicas}
        assert listed(cluster, host, "REPLICAS", NAME) == replicas
        others = {(each.host, SENTINEL): "sentinel" for each in cluster.hosts if each is not host}
        assert listed(cluster, host, "SENTINELS", NAME) == others
        assert ask(cluster, host, "SENTINEL", "CKQUORUM", NAME).startswith(b"OK 3 usable")


def test_a_killed_primary_is_announced_once_and_returns_as_a_replica():
    cluster = monitored()
    old, clients = cluster.primary, [subscriber(cluster, each) for each in cluster.replicas]
    old.crash()
    cluster.until(lambda: all(events(each, "+switch-master") for each in clients), 30_000)
    new = cluster.owner()
    assert address(cluster, cluster.replica) == address_of(new)
    assert listed(cluster, new, "REPLICAS", NAME)[old.host, STANDALONE] == "s_down,slave,disconnected"
    old.start()
    details = f"slave {old.host}:{STANDALONE} {old.host} {STANDALONE} @ {NAME} {new.host} {STANDALONE}"
    cluster.until(lambda: all(details in events(each, "-sdown") for each in clients), 30_000)
    for client in clients:
        assert events(client, "+switch-master") == [switch(old, new)]
        assert details in events(client, "+slave")


@pytest.mark.parametrize("role", ["primary", "replica"])
def test_a_node_that_is_cut_off_sends_clients_to_the_next_sentinel(role):
    cluster = monitored()
    host = getattr(cluster, role)
    cluster.isolate(host)
    cluster.until(lambda: not host.node.core.is_ok, 30_000)
    cluster.run(1500)
    assert address(cluster, host) is None
    for flags in (listed(cluster, host, "MASTERS") | listed(cluster, host, "REPLICAS", NAME)).values():
        assert flags.startswith("s_down,")
    assert ask(cluster, host, "SENTINEL", "CKQUORUM", NAME).startswith(b"NOQUORUM 1 usable")
    assert ask(cluster, host, "SENTINEL", "FAILOVER", NAME).startswith(b"NOGOODSLAVE")
    cluster.network.heal()
    cluster.settle()
    assert address(cluster, host) == address_of(cluster.owner())


def test_a_node_without_a_cluster_monitors_nothing():
    cluster = monitored()
    cluster.changed["cluster-seeds"] = "10.0.0.99:7000"
    host = cluster.add_host()
    assert address(cluster, host) is None
    assert ask(cluster, host, "SENTINEL", "MASTERS") == []
    assert ask(cluster, host, "ROLE") == [b"sentinel", []]
    assert info_fields(ask(cluster, host, "INFO"))["sentinel_masters"] == "0"


def write_until_closed(cluster, count):
    """Keeps a request in flight to the primary. Returns how many were acknowledged."""
    client, acknowledged = Client(cluster, cluster.owner()), 0
    while isinstance(reply := client.call("INCR", "n"), int) and reply < count:
        acknowledged = reply
    return acknowledged


@pytest.mark.parametrize("asked", ["primary", "replica", "spare", "all"])
def test_a_planned_failover_happens_once_and_loses_nothing(asked):
    cluster = monitored(4, cluster_write_acks="0")
    old = cluster.primary
    spares = [each for each in cluster.hosts if each is not old and each not in cluster.replicas]
    hosts = {"primary": [old], "replica": [cluster.replica], "spare": spares, "all": cluster.hosts}[asked]
    listeners = [subscriber(cluster, each) for each in cluster.hosts]
    clients = [Client(cluster, each, SENTINEL) for each in hosts]
    for client in clients:
        client.send("SENTINEL", "FAILOVER", NAME).send("SENTINEL", "FAILOVER", NAME)
    acknowledged = write_until_closed(cluster, 5000)
    cluster.run(6000)
    assert clients[0].replies == [b"OK", b"INPROG Failover already in progress"]
    assert int(cluster.owner().call("GET", "n")) >= acknowledged > 0
    for listener in listeners:
        assert events(listener, "+switch-master") == [switch(old, cluster.owner())]


def test_writes_stay_paused_when_a_second_replica_asks_for_a_manual_failover():
    cluster = monitored(cluster_write_acks="0")
    first, second = cluster.replicas
    writer = Client(cluster, cluster.primary)
    # The first replica gets the primary's offset, and then cannot finish its election.
    first.call("CLUSTER", "FAILOVER")
    cluster.until(lambda: cluster.primary.node.server.paused(writes=True), 1000)
    cluster.isolate(first)
    writer.send("SET", "late", "1")
    cluster.run(20)
    second.call("CLUSTER", "FAILOVER")
    assert writer.reply() is None


def test_the_announced_primary_accepts_writes_at_once():
    cluster = monitored()
    listener = subscriber(cluster, cluster.replica)
    ask(cluster, cluster.replica, "SENTINEL", "FAILOVER", NAME)
    cluster.until(lambda: events(listener, "+switch-master"), 1000)
    assert Client(cluster, cluster.owner()).call("SET", "k", "v") == b"OK"


def test_a_failover_needs_a_replica_that_allows_it():
    cluster = monitored(cluster_replica_no_failover="yes")
    for host in cluster.hosts:
        assert ask(cluster, host, "SENTINEL", "FAILOVER", NAME).startswith(b"NOGOODSLAVE")


def test_channels_do_not_mix():
    cluster = monitored()
    sentinel, application = (subscriber(cluster, cluster.replica, port) for port in (SENTINEL, 7000))
    cluster.primary.call("PUBLISH", "+switch-master", "from an application")
    assert ask(cluster, cluster.replica, "PUBLISH", "+switch-master", "x").startswith(b"ERR Only HELLO")
    assert cluster.replica.call("PUBSUB", "NUMPAT") == 1
    ask(cluster, cluster.replica, "SENTINEL", "FAILOVER", NAME)
    cluster.run(1000)
    assert events(application, "+switch-master") == ["from an application"]
    assert events(sentinel, "+switch-master") == [switch(cluster.primary, cluster.owner())]


def test_no_other_command_works_and_the_main_port_has_no_sentinel_command():
    cluster = monitored()
    assert cluster.primary.call("SET", "k", "v") == b"OK"
    assert cluster.primary.call("SENTINEL", "MASTERS").startswith(b"ERR unknown command")
    client = Client(cluster, cluster.primary, SENTINEL)
    allowed = b"ping auth quit hello role info client publish subscribe psubscribe unsubscribe punsubscribe"
    for name in cluster.primary.node.engine.specs().keys() - {*allowed.split(), b"acl", b"command"}:
        assert client.call(name, "k").startswith(b"ERR unknown command"), name
    for request in ("CLIENT PAUSE 1000", "CLIENT UNBLOCK 1", "ACL LIST", "ACL SETUSER a"):
        assert client.call(*request.split()).startswith(b"ERR unknown subcommand")
    assert client.call("SENTINEL", "set", NAME, "quorum", "1").startswith(
        b"ERR SENTINEL SET is not supported"
    )


def test_a_tracking_client_learns_nothing_about_the_keys_and_has_few_prefixes():
    cluster = monitored()
    client = Client(cluster, cluster.primary, SENTINEL)
    client.call("HELLO", "3")
    assert client.call("CLIENT", "TRACKING", "ON", "BCAST") == b"OK"
    before = list(client.replies)
    assert cluster.primary.call("SET", "secret", "v") == cluster.primary.call("FLUSHALL") == b"OK"
    cluster.simulation.run_for(200)
    assert list(client.replies) == before
    assert client.call("CLIENT", "TRACKING", "OFF") == b"OK"
    replies = [client.call("CLIENT", "TRACKING", "ON", "BCAST", "PREFIX", f"{n}:") for n in range(130)]
    assert replies.count(b"OK") == 128


def test_admin_commands_need_permission_and_reach_only_sentinel_clients():
    cluster = monitored()
    host = cluster.primary
    application = Client(cluster, host, STANDALONE)
    assert host.call("ACL", "SETUSER", "app", "on", ">pw", "+get") == b"OK"
    config_set([host], "requirepass", "pw")
    client, other = (Client(cluster, host, SENTINEL) for _ in range(2))
    assert other.call("PING") == b"PONG"
    for error, next_user in ((b"NOAUTH", "app"), (b"NOPERM", "default")):
        assert client.call("CLIENT", "LIST").startswith(error)
        assert client.call("CLIENT", "KILL", "TYPE", "normal").startswith(error)
        assert client.call("CLIENT", "NO-EVICT", "ON") == b"OK"
        assert b" flags=N " in client.call("CLIENT", "INFO")
        assert client.call("AUTH", next_user, "pw") == b"OK"
    assert client.call("CLIENT", "NO-EVICT", "ON") == b"OK"
    listing = client.call("CLIENT", "LIST")
    assert (listing.count(b"\n"), listing.count(b" flags=e ")) == (2, 1)
    assert client.call("CLIENT", "KILL", "TYPE", "normal") == 1
    assert application.call("AUTH", "pw") == b"OK"


def test_a_paused_node_answers():
    cluster = monitored()
    cluster.primary.call("CLIENT", "PAUSE", "100000", "ALL")
    assert address(cluster, cluster.primary) == address_of(cluster.primary)


def test_discovery_needs_no_password_but_a_failover_does():
    cluster = monitored()
    host = cluster.replica
    listener = subscriber(cluster, host)
    host.call("ACL", "SETUSER", "app", "on", ">pw", "~*", "+@all", "-@dangerous")
    admin = cluster.client(host.host)
    admin.call("ACL", "SETUSER", "default", ">secret", "resetchannels")
    client = Client(cluster, host, SENTINEL)
    assert client.call("HELLO", "3")[b"mode"] == b"sentinel"
    assert address(cluster, host) == address_of(cluster.primary)
    assert client.call("SENTINEL", "FAILOVER", NAME).startswith(b"NOAUTH")
    assert client.call("AUTH", "wrong").startswith(b"WRONGPASS")
    assert client.call("AUTH", "app", "pw") == b"OK"
    assert client.call("SENTINEL", "FAILOVER", NAME).startswith(b"NOPERM")
    admin.call("CONFIG", "SET", "sentinel-require-auth", "yes")
    for request in (["PING"], ["HELLO", "3"], ["SENTINEL", "MASTERS"], ["SUBSCRIBE", "a"]):
        assert ask(cluster, host, *request).startswith(b"NOAUTH")
    assert client.call("SENTINEL", "GET-MASTER-ADDR-BY-NAME", NAME) == address_of(cluster.primary)
    assert client.call("AUTH", "secret") == client.call("SENTINEL", "FAILOVER", NAME) == b"OK"
    assert not listener.is_closed


def test_protected_mode_applies():
    cluster = monitored()
    cluster.replica.node.options.protected_mode = True  # As its files would; a command is refused.
    assert Client(cluster, cluster.replica, SENTINEL).reply().startswith(b"DENIED")


def test_a_client_holds_little_memory():
    cluster = monitored()
    client = Client(cluster, cluster.replica, SENTINEL)
    assert client.call("SUBSCRIBE", "x" * 129).startswith(b"ERR sentinel-port allows")
    assert client.call("SUBSCRIBE", *range(129)).startswith(b"ERR sentinel-port allows")
    client.link.pause_reading()
    client.link.write(encode_command([b"PING", b"x" * 10_000]) * 500)
    cluster.until(lambda: cluster.replica.node.clients.closed_for_output == 1, 5000)


def test_announced_names_and_ports_are_used():
    cluster = monitored(cluster_preferred_endpoint_type="hostname")
    primary, (replica, other) = cluster.primary, cluster.replicas
    assert address(cluster, replica) == address_of(primary)
    primary.call("CONFIG", "SET", "cluster-announce-hostname", "db", "standalone-announce-port", "16379")
    primary.call("CONFIG", "SET", "sentinel-announce-port", "36379")
    other.call("CONFIG", "SET", "sentinel-port", "0")
    replica.call("CONFIG", "SET", "sentinel-master-name", "orders")
    cluster.run(1000)
    assert address(cluster, replica) is None
    assert listed(cluster, replica, "MASTERS") == {("db", 16379): "master"}
    assert listed(cluster, replica, "SENTINELS", "orders") == {("db", 36379): "sentinel"}
    assert replica.call("CONFIG", "SET", "sentinel-master-name", "a b").startswith(b"ERR")


def test_a_primary_without_a_standalone_port_is_reached_through_the_relay():
    cluster = monitored()
    assert b"needs standalone-port" in cluster.primary.call("CONFIG", "SET", "standalone-port", "0")
    assert cluster.primary.call("CONFIG", "SET", "sentinel-port", "0", "standalone-port", "0") == b"OK"
    cluster.run(1000)
    assert address(cluster, cluster.replica) == address_of(cluster.replica)
    with pytest.raises(StartError, match="sentinel-port needs standalone-port"):
        SimCluster(1, 1, sentinel_port=str(SENTINEL))


def test_the_replica_port_serves_reads_in_any_role():
    cluster = monitored(standalone_replica_port=str(READS))
    assert listed(cluster, cluster.primary, "REPLICAS", NAME).keys() == {
        (each.host, READS) for each in cluster.replicas
    }
    Client(cluster, cluster.primary).call("MSET", "a", "1", "b", "2")
    cluster.run(1500)
    clients = {host: Client(cluster, host, READS) for host in cluster.hosts}
    ask(cluster, cluster.primary, "SENTINEL", "FAILOVER", NAME)
    cluster.run(2500)
    for host in (each for each in cluster.hosts if each is not cluster.owner()):
        client = clients[host]
        assert (client.info()["role"], client.info()["redis_mode"]) == ("slave", "standalone")
        assert client.call("RESET") == b"RESET"
        assert client.call("MGET", "a", "b") == [b"1", b"2"]
        assert client.call("EVAL", "return redis.call('GET', KEYS[1])", 1, "a") == b"1"
        host.call("CONFIG", "SET", "replica-read-only", "no")
        assert client.call("SET", "a", "3").startswith(b"READONLY")


def test_every_node_reports_broken_replication_links():
    cluster = monitored(4, cluster_write_acks="0")

    def statuses():
        found = [each for host in cluster.hosts for each in ask(cluster, host, "SENTINEL", "REPLICAS", NAME)]
        return {each[each.index(b"master-link-status") + 1] for each in found}

    assert statuses() == {b"ok"}
    for host in cluster.replicas:
        break_link(host)
    cluster.run(200)
    assert statuses() == {b"err"}
    for host in cluster.hosts:
        assert ask(cluster, host, "SENTINEL", "FAILOVER", NAME).startswith(b"NOGOODSLAVE")
    config_set(cluster.replicas, "masterauth", "")
    cluster.settle()
    assert statuses() == {b"ok"}


def test_replicas_with_failed_disks_are_flagged_only_while_a_node_is_healthy():
    cluster = monitored()
    fail_saves(cluster, *cluster.replicas)
    assert all("s_down" in each for each in listed(cluster, cluster.primary, "REPLICAS", NAME).values())
    fail_saves(cluster, cluster.primary)
    assert [*listed(cluster, cluster.primary, "REPLICAS", NAME).values()] == ["slave"] * 2


@pytest.mark.parametrize("acks", ["0", "1"])
@pytest.mark.parametrize("port", [PORT, READS])
def test_a_script_paused_by_a_failover_runs_after_the_demotion(port, acks):
    cluster = monitored(standalone_replica_port=str(READS), cluster_write_acks=acks)
    calls = ("'SET', 'a', 1", "'FLUSHALL'")
    clients = [Client(cluster, cluster.primary, port) for _ in calls]
    cluster.run(1500)
    cluster.replica.call("CLUSTER", "FAILOVER")
    cluster.until(lambda: cluster.primary.node.server.is_paused_for("failover"), 1000)
    for client, call in zip(clients, calls, strict=True):
        client.send("EVAL", f"return redis.call({call})", 0)
    cluster.until(lambda: all(client.replies for client in clients), 5000)
    assert [client.replies[0][:8] for client in clients] == [b"READONLY"] * 2
