"""Tests accepting connections when the process runs out of descriptors, or the peer is already gone."""

from __future__ import annotations

import errno
import os
import socket

import pytest

from starling.cluster.node.os.acceptor import Acceptor
from starling.cluster.node.os.sockets import stream_socket
from starling.cluster.node.os.transmit import accept
from starling.cluster.node.os.world import OsWorld
from tests.cluster.node.loops import run_until


def test_connections_are_accepted_after_a_descriptor_shortage(
    world: OsWorld, monkeypatch: pytest.MonkeyPatch
) -> None:
    refusals = [OSError(errno.EMFILE, "Too many open files")]

    def refuse_once(listener: int) -> tuple[int, object]:
        if refusals:
            raise refusals.pop()
        return accept(listener)

    monkeypatch.setattr("starling.cluster.node.os.acceptor.accept", refuse_once)
    exhausted = stream_socket("127.0.0.1", 0, 10)
    connections: list[tuple[int, object]] = []
    acceptor = Acceptor(
        world.loop.poller, exhausted, lambda *connection: connections.append(connection), at_once=10
    )
    clients = [socket.create_connection(("127.0.0.1", acceptor.port)) for _ in range(3)]
    run_until(world, lambda: len(connections) == 3)
    assert [address for _, address in connections] == [client.getsockname() for client in clients]
    assert not any(os.get_blocking(accepted) for accepted, _ in connections)
    acceptor.close()
    acceptor.close()
    for each in (*clients, *(socket.socket(fileno=accepted) for accepted, _ in connections)):
        each.close()


def test_connections_that_were_reset_early_are_dropped_silently(
    world: OsWorld, monkeypatch: pytest.MonkeyPatch
) -> None:
    anonymous = [None]

    def hide_first_peer(listener: int) -> tuple[int, object]:
        """As on macOS after an early reset."""
        accepted, address = accept(listener)
        return accepted, anonymous.pop() if anonymous else address

    monkeypatch.setattr("starling.cluster.node.os.acceptor.accept", hide_first_peer)
    resetting = stream_socket("127.0.0.1", 0, 10)
    addresses, errors = [], []
    world.on_error = lambda _where, error: errors.append(error)

    def inspect(accepted: int, address: object) -> None:
        addresses.append(address)
        if len(addresses) == 1:
            raise OSError(errno.EINVAL, os.strerror(errno.EINVAL))
        os.close(accepted)

    acceptor = Acceptor(world.loop.poller, resetting, inspect)
    clients = [socket.create_connection(("127.0.0.1", acceptor.port), 5) for _ in range(3)]
    run_until(world, lambda: len(addresses) == 2)
    assert (addresses, errors) == ([client.getsockname() for client in clients[1:]], [])
    acceptor.close()
    for client in clients:
        with client:
            assert client.recv(1) == b""


def test_a_failing_handler_loses_one_connection_and_the_next_may_close_the_listener(world: OsWorld) -> None:
    errors, served = [], []
    world.on_error = lambda _where, error: errors.append(str(error))

    def handle(accepted: int, address: object) -> None:
        if not errors:
            raise RuntimeError("broken")
        served.append(address)
        os.close(accepted)
        acceptor.close()

    acceptor = Acceptor(world.loop.poller, stream_socket("127.0.0.1", 0, 10), handle, at_once=10)
    clients = [socket.create_connection(("127.0.0.1", acceptor.port), 5) for _ in range(3)]
    run_until(world, lambda: bool(served))
    assert (errors, served, clients[0].recv(1)) == (["broken"], [clients[1].getsockname()], b"")
    for client in clients:
        client.close()
