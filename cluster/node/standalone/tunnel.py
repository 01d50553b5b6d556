"""A tunnel carries many client connections (streams) over one connection between a relay and the primary.

System calls are most of a request's cost. With a connection of its own to the primary, each request would
need four on the relay. In a tunnel, all requests of one event loop iteration share two of them.

A frame is a stream id, a type and a length, followed by that many bytes. Each direction of a stream has a
window, as in HTTP/2: the sender stops after WINDOW_BYTES until the receiver returns credit. Both ends can
therefore always read the tunnel, and a client that does not read delays nobody else.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from typing import Final, Protocol

from starling.cluster.node.clients.stalls import StallCheck
from starling.cluster.node.runtime.link_output import LinkOutput, output_of
from starling.cluster.node.standalone.frames import decode_header, encode_frame
from starling.cluster.node.world import Endpoint, Link, World
from starling.cluster.server.host import SocketState
from starling.protocol.reused_lists import drop_all

OPEN: Final = 1
"""From the relay: a client has connected. The payload has its address, the one that it connected to, and
1 if it uses TLS, separated by spaces.
"""
DATA: Final = 2
CREDIT: Final = 3
"""Allows as many more bytes as the length field says, and has no payload. The first one accepts an OPEN."""
END: Final = 4
"""No more data follows. The other direction stays open."""
CLOSE: Final = 5
"""The stream ends once the earlier data has been delivered."""
ABORT: Final = 6
PING: Final = 7
LOGGED_OUT: Final = 8
"""From the primary: the client has yet to authenticate, until LOGGED_IN."""
LOGGED_IN: Final = 9
PAUSE: Final = 10
"""From an owner: CLIENT PAUSE holds a routed request. The entry node echoes it once the client's input has
ended, which cancels that request.
"""

ABORTED: Final = "aborted by the other end"

WINDOW_BYTES: Final = 1 << 18
FRAME_BYTES_MAX: Final = 1 << 15
_CREDIT_STEP_BYTES: Final = WINDOW_BYTES // 4
_BACKLOG_BYTES_MAX: Final = 1 << 20
"""While this much waits in the tunnel's connection, data stays in its stream, where limits apply to it."""
_RECHECK_MS: Final = 2
_RETIRED_SILENCE_MS: Final = 250
_HEADER_BYTES: Final = 9

Address = tuple[str, int]
Accept = Callable[[bool, tuple[Address, ...]], Endpoint | None]
"""Returns the handler for a relayed client, given whether that uses TLS, and the addresses of the client and
the relay. None makes it try again later.
"""


def _address_text(address: Address) -> str:
    """The path of a Unix socket may have spaces."""
    return f"{address[0] if address[1] else '/unix'} {address[1]}"


class Carrier(Protocol):
    """The part of `Link` that a tunnel needs of its connection."""

    @property
    def peer_address(self) -> Address: ...

    def write(self, data: bytes | bytearray, /) -> None: ...

    def abort(self) -> None: ...

    def unsent_bytes(self) -> int: ...

    def socket_state(self) -> SocketState: ...

    def is_flushed(self) -> bool: ...

    def is_closing(self) -> bool: ...


