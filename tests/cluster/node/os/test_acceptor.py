"""Tests accepting connections when the process runs out of descriptors."""

from __future__ import annotations

import errno
import socket

from starling.cluster.node.os.acceptor import Acceptor
from starling.cluster.node.os.sockets import stream_socket
from starling.cluster.node.os.world import OsWorld
from tests.cluster.node.loops import run_until


class ExhaustedSocket(socket.socket):
    """A listening socket whose first accept() fails with EMFILE."""

    refusals = 1

    def accept(self) -> tuple[socket.socket, object]:
        if self.refusals:
            self.refusals -= 1
            raise OSError(errno.EMFILE, "Too many open files")
        return super().accept()


def test_connections_are_accepted_after_a_descriptor_shortage(world: OsWorld) -> None:
    listening = stream_socket("127.0.0.1", 0, 10)
    exhausted = ExhaustedSocket(listening.family, listening.type, 0, listening.detach())
    exhausted.setblocking(False)
    connections: list[tuple[socket.socket, object]] = []
    acceptor = Acceptor(world.loop, exhausted, lambda *connection: connections.append(connection), at_once=10)
    clients = [socket.create_connection(("127.0.0.1", acceptor.port)) for _ in range(3)]
    run_until(world, lambda: len(connections) == 3)
    assert [address for _, address in connections] == [client.getsockname() for client in clients]
    assert not any(accepted.getblocking() for accepted, _ in connections)
    acceptor.close()
    acceptor.close()
    for each in (*clients, *(accepted for accepted, _ in connections)):
        each.close()
