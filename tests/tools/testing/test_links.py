"""Tests the fault-injecting proxy, with plain sockets in place of two nodes."""

from __future__ import annotations

import socket
import time
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path
from typing import NamedTuple

import pytest

from starling.tools.lib.local.cluster import HOST
from starling.tools.lib.local.ports import BUS_OFFSET, free_port
from starling.tools.testing.links import RESENT_AFTER_S
from starling.tools.testing.network import Network, own_address
from tests.support.platforms import needs_other_loopbacks

pytestmark = needs_other_loopbacks

FIRST, SECOND = own_address(0), own_address(1)
PARTITIONED = {FIRST: 0, SECOND: 1}
TIMEOUT_S = 20.0
SOON_S = 0.1
"""How long a test waits for data from the proxy before concluding that none will arrive."""


class Pair(NamedTuple):
    network: Network
    near: socket.socket
    far: socket.socket
    """`near` and `far` are the two ends of a connection from the first node to the second."""
    buses: tuple[socket.socket, socket.socket]
    second_bus: tuple[str, int]


@pytest.fixture
def pair(tmp_path: Path) -> Iterator[Pair]:
    with ExitStack() as stack:
        network = Network(tmp_path)
        stack.callback(network.close)
        port = free_port(2)
        buses = tuple(stack.enter_context(socket.socket(type=socket.SOCK_DGRAM)) for _ in range(2))
        for number, (node, bus) in enumerate(zip((FIRST, SECOND), buses, strict=True)):
            network.call("add_node", node, port + number)
            bus.bind((HOST, port + number + BUS_OFFSET))
        with socket.create_server((HOST, port + 1)) as listener:
            near = stack.enter_context(socket.create_connection((SECOND, port + 1), None, (FIRST, 0)))
            far, (opener, _) = listener.accept()
            stack.enter_context(far)
        assert opener == FIRST
        for each in (near, far, *buses):
            each.settimeout(TIMEOUT_S)
        yield Pair(network, near, far, (buses[0], buses[1]), (SECOND, port + 1 + BUS_OFFSET))


def arrives_after_s(sender: socket.socket, receiver: socket.socket) -> float:
    began_s = time.monotonic()
    sender.sendall(b"hello")
    assert receiver.recv(100) == b"hello"
    return time.monotonic() - began_s


def test_partition_stalls_a_connection_until_it_heals(pair: Pair) -> None:
    arrives_after_s(pair.near, pair.far)
    pair.network.call("set_faults", PARTITIONED, 0, 0)
    pair.near.sendall(b"from the first")
    pair.far.sendall(b"from the second")
    for end in (pair.near, pair.far):
        end.settimeout(SOON_S)
        with pytest.raises(TimeoutError):
            end.recv(100)
        end.settimeout(TIMEOUT_S)
    pair.network.call("set_faults", {}, 0, 0)
    assert pair.far.recv(100) == b"from the first"
    assert pair.near.recv(100) == b"from the second"
    pair.near.close()
    assert pair.far.recv(100) == b""


def test_datagrams_come_from_the_senders_announced_address(pair: Pair) -> None:
    first, second = pair.buses
    first.sendto(b"ping", pair.second_bus)
    assert second.recvfrom(100) == (b"ping", (FIRST, first.getsockname()[1]))
    second.settimeout(SOON_S)
    for faults in ((PARTITIONED, 0, 0), ({}, 0, 1)):
        pair.network.call("set_faults", *faults)
        first.sendto(b"ping", pair.second_bus)
        with pytest.raises(TimeoutError):
            second.recv(100)


def test_delay_applies_in_both_directions(pair: Pair) -> None:
    pair.network.call("set_faults", {}, 0.1, 0)
    # The loop's timers count in milliseconds, and may be one early.
    assert arrives_after_s(pair.near, pair.far) > 0.098
    assert arrives_after_s(pair.far, pair.near) > 0.098


def test_dropped_tcp_data_arrives_after_a_retransmission_delay(pair: Pair) -> None:
    pair.network.call("set_faults", {}, 0, 1)
    assert arrives_after_s(pair.near, pair.far) >= RESENT_AFTER_S


def test_backpressure_during_a_partition_loses_no_data(pair: Pair) -> None:
    data = bytes(range(256)) * 100_000
    pair.network.call("set_faults", PARTITIONED, 0, 0)
    pair.near.settimeout(SOON_S)
    sent = 0
    with pytest.raises(TimeoutError):
        while sent < len(data):
            sent += pair.near.send(data[sent:])
    pair.network.call("set_faults", {}, 0, 0)
    received = b""
    while len(received) < sent:
        received += pair.far.recv(1 << 20)
    assert received == data[:sent]
