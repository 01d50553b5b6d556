"""Tests transmit.py, or its Cython version in the compiled build."""

from __future__ import annotations

import os
import select
import socket
from collections.abc import Iterator
from pathlib import Path
from random import Random

import pytest

from starling.cluster.node.os.transmit import READ_BYTES, accept, local_address, receive, send

Pair = tuple[socket.socket, socket.socket]


@pytest.fixture
def pair() -> Iterator[Pair]:
    one, other = socket.socketpair()
    for each in (one, other):
        each.setblocking(False)
        # macOS gives Unix sockets only 8 kB.
        for option in (socket.SO_SNDBUF, socket.SO_RCVBUF):
            each.setsockopt(socket.SOL_SOCKET, option, 200_000)
    with one, other:
        yield one, other


@pytest.mark.parametrize("kind", [bytes, bytearray])
def test_received_data_is_not_changed_by_later_reads(pair: Pair, kind: type[bytes]) -> None:
    data = kind(Random(1).randbytes(2 * READ_BYTES + 10))
    assert send(pair[0].fileno(), data, 3) == len(data) - 3
    pieces = [receive(pair[1].fileno()) for _ in range(3)]
    assert [len(piece) for piece in pieces] == [READ_BYTES, READ_BYTES, 7]
    assert b"".join(pieces) == data[3:]


def test_no_data_is_distinguished_from_end_of_stream(pair: Pair) -> None:
    ours, peer = pair
    with pytest.raises(BlockingIOError):
        receive(ours.fileno())
    peer.close()
    assert receive(ours.fileno()) == b""
    with pytest.raises(BrokenPipeError):
        send(ours.fileno(), b"late", 0)


@pytest.mark.parametrize(
    ("family", "address"),
    [(socket.AF_INET, ("127.0.0.1", 0)), (socket.AF_INET6, ("::1", 0)), (socket.AF_UNIX, "ü" * 50)],
    ids=["IPv4", "IPv6", "Unix"],
)
def test_an_accepted_descriptor_has_both_addresses(
    family: int, address: tuple[str, int] | str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    try:
        listener = socket.create_server(address, family=family)
    except OSError:
        pytest.skip("this machine lacks the address family")
    with listener, socket.socket(family) as client:
        listener.setblocking(False)
        with pytest.raises(BlockingIOError):
            accept(listener.fileno())
        client.connect(listener.getsockname())
        select.select([listener], [], [], 5)
        descriptor, peer = accept(listener.fileno())
        with socket.socket(fileno=descriptor):
            assert not (os.get_blocking(descriptor) or os.get_inheritable(descriptor))
            is_unix = family == socket.AF_UNIX
            assert peer == (None if is_unix else client.getsockname()[:2])
            assert local_address(descriptor) == ((address, 0) if is_unix else listener.getsockname()[:2])
