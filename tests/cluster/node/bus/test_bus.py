from __future__ import annotations

import socket
import subprocess
import sys

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from starling.cluster.core.effects import Address
from starling.cluster.node.bus.bus import LINK_IDLE_MS, Bus
from starling.cluster.node.os.world import OsWorld
from starling.cluster.node.runtime.log import Log
from starling.protocol.gossip.codec import encode
from starling.protocol.gossip.envelope import ENCRYPTED_LINK, HELLO_BYTES, KEYED_LINK, PLAIN_LINK
from starling.protocol.gossip.messages import Message, PauseRequest, Probe
from starling.tools.sim.nodes.world import SimDisk, SimWorld
from tests.cluster.node.bus.bus_pair import BUS_PORT, IDS, SECRET, BusPair, count_links, large_view, probe
from tests.cluster.node.loops import run_until
from tests.cluster.node.os.tls_options import options
from tests.cluster.node.single import HOST, SingleNode
from tests.support.certificates import Certificates


def test_close_links_closes_only_the_given_direction() -> None:
    pair = BusPair()
    one, other = pair.buses
    first, second = ("10.0.0.1", BUS_PORT), ("10.0.0.2", BUS_PORT)
    pair.send(large_view())
    one.close_links(*second, to=False, from_=True)
    other.close_links(*first, to=True, from_=False)
    pair.simulation.run_for(50)
    assert (count_links(one), count_links(other)) == (1, 1)
    other.close_links(*first, to=False, from_=True)
    pair.simulation.run_for(50)
    assert (count_links(one), count_links(other)) == (0, 0)
    pair.send(large_view())
    one.close_links(*second, to=True, from_=False)
    pair.simulation.run_for(50)
    assert (count_links(one), count_links(other)) == (0, 0)


def test_small_messages_use_udp_and_large_or_reliable_ones_use_tcp() -> None:
    pair = BusPair()
    probe = Probe(IDS[0], 1, 7, 0, 0, 0)
    pair.send(probe)  # The first message negotiates the datagram keys.
    assert pair.send(probe) == [(Address("10.0.0.1", BUS_PORT), probe)] * 2
    assert pair.buses[0].stats.datagrams_sent == 1
    assert pair.send(large_view())[-1] == (Address("10.0.0.1", BUS_PORT, by_link=True), large_view())
    assert count_links(pair.buses[0]) == 1
    pause = PauseRequest(IDS[0], 1)
    assert pair.send(pause, reliable=True)[-1] == (Address("10.0.0.1", BUS_PORT, by_link=True), pause)
    assert pair.buses[0].stats.link_frames_sent == 3
    assert pair.buses[1].stats.link_frames_received == 3


def test_both_ends_count_the_same_bytes() -> None:
    pair = BusPair()
    probe = Probe(IDS[0], 1, 7, 0, 0, 0)
    pair.send(large_view())
    pair.send(probe)
    pair.send(probe, reliable=True)
    overhead_bytes = HELLO_BYTES + 34 + 2 * 21
    expected = 2 * len(encode(probe)) + len(encode(large_view())) + overhead_bytes
    assert pair.buses[0].stats.bytes_sent == pair.buses[1].stats.bytes_received == expected
    fields = pair.buses[1].stats.info_fields()
    assert fields["cluster_stats_bytes_received"] == expected
    assert fields["cluster_stats_datagrams_received"] == 1
    assert fields["cluster_stats_link_frames_received"] == 2
    sent = pair.buses[0].stats.info_fields()
    assert sent["cluster_stats_bytes_ping_sent"] == 2 * len(encode(probe))
    assert fields["cluster_stats_bytes_ping_received"] == 2 * len(encode(probe))
    assert fields["cluster_stats_bytes_view_received"] == len(encode(large_view()))


class ManyAddresses(SimWorld):
    """A simulated machine with several IP addresses, which sends to each peer 10.0.x.y from its local address
    10.1.x.y.
    """

    def _bind_address(self, host: str) -> str:
        return host

    def address_towards(self, host: str, /) -> str:
        return host.replace("10.0.", "10.1.")


