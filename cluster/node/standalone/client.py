"""A client of standalone-port. It first waits for a primary, and is then served by this node or relayed.

Its requests are held until the primary has accepted the connection. So they are sent at most once, however
many primaries are tried.
"""

from __future__ import annotations

from typing import Final, Protocol

from starling.cluster.node.clients.connections import ClientConnection
from starling.cluster.node.clients.drain import LINGER_MS, drain
from starling.cluster.node.clients.stalls import GAVE_UP_MS, TIMED_OUT, StallCheck, Stalls
from starling.cluster.node.runtime.link_output import output_of
from starling.cluster.node.standalone.tunnel import ABORTED, Stream, Tunnel
from starling.cluster.node.world import Link, World

_HELD_BYTES_MAX: Final = 1 << 14
_UNSENT_BYTES_MAX: Final = 1 << 16
"""The relay stops taking replies from the primary while this many bytes wait for the client."""
_RECHECK_MAX_MS: Final = 250


class ClientOwner(Protocol):
    """What a client needs from StandalonePort, which documents the methods."""

    world: World
    stalls: Stalls
    unauthenticated: dict[StandaloneClient, None]

    def arrived(self, client: StandaloneClient) -> None: ...

    def accepted(self, client: StandaloneClient) -> None: ...

    def returned(self, client: StandaloneClient) -> None: ...

    def left(self, client: StandaloneClient) -> None: ...


class StandaloneClient:
    """The handler of a client's socket."""

    link: Link

    def __init__(self, owner: ClientOwner, by_tls: bool) -> None:
        self.owner = owner
        self.by_tls = by_tls
        self.since_ms = self._input_ms = self._open_ms = 0
        """When the client connected, sent its first byte, and was last known not to have ended its input."""
        self.has_ended = self.is_closed = False
        self._held = b""
        self._local: ClientConnection | None = None
        self._stream: Stream | None = None
        self._offered: Stream | None = None

    def serve_here(self, connection: ClientConnection) -> None:
        self._local = connection
        connection.admit(self.link, self._stall_check)
        self._release()

    def offer(self, tunnel: Tunnel) -> None:
        """Asks the primary to accept this client. The owner then gets accepted() or returned()."""
        replies = _Replies(self, self.link, self._stall_check)
        self._offered = tunnel.open(self.link, replies, self._stall_check, by_tls=self.by_tls)

    def refuse(self, error: bytes) -> None:
        self.link.write(error)
        self.link.close()
        self._leave()

    def abort(self) -> None:
        self.link.abort()
        self._leave()

    def has_given_up(self) -> bool:
        """The port asks this regularly, which also finds an end behind input that is not being read."""
        if self._stall_check.has_timed_out():
            return True
        if self.has_ended or (len(self._held) >= _HELD_BYTES_MAX and self.link.is_closing()):
            return self._open_ms - self._input_ms >= GAVE_UP_MS
        self._open_ms = self.owner.world.now_ms()
        return False

    def is_delivered(self) -> bool:
        return self._offered is None and self.link.is_flushed()

    def close_link(self) -> None:
        (self.link.abort if self.link.unsent_bytes() else self.link.close)()

    def _release(self) -> None:
        held, self._held = self._held, b""
        if len(held) >= _HELD_BYTES_MAX:
            self.link.resume_reading()
        if held:
            self.received(held)
        if self.has_ended:
            self.peer_closed()

    def _leave(self) -> None:
        self.is_closed = True
        self._held = b""
        if self._offered is not None:
            self._offered.abort()
        self._offered = self._stream = None
        self.owner.left(self)

    # The client's socket

    def connected(self, link: Link) -> None:
        self.link, self._stall_check = link, StallCheck(self.owner.stalls, link)
        self.since_ms = self.owner.world.now_ms()
        self.owner.arrived(self)

    def received(self, data: bytes) -> None:
        stream = self._stream
        if stream is not None:
            stream.write(data)
            if stream.unsent_bytes():
                self.link.pause_reading()
        elif self.is_closed:
            return
        elif self._local is not None:
            self._local.received(data)
        else:
            self._held += data
            self._input_ms = self._input_ms or self.owner.world.now_ms()
            if len(self._held) >= _HELD_BYTES_MAX:
                self.link.pause_reading()

    def peer_closed(self) -> None:
        self.has_ended, self._open_ms = True, self.owner.world.now_ms()
        self._stall_check.input_ended()
        if self._stream is not None:
            self._stream.end()
        elif self._local is not None:
            self._local.peer_closed()

    def closed(self, reason: str) -> None:
        self._leave()
        local, self._local = self._local, None
        if local is not None:
            local.closed(reason)

    # Its stream to the primary

    def stream_accepted(self) -> None:
        assert self._offered is not None
        self._stream = self._offered
        self._stream.on_drained = self.link.resume_reading
        self._stream.on_login = self._login_changed
        self.owner.accepted(self)
        self._release()

    def _login_changed(self, is_logged_in: bool) -> None:
        if is_logged_in:
            self.owner.unauthenticated.pop(self, None)
        else:
            self.owner.unauthenticated[self] = None

    def stream_closed(self, reason: str) -> None:
        if self.is_closed:
            return
        self._offered = None
        if self._stream is None:
            self.owner.returned(self)
        elif reason == ABORTED or (reason and self.link.unsent_bytes()):
            self.close_link()
        else:
            if self._stream.has_dropped_output and not reason:
                self.link.write(b"-%b\r\n" % TIMED_OUT)
            self.link.resume_reading()
            drain(self.owner.world, {self: self.owner.world.now_ms() + LINGER_MS})


class _Replies:
    """The handler of a relayed client's stream, which copies the primary's output to the client."""

    def __init__(self, client: StandaloneClient, link: Link, stall_check: StallCheck) -> None:
        self._client, self._stall_check = client, stall_check
        self._output = output_of(link)
        self._stream: Link | None = None
        self._unchecked_bytes = 0
        self._recheck_ms = 0

    def connected(self, stream: Link) -> None:
        self._stream = stream
        self._client.stream_accepted()

    def received(self, data: bytes) -> None:
        self._output.write(data)
        self._stall_check.is_unanswered = False
        self._unchecked_bytes += len(data)
        if self._unchecked_bytes >= _UNSENT_BYTES_MAX:
            self._unchecked_bytes = self._recheck_ms = 0
            self._check()

    def closed(self, reason: str) -> None:
        self._stream = None
        self._client.stream_closed(reason)

    def _check(self) -> None:
        """Pauses the stream until the client has caught up. A link has no callback for that, so it polls."""
        if self._stream is None:
            return
        if self._output.unsent_bytes() <= _UNSENT_BYTES_MAX:
            self._stream.resume_reading()
            return
        self._stream.pause_reading()
        self._recheck_ms = min(2 * self._recheck_ms + 1, _RECHECK_MAX_MS)
        world = self._client.owner.world
        world.call_at(world.now_ms() + self._recheck_ms, self._check)
