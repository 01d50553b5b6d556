"""Tests the limits on clients without a password, on every port."""

import pytest

from starling.cluster.node.bus import bus
from starling.cluster.node.bus.crypto import make_hello
from starling.protocol.gossip.envelope import KEYED_LINK
from starling.protocol.resp.primitives import encode_command
from starling.tools.lib.local.ports import free_port
from tests.cluster.node.bus.bus_pair import SECRET, BusPair, probe
from tests.cluster.node.single import PORT, SingleNode
from tests.cluster.node.standalone.clients import BUS, STANDALONE, Client
from tests.cluster.node.standalone.sentinels import READS, SENTINEL, address, address_of, monitored
from tests.e2e.sockets import dial

pytestmark = pytest.mark.slow

DATA_PORTS = [("primary", PORT), ("primary", STANDALONE), ("replica", STANDALONE), ("replica", READS)]
ALL_PORTS = [*DATA_PORTS, ("primary", SENTINEL)]


def protected(**settings):
    return monitored(requirepass="p", masterauth="p", standalone_replica_port=str(READS), **settings)


def logged_in(cluster, host, port=PORT):
    client = Client(cluster, host, port)
    assert client.call("AUTH", "p") == b"OK"
    return client


@pytest.mark.parametrize("acks", ["0", "1"])
def test_only_a_client_that_logs_in_may_have_much_output(acks):
    cluster = protected(cluster_write_acks=acks, sentinel_require_auth="yes")
    for role, port in ALL_PORTS:
        host = getattr(cluster, role)
        for first in (b"", b"AUTH p\r\nRESET\r\n"):
            client = Client(cluster, host, port)
            client.link.write(first + b"HELLO 3\r\n" * 4000)
            cluster.run(100)
            assert client.is_closed, (role, port, first)
        client = Client(cluster, host, port)
        client.link.write(b"HELLO 3\r\n" * 50 + b"AUTH p\r\n")
        client.send("PING", b"x" * 100_000)
        cluster.run(100)
        assert client.replies[50:] == [b"OK", b"x" * 100_000]


@pytest.mark.parametrize(("role", "port"), ALL_PORTS)
def test_incomplete_requests_share_one_budget(role, port):
    cluster = protected()
    host = getattr(cluster, role)
    idle, trusted = Client(cluster, host, port), logged_in(cluster, host)
    trusted.link.write(encode_command([b"PING", bytes(200_000)])[:-1])
    clients = [Client(cluster, host, port) for _ in range(60)]
    for client in clients:
        client.link.write(encode_command([bytes(16_000)] * 10)[:-1])
    cluster.run(200)
    assert 0 < sum(not each.is_closed for each in clients) * 160_000 < 5 << 20
    assert idle.call("AUTH", "p") == b"OK"
    assert not trusted.is_closed


@pytest.mark.parametrize(
    ("role", "port", "limited"),
    [*((role, port, role) for role, port in DATA_PORTS), ("replica", STANDALONE, "primary")],
)
def test_connections_that_have_not_logged_in_yield_to_new_ones(role, port, limited):
    cluster = protected()
    host = getattr(cluster, role)
    logged_in(cluster, getattr(cluster, limited)).call("CONFIG", "SET", "maxclients", 10)
    clients = [logged_in(cluster, host, port)]
    for _ in range(15):
        Client(cluster, host, port).call("PING")
    clients += [logged_in(cluster, host, port) for _ in range(5)]
    assert {each.call("PING") for each in clients} == {b"PONG"}
    assert len(getattr(cluster, limited).node.server.sessions) <= 11  # One is the link to the primary.


@pytest.mark.parametrize("sent", [b"", b"PING\r\n", b"SUBSCRIBE a\r\n"])
def test_the_sentinel_port_and_the_data_ports_do_not_lock_each_other_out(sent):
    cluster = monitored(maxclients="20")
    host = cluster.primary
    listener = Client(cluster, host, SENTINEL)
    listener.call("SUBSCRIBE", "+switch-master")
    for _ in range(30):
        Client(cluster, host, SENTINEL).link.write(sent)
    cluster.restart(cluster.replica)
    cluster.settle()
    assert Client(cluster, host, PORT).info()["connected_clients"] == "1"
    assert [Client(cluster, host).call("PING") for _ in range(20)].count(b"PONG") == 17
    together = [Client(cluster, host, SENTINEL) for _ in range(3)]
    assert {each.info()["connected_clients"] for each in together} == {"20"}
    assert address(cluster, host) == address_of(host)
    assert listener.is_closed == sent.startswith(b"SUBSCRIBE")


def test_a_password_does_not_limit_a_sentinel_client_to_ten_arguments():
    cluster = protected()
    client = Client(cluster, cluster.primary, SENTINEL).send("SUBSCRIBE", *range(128))
    assert [client.reply()[2] for _ in range(128)] == list(range(1, 129))


@pytest.mark.parametrize("sent", [b"POST / HTTP/1.1\r\n", b"HELLO 3\r\n" * 100], ids=["http", "unread"])
def test_the_log_cannot_be_flooded(sent):
    single = SingleNode(requirepass="p")
    before = len(single.world.lines)
    for _ in range(10):
        single.connect().send(sent)
    assert len(single.world.lines) == before + 1


def test_a_pipelined_login_that_waits_for_a_script_is_served(start):
    port = free_port()
    start("--port", str(port), "--requirepass", "p", "--busy-reply-threshold", "500").wait_for(
        "Ready to accept"
    )
    with dial(port) as scripted, dial(port) as waiting, waiting.makefile("rb") as replies:
        scripted.sendall(b"AUTH p\r\nEVAL 'while 1 do end' 0\r\n")
        assert scripted.recv(5) == b"+OK\r\n"
        waiting.sendall(b"AUTH p\r\n" + encode_command([b"SET", b"k", bytes(900_000)]))
        assert replies.readline() == b"+OK\r\n"
        assert replies.readline().startswith((b"-BUSY", b"+OK"))


def test_incomplete_first_bus_messages_share_one_budget(monkeypatch):
    hello = make_hello(SECRET[0].encode(), 1, bytes(32))
    pair, partial = BusPair(), hello + (5000).to_bytes(4) + bytes(4000)
    monkeypatch.setattr(bus, "HANDSHAKE_ALLOWANCE_BYTES", 100)
    monkeypatch.setattr(bus, "HANDSHAKING_BYTES_MAX", 2 * len(partial))
    assert [pair.connect_outsider(partial).is_open for _ in range(3)] == [True, True, False]
    assert pair.send(probe(), reliable=True)


def test_silent_bus_links_do_not_lock_out_members():
    cluster = monitored()
    for _ in range(bus.LINKS_MAX + 1):
        Client(cluster, cluster.primary, BUS).link.write(KEYED_LINK + b"\0\1")
    assert len(cluster.primary.node.cluster.bus.describe()) < 10


def test_a_client_that_logs_in_and_blocks_in_one_pipeline_is_not_replaced():
    single = SingleNode(requirepass="p", maxclients="1")
    blocked = single.connect()
    assert blocked.send(b"AUTH p\r\nBLPOP list 0\r\n") == b"+OK\r\n"
    assert single.connect().is_closed
    assert not blocked.is_closed
