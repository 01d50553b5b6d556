"""Tests the send queue limit and the opening handshake of the cluster bus's TCP connections.

Message delivery is tested in test_bus.py and test_encrypted_bus.py.
"""

from __future__ import annotations

import pytest

from starling.protocol.gossip.codec import encode
from tests.cluster.node.bus.bus_pair import FIRST, SECOND, BusPair, large_view, probe


def test_the_send_queue_of_a_link_is_limited() -> None:
    pair = BusPair()
    size = len(encode(large_view()))
    pair.buses[0].sendbuf_limit = 2 * size
    for _ in range(5):
        pair.buses[0].send(SECOND, large_view())
    (link,) = pair.buses[0].describe()
    assert link.unsent_bytes == 3 * size
    pair.simulation.run_for(50)
    assert pair.got[1] == [(FIRST._replace(by_link=True), large_view())] * 3
    assert pair.buses[0].stats.frames_dropped == 2


@pytest.mark.parametrize("first", [b"GET / HTTP/1.1\r\n", b"STARLNG9\x42\x68", b"\0"])
def test_a_peer_that_is_not_a_node_is_disconnected_at_once(first: bytes) -> None:
    pair = BusPair()
    outsider = pair.connect_outsider(first)
    assert not outsider.is_open
    assert not outsider.response
    assert pair.buses[1].stats.corrupt == 1


def test_tls_on_a_plain_bus_port_gets_a_specific_log_line() -> None:
    pair = BusPair()
    pair.connect_outsider(b"\x16\x03\x01\x02\x00\x01")
    assert pair.logged(1)[0].endswith(": unexpected TLS; check tls-cluster")


def test_a_link_is_listed_once_its_handshake_is_complete() -> None:
    pair = BusPair()
    assert pair.connect_outsider(b"STARLNG2\x42").is_open
    assert pair.buses[1].describe() == []
    pair.send(probe())
    (link,) = pair.buses[1].describe()
    assert (link.host, link.bus_port) == FIRST[:2]
