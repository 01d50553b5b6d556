"""A TCP proxy whose connections a test can cut."""

from __future__ import annotations

import contextlib
import socket
import threading

from tests.support.listener import Listener, hang_up

_PART_BYTES = 1000
"""The proxy forwards small chunks, so that a cut can fall anywhere in a message."""


class Proxy(Listener):
    """Forwards each connection to `target_port` on localhost. cut() drops the data in flight."""

    def __init__(self, target_port: int) -> None:
        self._target_port = target_port
        super().__init__(self._forward)

    def _forward(self, near: socket.socket) -> None:
        with socket.create_connection(("127.0.0.1", self._target_port)) as far:
            (back := threading.Thread(target=self._pump, args=(far, near), daemon=True)).start()
            self._pump(near, far)
            back.join()

    def _pump(self, source: socket.socket, sink: socket.socket) -> None:
        with contextlib.suppress(OSError):
            while data := source.recv(_PART_BYTES):
                sink.sendall(data)
        hang_up(source, sink)