class Tunnel:
    """One end of a tunnel, after the handshake. `accept` is None on a relay."""

    def __init__(
        self, world: World, link: Carrier, accept: Accept | None = None, *, is_loopback: bool = False
    ) -> None:
        self.world = world
        self.streams: dict[int, Stream] = {}
        self.is_closed = self.is_backed_up = False
        self.silent_ticks = 0
        self.link = link
        self.entry_end: Tunnel | None = None
        """The other end, if that is on this node too. It knows earlier that a client has gone."""
        self._link_output = output_of(link)
        self._accept = accept
        self._is_relay = accept is None and not is_loopback
        self._frames: list[bytes] = []
        """A relay's output waits here until the batch ends, because the node can stall in mid-batch."""
        self._senders: list[Stream] = []
        """The streams that have data among those frames."""
        self._last_id = 0
        self._partial = b""
        self._unchecked_bytes = 0
        self._stalled: dict[Stream, None] = {}
        """The streams that have data and credit but wait for the tunnel, in order."""

    def open(
        self, client: Link, endpoint: Endpoint, stall_check: StallCheck | None = None, *, by_tls: bool
    ) -> Stream:
        """Opens a stream for a client. `endpoint` gets connected() once the primary has accepted it."""
        self._last_id = (self._last_id + 1) & 0xFFFFFFFF
        while self._last_id in self.streams:
            self._last_id = (self._last_id + 1) & 0xFFFFFFFF
        stream = Stream(self, self._last_id, client.peer_address, client.local_address, endpoint)
        stream.client, stream.stall_check = client, stall_check
        payload = (
            f"{_address_text(client.peer_address)} {_address_text(client.local_address)} {by_tls:d}".encode()
        )
        self._write(encode_frame(stream.id, OPEN, len(payload), payload))
        return stream

    def abort(self) -> None:
        """Closes the tunnel and all its streams. Nothing more is sent."""
        self.is_closed = True
        self.link.abort()
        self._stalled.clear()
        for stream in list(self.streams.values()):
            stream.finish("the tunnel was closed")

    def retire(self) -> None:
        """Sends no more requests, and closes each stream once its replies have stopped arriving."""
        for stream in list(self.streams.values()):
            stream.retire()
        if self.streams:
            self.world.call_at(self.world.now_ms() + _RETIRED_SILENCE_MS, self.retire)
        else:
            self.abort()

    def signal(self, stream_id: int, kind: int, value: int = 0) -> None:
        """Sends a frame that has no payload."""
        self._write(encode_frame(stream_id, kind, value, b""))

    def send(self, stream: Stream, data: bytes | bytearray | memoryview) -> None:
        size = len(data)
        self._write(encode_frame(stream.id, DATA, size, data))
        if self._is_relay:
            self._senders.append(stream)
        self._unchecked_bytes += size
        if self._unchecked_bytes >= FRAME_BYTES_MAX:
            self._unchecked_bytes = 0
            if not self.is_backed_up and self.link.unsent_bytes() > _BACKLOG_BYTES_MAX:
                self.is_backed_up = True
                self.world.call_at(self.world.now_ms() + _RECHECK_MS, self._recheck)

    def _write(self, frame: bytes) -> None:
        if not self._is_relay:
            self._link_output.write(frame)
            return
        if not self._frames:
            self.world.call_soon(self._flush)
        self._frames.append(frame)

    def _flush(self) -> None:
        """Sends a relay's frames, without the requests of clients that have timed out during a stall."""
        if self._may_have_timeouts():
            self._drop_timed_out()
        drop_all(self._senders)
        frames, self._frames = self._frames, []
        for frame in frames:
            self._link_output.write(frame)

    def _may_have_timeouts(self) -> bool:
        """Reads the clock once for all senders."""
        check = None
        for stream in self._senders:
            if stream.stall_check is not None:
                check = stream.stall_check
                if check.found_timeout:
                    return True
        return check is not None and check.stalls.is_recent()

    def _drop_timed_out(self) -> None:
        dropped = set()
        for stream in self._senders:
            if stream.stall_check is not None and stream.stall_check.has_timed_out():
                stream.drop_output()
                dropped.add((stream.id, DATA))
        frames, self._frames = self._frames, []
        for frame in frames:
            stream_id, kind, _ = decode_header(frame, 0)
            if (stream_id, kind) not in dropped:
                self._frames.append(frame)

    def stall(self, stream: Stream) -> None:
        self._stalled[stream] = None

    def forget(self, stream: Stream) -> None:
        del self.streams[stream.id]
        self._stalled.pop(stream, None)

    def _recheck(self) -> None:
        if self.is_closed:
            return
        if self.link.unsent_bytes() > _BACKLOG_BYTES_MAX:
            self.world.call_at(self.world.now_ms() + _RECHECK_MS, self._recheck)
            return
        self.is_backed_up = False
        while self._stalled and not self.is_backed_up:
            stream = next(iter(self._stalled))
            del self._stalled[stream]
            stream.flush()

    def received(self, data: bytes) -> None:
        self.silent_ticks = 0
        if self._partial:
            data = self._partial + data
        at, size = 0, len(data)
        while size - at >= _HEADER_BYTES and not self.is_closed:
            stream_id, kind, length = decode_header(data, at)
            start = at + _HEADER_BYTES
            end = start if kind == CREDIT else start + length
            if end - start > FRAME_BYTES_MAX:
                self.abort()
            if end > size:
                break
            at = end
            stream = self.streams.get(stream_id)
            if stream is None:
                # Other frames were already on their way when the stream ended here.
                if kind == OPEN:
                    self._opened(stream_id, data[start:end])
            elif kind == DATA:
                stream.arrived(data[start:end])
            else:
                stream.signalled(kind, length)
        self._partial = data[at:]

    def _opened(self, stream_id: int, payload: bytes) -> None:
        parts = payload.decode(errors="replace").split()
        if self._accept is None or len(parts) < 5 or not (parts[1] + parts[3]).isdecimal():
            self.abort()
            return
        peer = parts[0], int(parts[1])
        endpoint = self._accept(parts[4] == "1", (peer, self.link.peer_address))
        if endpoint is None:
            self.signal(stream_id, ABORT)
            return
        stream = Stream(self, stream_id, peer, (parts[2], int(parts[3])), endpoint)
        self.signal(stream_id, CREDIT, WINDOW_BYTES)
        stream.signalled(CREDIT, WINDOW_BYTES)


