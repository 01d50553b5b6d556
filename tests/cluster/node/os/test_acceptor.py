"""Tests accepting connections when the process runs out of descriptors, or the peer is already gone."""

from __future__ import annotations

import errno
import os
import socket

from starling.cluster.node.os.acceptor import Acceptor
from starling.cluster.node.os.sockets import stream_socket
from starling.cluster.node.os.world import OsWorld
from tests.cluster.node.loops import run_until


class ExhaustedSocket(socket.socket):
    """A listening socket whose first accept() fails with EMFILE."""

    refusals = 1

    def _accept(self) -> tuple[int, object]:
        if self.refusals:
            self.refusals -= 1
            raise OSError(errno.EMFILE, "Too many open files")
        return super()._accept()


def test_connections_are_accepted_after_a_descriptor_shortage(world: OsWorld) -> None:
    listening = stream_socket("127.0.0.1", 0, 10)
    exhausted = ExhaustedSocket(listening.family, listening.type, 0, listening.detach())
    exhausted.setblocking(False)
    connections: list[tuple[socket.socket, object]] = []
    acceptor = Acceptor(
        world.loop.poller, exhausted, lambda *connection: connections.append(connection), at_once=10
    )
    clients = [socket.create_connection(("127.0.0.1", acceptor.port)) for _ in range(3)]
    run_until(world, lambda: len(connections) == 3)
    assert [address for _, address in connections] == [client.getsockname() for client in clients]
    assert not any(accepted.getblocking() for accepted, _ in connections)
    acceptor.close()
    acceptor.close()
    for each in (*clients, *(accepted for accepted, _ in connections)):
        each.close()


class ResetSocket(socket.socket):
    """A listening socket whose first peer has no address, as on macOS after an early reset."""

    anonymous = 1

    def _accept(self) -> tuple[int, object]:
        accepted, address = super()._accept()
        self.anonymous -= 1
        return accepted, address if self.anonymous else None


def test_connections_that_were_reset_early_are_dropped_silently(world: OsWorld) -> None:
    listening = stream_socket("127.0.0.1", 0, 10)
    resetting = ResetSocket(listening.family, listening.type, 0, listening.detach())
    resetting.setblocking(False)
    addresses, errors = [], []
    world.on_error = lambda _where, error: errors.append(error)

    def inspect(accepted: socket.socket, address: object) -> None:
        addresses.append(address)
        if len(addresses) == 1:
            raise OSError(errno.EINVAL, os.strerror(errno.EINVAL))
        accepted.close()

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

    def handle(accepted: socket.socket, address: object) -> None:
        if not errors:
            raise RuntimeError("broken")
        served.append(address)
        accepted.close()
        acceptor.close()

    acceptor = Acceptor(world.loop.poller, stream_socket("127.0.0.1", 0, 10), handle, at_once=10)
    clients = [socket.create_connection(("127.0.0.1", acceptor.port), 5) for _ in range(3)]
    run_until(world, lambda: bool(served))
    assert (errors, served, clients[0].recv(1)) == (["broken"], [clients[1].getsockname()], b"")
    for client in clients:
        client.close()
