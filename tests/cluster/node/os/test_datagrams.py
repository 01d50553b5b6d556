"""Tests datagrams.py, or its Cython version in the compiled build."""

from __future__ import annotations

import socket
from unittest.mock import Mock

import pytest

from starling.cluster.node.os.datagrams import receive
from starling.cluster.node.os.sockets import datagram_socket
from tests.support.platforms import needs_other_loopbacks


@pytest.mark.parametrize("host", ["127.0.0.1", "::1"])
def test_waiting_datagrams_are_returned_in_batches_with_their_sender(host: str) -> None:
    with datagram_socket(host, 0) as one, datagram_socket(host, 0) as two:
        assert receive(one, 10) == []
        sent = [b"", b"x", b"y" * 1442, *(b"%d" % at for at in range(150))]
        for data in sent:
            two.sendto(data, one.getsockname()[:2])
        port = two.getsockname()[1]
        first = receive(one, 128)
        found = first + receive(one, 128)
        assert len(first) in range(128, 128 + 64)
        assert found == [(data, host, port) for data in sent]


@needs_other_loopbacks
def test_interleaved_senders_are_distinguished() -> None:
    with (
        datagram_socket("127.0.0.1", 0) as one,
        datagram_socket("127.0.0.2", 0) as two,
        datagram_socket("127.0.0.3", 0) as three,
    ):
        senders = [two, three, three, two]
        for sender in senders:
            sender.sendto(b"x", one.getsockname())
        assert receive(one, 10) == [(b"x", *sender.getsockname()) for sender in senders]


def test_an_icmp_error_does_not_stop_receiving() -> None:
    with datagram_socket("127.0.0.1", 0) as one, datagram_socket("127.0.0.1", 0) as two:
        with datagram_socket("127.0.0.1", 0) as gone:
            closed_address = gone.getsockname()
        one.sendto(b"lost", closed_address)
        two.sendto(b"here", one.getsockname())
        assert [data for data, _, _ in receive(one, 10)] == [b"here"]


def test_a_persistent_error_does_not_loop_forever() -> None:
    class Failing(socket.socket):
        recvfrom = Mock(side_effect=[OSError()] * 10)

    with Failing(socket.AF_UNIX, socket.SOCK_DGRAM) as one:
        assert receive(one, 10) == []
