"""Runs fake TCP servers and HTTP servers in threads of the test process."""

from __future__ import annotations

import socket
import threading
from collections.abc import Callable
from contextlib import contextmanager, suppress

from tests.support.connecting import HOST


def hang_up(*connections: socket.socket) -> None:
    """Unlike close(), this wakes the threads that wait on the sockets."""
    for each in connections:
        with suppress(OSError):
            each.shutdown(socket.SHUT_RDWR)


class Listener:
    """Listens on `port`, and calls `serve` in a new thread for each connection, which it then closes."""

    def __init__(self, serve: Callable[[socket.socket], None]) -> None:
        self._listener = socket.create_server((HOST, 0))
        self.port: int = self._listener.getsockname()[1]
        self._open: list[socket.socket] = []
        self._acceptor = threading.Thread(target=self._accept, args=(serve,), daemon=True)
        self._acceptor.start()

    def _accept(self, serve: Callable[[socket.socket], None]) -> None:
        def run(connection: socket.socket) -> None:
            with suppress(OSError), connection:
                serve(connection)

        with suppress(OSError):
            while True:
                self._open.append(connection := self._listener.accept()[0])
                threading.Thread(target=run, args=(connection,), daemon=True).start()

    def cut(self) -> int:
        """Ends the connections that were accepted since the last cut, and returns their number."""
        cut = [self._open.pop(0) for _ in range(len(self._open))]
        hang_up(*cut)
        return len(cut)

    def close(self) -> None:
        hang_up(self._listener)
        self._listener.close()
        self._acceptor.join()  # It may just have accepted one more connection.
        self.cut()


@contextmanager
def serving(server):
    """Runs an HTTP server during the block."""
    with server:
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        try:
            yield server
        finally:
            server.shutdown()