class Stream(LinkOutput):
    """One client's connection inside a tunnel. It is a `Link`, whose addresses are the client's own."""

    def __init__(
        self, tunnel: Tunnel, stream_id: int, peer: Address, local: Address, endpoint: Endpoint
    ) -> None:
        self.id = stream_id
        self.peer_address, self.local_address = peer, local
        self.client: Link | None = None
        """On a relay, the client's own connection."""
        self.stall_check: StallCheck | None = None
        self.has_dropped_output = False
        self.on_drained: Callable[[], None] | None = None
        """Called when output that had to wait has all been sent."""
        self.on_login: Callable[[bool], None] | None = None
        """Called when the primary reports whether the client is authenticated."""
        self.on_pause: Callable[[], None] | None = None
        self._tunnel = tunnel
        self._endpoint: Endpoint | None = endpoint
        self._on_input: Callable[[bytes], None] | None = endpoint.received
        self._is_connected = self._is_paused = self._has_peer_ended = False
        self._is_silent = False
        """Whether nothing has been delivered since the last retire()."""
        self._credit_bytes = self._delivered_bytes = self._unsent_bytes = 0
        # An empty deque takes 600 bytes, and most streams never need one.
        self._output: deque[memoryview] | None = None
        self._input = bytearray()
        self._ending = 0
        """END or CLOSE, once that frame has been sent or waits behind the output."""
        self._is_end_due = False
        """Whether the other end's END waits behind the input."""
        tunnel.streams[stream_id] = self

    # Called by the endpoint

    def write(self, data: bytes | bytearray) -> None:
        size = len(data)
        if self._ending or not size:
            return
        fits = size <= self._credit_bytes and size <= FRAME_BYTES_MAX
        if fits and not (self._unsent_bytes or self._tunnel.is_backed_up):
            self._credit_bytes -= size
            self._tunnel.send(self, data)
            return
        if self._output is None:
            self._output = deque()
        self._output.append(memoryview(data))
        self._unsent_bytes += size
        self.flush()

    def unsent_bytes(self) -> int:
        return self._unsent_bytes

    def socket_state(self) -> SocketState:
        """All streams of a tunnel show its descriptor."""
        descriptor = self._tunnel.link.socket_state().descriptor
        output, retained_bytes = self._output or (), 0
        if output and isinstance(buffer := output[0].obj, bytearray):
            retained_bytes = len(buffer) - len(output[0])  # The sent part stays in memory with the rest.
        return SocketState(descriptor, len(output), not self._is_paused, retained_bytes)

    def is_flushed(self) -> bool:
        return not self._unsent_bytes and self._tunnel.link.is_flushed()

    def is_broken(self) -> bool:
        return self._endpoint is None

    def is_closing(self) -> bool:
        if self._ending == CLOSE or self._has_peer_ended or self._tunnel.link.is_closing():
            return True
        if self._tunnel.entry_end is None:
            return False
        twin: Stream | None = self._tunnel.entry_end.streams.get(self.id)
        return twin is None or bool(twin._ending) or (twin.client is not None and twin.client.is_closing())

    def idle_times(self) -> None:
        """Only the relay's kernel knows them."""

    def report_login(self, *, is_logged_in: bool) -> None:
        """Lets the relay, which parses no requests, know which clients to close first at its own limits."""
        self._tunnel.signal(self.id, LOGGED_IN if is_logged_in else LOGGED_OUT)

    def signal_pause(self) -> None:
        if self._endpoint is not None:
            self._tunnel.signal(self.id, PAUSE)

    def when_drained(self, callback: Callable[[], None]) -> None:
        """Calls `callback` once, from a timer, when the output that is waiting has been sent."""

        def schedule() -> None:
            self.on_drained, world = None, self._tunnel.world
            world.call_at(world.now_ms(), callback)

        self.on_drained = schedule

    def end(self) -> None:
        """Shuts down the sending side, after the queued output."""
        if not self._ending:
            self._end_with(END)

    def close(self) -> None:
        if self._ending != CLOSE:
            self._is_paused = True
            self._end_with(CLOSE)

    def abort(self) -> None:
        if self._endpoint is not None:
            self._tunnel.signal(self.id, ABORT)
            self.finish("")

    def pause_reading(self) -> None:
        self._is_paused = True

    def resume_reading(self) -> None:
        if self._is_paused and self._ending != CLOSE:
            self._is_paused = False
            if self._input or self._is_end_due:
                world = self._tunnel.world
                world.call_at(world.now_ms(), self._read)

    # Called by the tunnel

    def retire(self) -> None:
        if self._is_silent or not self._is_connected:
            self.abort()
        self.end()
        self._is_silent = not self._is_paused

    def drop_output(self) -> None:
        """Sends no more data. The replies to what was sent earlier still arrive."""
        self.has_dropped_output = True
        if self._output is not None or not self._ending:
            self._output, self._unsent_bytes = None, 0
            self._end_with(self._ending or END)

    def arrived(self, data: bytes) -> None:
        if self._is_paused or self._input:
            self._input += data
        else:
            self._deliver(data)

    def signalled(self, kind: int, value: int) -> None:
        if kind == CREDIT:
            self._credit_bytes += value
            if not self._is_connected and self._endpoint is not None:
                self._is_connected = True
                self._guarded(self._endpoint.connected, self)
            self.flush()
        elif kind == ABORT:
            self.finish(ABORTED)
        elif kind == CLOSE:
            # Waiting for a paused reader would keep a killed client connected. The rest is at most a window.
            self._is_paused = False
            self._read()
            self.finish("")
        elif kind == END:
            self._is_end_due = self._has_peer_ended = True
            self._read()
        elif kind in (LOGGED_IN, LOGGED_OUT) and self.on_login is not None:
            self.on_login(kind == LOGGED_IN)
        elif kind == PAUSE and (on_pause := self.on_pause) is not None:
            self._guarded(on_pause)

    def flush(self) -> None:
        """Sends as much queued output as the window and the tunnel allow."""
        output = self._output
        if output is None:
            return
        while output and self._credit_bytes:
            if self._tunnel.is_backed_up:
                self._tunnel.stall(self)
                return
            size = min(len(output[0]), self._credit_bytes, FRAME_BYTES_MAX)
            piece = output.popleft()
            if size < len(piece):
                output.appendleft(piece[size:])
            self._credit_bytes -= size
            self._unsent_bytes -= size
            self._tunnel.send(self, piece[:size])
        if not output:
            self._output = None
            if self._ending:
                self._end_with(self._ending)
            elif self.on_drained is not None:
                self.on_drained()

    def finish(self, reason: str) -> None:
        """Ends the stream at this end, without sending anything."""
        endpoint, self._endpoint = self._endpoint, None
        if endpoint is None:
            return
        self._ending, self._is_paused = CLOSE, True
        self._output = self._on_input = self.on_drained = self.on_login = self.on_pause = None
        self._unsent_bytes = 0
        self._input.clear()
        self._tunnel.forget(self)
        world = self._tunnel.world
        world.call_at(world.now_ms(), lambda: endpoint.closed(reason))

    # Helpers

    def _end_with(self, kind: int) -> None:
        self._ending = kind
        if not self._unsent_bytes:
            self._tunnel.signal(self.id, kind)
            if kind == CLOSE:
                self.finish("")

    def _deliver(self, data: bytes) -> None:
        self._is_silent = False
        self._delivered_bytes += len(data)
        if self._delivered_bytes >= _CREDIT_STEP_BYTES:
            self._tunnel.signal(self.id, CREDIT, self._delivered_bytes)
            self._delivered_bytes = 0
        try:
            if self._on_input is not None:
                self._on_input(data)
        except Exception as error:
            self._fail(error)

    def _read(self) -> None:
        """Delivers the input that arrived while reading was paused, and then the end of the stream."""
        if self._input and not self._is_paused:
            data, self._input = bytes(self._input), bytearray()
            self._deliver(data)
        if self._is_paused or not self._is_end_due:
            return
        self._is_end_due = False
        # As in SocketLink, which says why this is no isinstance() with HalfCloseEndpoint.
        self._guarded(getattr(self._endpoint, "peer_closed", self.close))

    def _guarded(self, callback: Callable[..., None], *args: object) -> None:
        try:
            callback(*args)
        except Exception as error:
            self._fail(error)

    def _fail(self, error: Exception) -> None:
        """Aborts only this stream after an exception in its handler."""
        self.abort()
        self._tunnel.world.report_error("a connection", error)