def test_every_bind_address_receives_datagrams_and_sending_follows_the_route() -> None:
    pair = BusPair()
    world = ManyAddresses(pair.simulation, pair.network, "10.1.0.1", SimDisk(), 0)
    got: list[Message] = []
    bus = Bus(world, Log(world.log, world.unix_ms, 1), lambda _, message: got.append(message))
    bus.set_secrets(SECRET, by_tls=False)
    bus.identify("c" * 40)
    bus.open(("127.0.0.1", "10.1.0.1", "10.1.0.2"), BUS_PORT)
    probe = Probe(IDS[0], 1, 7, 0, 0, 0)
    pair.buses[0].send(Address("10.1.0.1", BUS_PORT), probe)
    bus.send(Address("10.0.0.2", BUS_PORT), probe)
    pair.simulation.run_for(50)
    for host in ("127.0.0.1", "10.1.0.1", "10.1.0.2"):
        pair.buses[0].send(Address(host, BUS_PORT), probe, receiver="c" * 40)
    pair.simulation.run_for(50)
    assert (got, bus.stats.datagrams_received) == ([probe] * 4, 3)
    bus.send(Address("10.0.0.2", BUS_PORT), probe)
    pair.simulation.run_for(50)
    assert pair.got[1][1:] == [(Address("10.1.0.2", BUS_PORT), probe)]


def test_an_idle_link_is_closed_and_opened_again_when_needed() -> None:
    pair = BusPair()
    pair.send(large_view())
    pair.simulation.run_for(LINK_IDLE_MS + 1000)
    for bus in pair.buses:
        bus.tick()
    pair.simulation.run_for(50)
    assert [count_links(bus) for bus in pair.buses] == [0, 0]
    assert len(pair.send(large_view())) == 2


def test_a_link_to_an_unreachable_address_is_closed() -> None:
    pair = BusPair()
    pair.buses[0].send(Address("10.0.0.3", BUS_PORT), large_view())
    pair.simulation.run_for(100)
    assert count_links(pair.buses[0]) == 0


def test_frames_sent_during_a_partition_arrive_in_order_after_it_heals() -> None:
    pair = BusPair()
    pair.send(large_view())
    pair.network.cut(["10.0.0.1"], ["10.0.0.2"])
    for number in range(5):
        pair.send(Probe(IDS[0], 1, number, 0, 0, 0), reliable=True)
    assert len(pair.got[1]) == 1
    pair.network.heal()
    pair.simulation.run_for(1000)
    numbers = [message.number for _, message in pair.got[1] if isinstance(message, Probe)]
    assert numbers == [0, 1, 2, 3, 4]


@settings(max_examples=60, deadline=None)
@given(
    chunks=st.lists(st.binary(min_size=1, max_size=200), min_size=1, max_size=5),
    start=st.sampled_from([b"", PLAIN_LINK, ENCRYPTED_LINK, KEYED_LINK]),
)
def test_random_bytes_on_the_bus_port_do_not_affect_the_node(chunks: list[bytes], start: bytes) -> None:
    single = SingleNode(cluster_enabled="yes")
    raw = single.connect(BUS_PORT)
    for chunk in [start, *chunks]:
        if raw.link is not None and chunk:
            raw.link.write(chunk)
        single.network.send_datagram(chunk, ("10.9.9.9", 1), (HOST, BUS_PORT))
    single.simulation.run_for(50)
    assert single.node.cluster.bus is not None
    assert single.node.cluster.bus.stats.unauthenticated >= len(chunks)
    assert single.connect().send(b"PING\r\n") == b"+PONG\r\n"


def test_a_flood_of_malformed_links_is_logged_once_a_second() -> None:
    pair = BusPair()
    for _ in range(150):
        pair.connect_outsider(b"noise")
    assert 2 <= len(pair.logged(1)) <= 5
    assert pair.buses[1].stats.corrupt == 150


@pytest.mark.slow
def test_cryptography_is_not_imported_at_startup() -> None:
    code = "import sys, starling.cluster.node.process; sys.exit('cryptography' in sys.modules)"
    assert subprocess.run([sys.executable, "-c", code], check=False).returncode == 0


def test_both_ends_log_the_peer_address_when_a_certificate_is_rejected(
    world: OsWorld, certificates: Certificates
) -> None:
    untrusted = certificates.untrusted
    presented = {
        "tls_client_cert_file": str(untrusted.certificate),
        "tls_client_key_file": str(untrusted.key),
    }
    world.use_tls(options(certificates, **presented))
    logs: list[list[str]] = [[], []]
    buses = [Bus(world, Log(lines.append, world.unix_ms, 1), lambda *_: None) for lines in logs]
    with socket.create_server(("127.0.0.1", 0)) as free:
        port = free.getsockname()[1]
    buses[1].set_secrets((), by_tls=True)
    buses[1].open(("127.0.0.1",), port)
    buses[0].set_secrets((), by_tls=True)
    buses[0].send(Address("127.0.0.1", port), probe())
    run_until(world, lambda: all(logs))
    assert f"Connection with the node at cluster bus 127.0.0.1:{port} failed: SSL: " in logs[0][0]
    assert "Error accepting cluster node connection: SSL: certificate verify failed: " in logs[1][0]
    assert "(addr=127.0.0.1:" in logs[1][0]
    buses[1].close()
