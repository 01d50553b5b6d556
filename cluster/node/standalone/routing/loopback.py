"""A tunnel from a node to itself, so that its own slots are served by the same rules as all others."""

from __future__ import annotations

from collections.abc import Callable

from starling.cluster.node.runtime.link_output import LinkOutput
from starling.cluster.node.standalone.tunnel import Accept, Tunnel
from starling.cluster.node.world import World
from starling.cluster.server.host import SocketState


class _Pipe(LinkOutput):
    """A `Carrier` that collects its output in memory. The windows of the streams limit that."""

    peer_address = ("127.0.0.1", 0)

    def __init__(self, on_output: Callable[[], None]) -> None:
        self._on_output = on_output
        self._pieces: list[bytes | bytearray] = []

    def write(self, data: bytes | bytearray) -> None:
        if not self._pieces:
            self._on_output()
        self._pieces.append(data)

    def has_output(self) -> bool:
        return bool(self._pieces)

    def take(self) -> bytes:
        pieces, self._pieces = self._pieces, []
        return b"".join(pieces)

    def abort(self) -> None:
        self._pieces.clear()

    def unsent_bytes(self) -> int:
        return 0

    def socket_state(self) -> SocketState:
        return SocketState()

    def is_flushed(self) -> bool:
        return not self._pieces

    def is_closing(self) -> bool:
        return False


class Loopback:
    """Serves the requests of one loop iteration as a batch, which shares one write to the AOF."""

    def __init__(self, world: World, accept: Accept) -> None:
        self._world = world
        self._is_scheduled = False
        self._requests, self._replies = _Pipe(self._schedule), _Pipe(self._schedule)
        self.tunnel = Tunnel(self._world, self._requests, is_loopback=True)
        self._owner_end = Tunnel(self._world, self._replies, accept)
        self._owner_end.entry_end = self.tunnel

    def _schedule(self) -> None:
        if not self._is_scheduled:
            self._is_scheduled = True
            self._world.call_soon(self._exchange)

    def _serve(self) -> None:
        self._owner_end.received(self._requests.take())

    def _exchange(self) -> None:
        try:
            self._world.run_as_batch(self._serve)
        except Exception:
            # The replies would acknowledge writes that the AOF lacks.
            self._owner_end.abort()
            self.tunnel.abort()
            raise
        finally:
            self._is_scheduled = False
        if self._requests.has_output():
            self._schedule()
        self.tunnel.received(self._replies.take())
