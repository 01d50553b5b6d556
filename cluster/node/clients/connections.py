"""One client connection: parses its requests, passes them to the command engine and writes the replies.

All requests from one read are executed together and answered with one write. A request that blocks, such as
BLPOP, delays only the later requests of its own connection. Both the unprocessed input and the unsent output
of a client are bounded.
"""

from __future__ import annotations

import sys
from collections.abc import Callable
from typing import Protocol, cast

from starling.cluster.engine.held_replies import HeldReplies
from starling.cluster.engine.sentinel_checks import SUBSCRIPTIONS_MAX
from starling.cluster.node.clients.addresses import (
    PROTECTED_MODE_ERROR,
    RELAYED_PROTECTED_MODE_ERROR,
    format_address,
    is_local,
)
from starling.cluster.node.clients.output_limit import (
    SENTINEL_BYTES_MAX,
    UNCOUNTED_BYTES,
    OutputLimit,
    counted_reply_bytes,
    counts_in_full,
)
from starling.cluster.node.clients.registry import Clients
from starling.cluster.node.clients.setslot_batch import SetslotBatch
from starling.cluster.node.world import Link
from starling.cluster.server.buffers import SharedOutput
from starling.cluster.server.client_info import describe
from starling.cluster.server.context import Context
from starling.cluster.server.host import SocketState
from starling.cluster.session.session import Kind
from starling.cluster.session.unread_input import UnreadInput
from starling.cluster.spec.client_origin import ClientOrigin
from starling.protocol.resp.builder import ReplyBuilder
from starling.protocol.resp.large_bulks import References, is_large
from starling.protocol.resp.primitives import new_buffer, trimmed
from starling.protocol.resp.reader import Limits, ProtocolError, QueryBufferExceeded, RequestReader
from starling.protocol.resp.types import LATER, NO_REPLY, Push, Reply
from starling.protocol.resp.writer import encode

WRITE_OVERHEAD_BYTES = 80
"""The memory of a queued write beyond its bytes."""

HELD_BYTES_PAUSE = 8 << 20
"""With cluster-write-acks, a reply is held back until replicas have acknowledged the write. A client's
requests are paused while this many bytes of its replies are held.
"""
UNSERVED_BYTES_PAUSE = 1 << 20
"""How much input is parsed behind a request that waits."""
SLICE_NS = 2_000_000
"""How long one client's pipelined requests may run before other clients are served. The current request
always finishes first.
"""
RECHECK_NS = 1_000_000
"""The minimum interval between two checks, made before executing requests, that this node did not lose its
slots while it was suspended or busy.
"""
_SENTINEL_LIMITS = Limits(SENTINEL_BYTES_MAX, SENTINEL_BYTES_MAX, 2 * SUBSCRIPTIONS_MAX)
_REPLICA = Kind.REPLICA
"""Cached because looking up an enum member costs as much as looking up a key."""


class RelayedLink(Protocol):
    """What the link of a relayed client has beyond `Link`. standalone/tunnel.py documents it."""

    def report_login(self, *, is_logged_in: bool) -> None: ...

    def when_drained(self, callback: Callable[[], None]) -> None: ...


def _no_link(*_args: object) -> int:
    """Stands in for the methods of the link while there is none."""
    return 0


class ClientConnection:
    """One client's connection: receives its socket events, executes its requests and writes the replies."""

    __slots__ = (
        "_acks",
        "_awaiting_bytes",
        "_awaiting_stream",
        "_began_offset",
        "_bytes_unread",
        "_clients",
        "_clock",
        "_engine",
        "_held",
        "_is_limited",
        "_link",
        "_link_unsent_bytes",
        "_link_write",
        "_origin",
        "_out",
        "_output_limit",
        "_reader",
        "_references",
        "_replied_bytes",
        "_resumed",
        "_shared",
        "_slice_ends_ns",
        "_slot_stats",
        "_traffic",
        "_unread",
        "_unsent_before_bytes",
        "_waiting",
        "_was_connected",
        "_written_bytes",
        "last_read_ms",
        "on_closed",
        "pending_stream_bytes",
        "session",
    )

    def __init__(self, clients: Clients, origin: ClientOrigin) -> None:
        self._clients = clients
        self._traffic = clients.traffic
        self._origin = origin
        self._was_connected = False
        self._clock = clients.server.clock
        self._acks = clients.write_acks
        self._engine = clients.engine
        self._slot_stats = clients.server.slot_stats
        self._link: Link | None = None
        self._link_write: Callable[[bytes | bytearray], object] = _no_link
        self._link_unsent_bytes: Callable[[], int] = _no_link
        self._reader = RequestReader(_SENTINEL_LIMITS if origin.is_sentinel else clients.limits)
        self._is_limited = False
        """Whether the client is one of the registry's UnauthenticatedClients."""
        self._out: bytearray | None = None
        self._references = References()
        """The large strings of the replies in `_out`."""
        self._waiting = False
        self._resumed = False
        self._bytes_unread = 0
        self._unread: UnreadInput | None = None
        """The rest of a long pipeline that has arrived behind a blocking command."""
        self._output_limit = OutputLimit()
        self._replied_bytes = 0
        """The size of the last batch of replies. The next one is likely to be as large."""
        self._slice_ends_ns = 0
        self._unsent_before_bytes = 0
        self._held = HeldReplies()
        self._awaiting_bytes = 0
        self._written_bytes = 0
        self._shared: SharedOutput | None = None
        self._awaiting_stream: list[bytes | bytearray] = []
        """Encoded replies that are held back until all writes executed so far have been sent to the
        replicas.
        """
        self._began_offset = 0
        self.last_read_ms = 0
        """The time at which requests were last processed."""
        self.on_closed: Callable[[], None] | None = None
        self.pending_stream_bytes: Callable[[], int] | None = None
        """For a replica's connection, returns how many bytes of the replication stream are still unsent."""

    # Endpoint callbacks

    def connected(self, link: Link) -> None:
        self._was_connected = True
        refusal = self._refusal(link)
        if refusal:
            self._clients.refused += 1
            link.write(refusal)
            link.close()
            return
        self._link = link
        # Looking these up for every reply would cost about as much as calling them.
        self._link_write, self._link_unsent_bytes = link.write, link.unsent_bytes
        self._clock.refresh()
        local_address = link.local_address
        self.session = self._engine.open(
            format_address(link.peer_address), format_address(local_address), self.deliver, self._kill
        )
        self.session.on_finish = self._finished
        by_ipv6 = bool(local_address[1]) and ":" in local_address[0]
        self.session.origin = self._origin._replace(by_ipv6=True) if by_ipv6 else self._origin
        self.session.readonly = self._origin.by_replica_port
        self.session.refresh()
        self.session.buffers = self.buffers
        context: Context = self.session.context
        context.encodes_replies = True
        self._reader.on_pipeline = context.prefetch_keys
        self._clients.connections[self.session.id] = self
        self._update_limits()
        if self._clients.memory.limit_bytes:
            self._clients.memory.track(self)

    def _refusal(self, link: Link) -> bytes:
        server = self._clients.server
        if self._origin.stream is not None:
            return b""  # Its entry node applies maxclients, and engine/routed.py protected mode.
        if server.is_protected():
            if self._origin.is_relayed:
                return RELAYED_PROTECTED_MODE_ERROR
            if not is_local(link.peer_address):
                return PROTECTED_MODE_ERROR
        return b"" if self._clients.admit(self._origin) else self._clients.too_many_error(self._origin)

    def _update_limits(self) -> None:
        """Applies the limits for unauthenticated clients, or lifts them after a login."""
        self._reader.authenticated = self.session.authenticated or self._origin.stream is not None
        if self._waiting and not self.session.authenticated:
            return  # Its input may be a pipeline behind a valid AUTH, which a script has postponed.
        was_limited = self._is_limited
        self._is_limited = self._origin.is_sentinel or not (self.session.authenticated or self._origin.stream)
        if self._is_limited != was_limited and self._origin.is_relayed:
            cast("RelayedLink", self._link).report_login(is_logged_in=was_limited)
        if self._is_limited:
            self._clients.limit_unauthenticated(self)
        elif was_limited:
            self._clients.unauthenticated.forget(self)

    def received(self, data: bytes) -> None:
        if self._link is None:
            return
        self._traffic.reads += 1
        self._traffic.bytes_read += len(data)
        try:
            if self._unread is None:
                self._reader.feed(data)
            else:
                self._unread.add(data)
                if self.buffers()[0] > self._reader.limits.query_buffer_bytes:
                    raise QueryBufferExceeded
        except QueryBufferExceeded as error:
            self._refuse_protocol(error, bytearray())
            self._link.abort()  # A client that does not read would otherwise keep all that input.
            return
        if (self._held.size_bytes or self._awaiting_stream) and self.session.close_after_reply:
            return
        if self._waiting:
            self._bytes_unread += len(data)
            if self._bytes_unread > UNSERVED_BYTES_PAUSE or self._is_limited:
                self._stop_parsing(self._link)
        elif not self._clients.memory.limit_bytes or self._clients.memory.update_usage(self):
            self._process()
        if self._clients.memory.limit_bytes and self._link is not None:
            self._clients.memory.update_usage(self)

    def _stop_parsing(self, link: Link) -> None:
        """Pauses a client whose request waits, unless that is a blocking command. A disconnect arrives only
        after all earlier input, so a paused BLPOP could pop an element for a client that has gone.
        """
        server, argv = self._clients.server, self.session.context.argv
        spec = server.runner.lookup(argv) if argv and not self._is_limited else None
        if spec is None or "blocking" not in spec.flags:
            link.pause_reading()
        elif self._unread is None:
            self._unread = server.buffers.unread_input[self.session.id] = UnreadInput()

    def _parse_unread(self) -> None:
        """Continues with the next part of `_unread` once other clients have been served."""
        if self._unread is not None and self._unread.size_bytes:
            self._reader.feed(self._unread.take())
            self._yield()
        else:
            self._drop_unread()

    def _drop_unread(self) -> None:
        if self._unread is not None:
            self._unread = None
            del self._clients.server.buffers.unread_input[self.session.id]

    def peer_closed(self) -> None:
        """Closes the connection after the client has shut down its sending side.

        Normally, replies that are waiting for replica acks are sent first. But a client that is blocked in a
        command such as BLPOP is disconnected without that wait. Otherwise the command could pop an element
        that nobody receives.
        """
        if self._waiting and self._link is not None:
            self._link.close()
        else:
            self.close()

    def closed(self, reason: str) -> None:
        if self._link is None:
            if not self._was_connected:
                self._clients.log_throttled("warning", f"Error accepting a client connection: {reason}")
            return
        self._link = None
        self._link_write = self._link_unsent_bytes = _no_link
        self._clients.connections.pop(self.session.id, None)
        self._clients.server.buffers.slow_clients.pop(self.session.id, None)
        self._drop_unread()
        if self._shared is not None:
            self._shared.clear()
        self._acks.forget(self)
        if self._is_limited:
            self._clients.unauthenticated.forget(self)
        if self._clients.memory.limit_bytes:
            self._clients.memory.forget(self)
        self._engine.close(self.session)
        if self.on_closed is not None:
            self.on_closed()
        self._clients.host.after_requests()
        # Break reference cycles, which would keep the client's last input alive until the next garbage
        # collection.
        self.on_closed = self.pending_stream_bytes = self._reader.on_pipeline = None
        self._engine.when_idle(self.session.detach)

    # Called by the engine

    def deliver(self, value: Reply) -> None:
        """Sends a push message or a delayed reply, after the replies that are already queued."""
        if self._out is not None and not self._held.size_bytes:
            encode(value, self.session.protocol, self._out, self._references)
            return
        out, references = bytearray(), References()
        encode(value, self.session.protocol, out, references)
        if self._held.size_bytes:
            self._held.add(out, None, references)
        else:
            self._write_replies(out, references, type(value) is Push)

    def close(self) -> None:
        """Closes the connection after sending all pending replies."""
        if self._held.size_bytes or self._awaiting_stream:
            self.session.close_after_reply = True
        elif self._link is not None:
            self._link.close()

    def _kill(self) -> None:
        """Disconnects the client. Unsent output is discarded, because a graceful close would wait forever for
        a client that does not read.
        """
        if self._link is not None and self._link.unsent_bytes():
            self._link.abort()
        else:
            self.close()

    def abort(self) -> None:
        """Closes the connection immediately."""
        if self._link is not None:
            self._link.abort()

    def evict(self) -> None:
        """Disconnects the client in favor of another. One that has sent nothing gets the maxclients error."""
        if self._link is not None and not self.last_read_ms:
            self._link.write(self._clients.too_many_error(self._origin))
            self._link.close()
        else:
            self.abort()

    def _log(self, level: str, text: str) -> None:
        log = self._clients.log_throttled if self._is_limited else self._clients.host.log
        log(level, text)

    # Raw output, also used for the replication stream

    def write(self, data: bytes | bytearray) -> None:
        """Writes bytes that are already encoded. A bytearray then belongs to this connection."""
        if self._out is not None:
            self._out += data
        elif self._link is not None and (size := len(data)):
            if is_large(size):
                self._measure_output()
            if size >= self._clients.reply_bytes_max and not self.check_output(size):
                return
            if self._clients.is_stream_due and self.session.kind is not _REPLICA:
                self._await_stream(data)
                return
            self._traffic.writes += 1
            self._traffic.bytes_written += size
            if self.session.kind is _REPLICA:
                self._traffic.bytes_written_to_replicas += size
            self._written_bytes += size
            self._link_write(data)
            if self._link_unsent_bytes():
                self.check_output()

    def _write_replies(self, out: bytearray, references: References, is_message: bool = False) -> None:
        """Writes a buffer together with its large strings, which leaves `references` empty."""
        if not references.size_bytes:
            self.write(out)
        elif self.check_output(len(out) + references.size_bytes):
            shared = self._shared = self._shared or SharedOutput(self._clients.server.buffers)
            self._forget_sent()
            for index, piece in enumerate(references.take_pieces(out)):
                self.write(piece)
                if index % 2 and self._link is not None:
                    shared.add(piece, self._written_bytes + self._awaiting_bytes, is_message=is_message)
        else:
            references.clear()

    def _await_stream(self, data: bytes | bytearray) -> None:
        pieces = self._awaiting_stream
        if not pieces:
            self._clients.wait_for_stream(self)
        if pieces and type(pieces[-1]) is bytearray and not is_large(len(data)):
            pieces[-1] += data
        else:
            pieces.append(data)
        self._awaiting_bytes += len(data)

    def send_after_stream(self) -> None:
        """Writes the replies that were held back until the preceding writes had been sent to the replicas.
        Then closes the connection if that was requested meanwhile, as by QUIT.
        """
        pieces, self._awaiting_stream, self._awaiting_bytes = self._awaiting_stream, [], 0
        for piece in pieces:
            self.write(piece)
        if self.session.close_after_reply and not self._held.size_bytes:
            self.close()

    def unsent_bytes(self) -> int:
        """Returns how many written bytes have not been sent yet."""
        return self._link_unsent_bytes() + self._awaiting_bytes if self._link is not None else 0

    def socket_state(self) -> SocketState:
        return self._link.socket_state() if self._link is not None else SocketState()

    def is_closing(self) -> bool:
        return self._link is not None and self._link.is_closing()

    def note_progress(self) -> None:
        """Resets the idle timer if the client has read part of a long reply since the last call, as Redis
        does.
        """
        before_bytes, self._unsent_before_bytes = self._unsent_before_bytes, self.unsent_bytes()
        if self._unsent_before_bytes != before_bytes:
            self.session.last_interaction_ms = self._clock.monotonic_ms()

    def output_bytes(self) -> int:
        """Returns the size of the output buffer, as client-output-buffer-limit counts it."""
        return self.unsent_bytes() if self.pending_stream_bytes is None else self.pending_stream_bytes()

    def _measure_output(self) -> None:
        """Keeps the unsent output from counting toward maxmemory, until it has been sent."""
        self._clients.server.buffers.slow_clients[self.session.id] = self._output_memory_bytes

    def _output_memory_bytes(self) -> int:
        if self.session.kind is _REPLICA:  # The replication state counts these.
            return 0
        state, own_bytes = self.socket_state(), self.unsent_bytes()
        self._forget_sent()
        if self._shared is not None and self._shared.size_bytes:
            # With 0, this client would no longer be measured, and its messages never forgotten.
            own_bytes = max(1, own_bytes - self._shared.size_bytes)
        return own_bytes + state.retained_bytes + WRITE_OVERHEAD_BYTES * state.unsent_writes

    def _forget_sent(self) -> None:
        unsent = self._link_unsent_bytes()
        # A link reports no unsent bytes before it has tried to send them.
        if self._shared is not None and (unsent or not self.socket_state().has_output):
            self._shared.forget_until(self._written_bytes - unsent)

    def held_bytes(self) -> int:
        """Returns the memory of the replies that wait for replica acks."""
        return self._held.size_bytes - self._held.referenced_bytes

    def waiting_reply_bytes(self) -> int:
        """Returns the size of the replies that are not unsent output yet: those that wait for replica acks,
        and a large batch that the link has not tried to send.
        """
        if is_large(self._replied_bytes) and not self.unsent_bytes() and self.socket_state().has_output:
            return self._held.size_bytes + self._replied_bytes
        return self._held.size_bytes

    def buffers(self) -> tuple[int, int]:
        """Returns the sizes of the unprocessed input and the unsent output."""
        unread_bytes = 0 if self._unread is None else self._unread.size_bytes
        return max(self._reader.pending_bytes + unread_bytes, self._bytes_unread), self.output_bytes()

    def check_output(self, unwritten_bytes: int = 0, counted_bytes_min: int = 0) -> bool:
        """Enforces client-output-buffer-limit and maxmemory-clients, and returns whether the client is still
        connected. `unwritten_bytes` is the size of replies that are encoded but not yet written.
        """
        if self._link is None:
            return False
        unsent = self.output_bytes()
        if self.pending_stream_bytes is None:
            if unsent:
                self._measure_output()
            unsent = max(counted_reply_bytes(unsent + unwritten_bytes), counted_bytes_min)
        if self._output_limit.is_exceeded(
            self._clients.host.options, self.session, unsent, self._clock.monotonic_ms()
        ):
            self._clients.closed_for_output += 1
            description = describe(self.session.context, self.session).decode(errors="replace").rstrip()
            self._log(
                "warning",
                f"Client {description} scheduled to be closed ASAP for overcoming of output buffer limits.",
            )
            self._link.abort()
            return False
        if self._clients.memory.limit_bytes:
            return self._clients.memory.update_usage(self)
        return True

    # Request processing

    def _process(self) -> None:
        """Executes all complete requests in the input buffer and writes their replies together."""
        if self._link is None or self._waiting:
            return
        self._clock.refresh()
        self.last_read_ms = self._clock.monotonic_ms()
        began_ns = self._clock.stopwatch_ns()
        self._slice_ends_ns = began_ns + SLICE_NS
        if not 0 < began_ns - self._clients.checked_ns < RECHECK_NS:
            self._clients.checked_ns = began_ns
            self._clients.host.before_requests()
        self._out = new_buffer(self._replied_bytes)
        while not self.session.close_after_reply:  # A timer may still resume the pipeline behind QUIT.
            try:
                if self._acks.is_on or self._held.size_bytes:
                    self._serve_holding(self._out)
                else:
                    self._serve_all(self._out)
            except ProtocolError as error:
                self._refuse_protocol(error, self._out)
            if not self._clients.is_in_batch:
                self._clients.host.after_requests()
            if not self._resumed:
                break
            self._resumed = False
        out, self._out = trimmed(self._out), None
        self._replied_bytes = len(out)
        if not self._waiting:
            # Drop the arguments: they would keep a written value in memory even after its key is evicted.
            context: Context = self.session.context
            context.argv = []
        self._write_replies(out, self._references)
        if self._is_limited or not self.session.authenticated:
            self._update_limits()
        if self.session.close_after_reply:
            self.close()

    def after_routing(self) -> None:
        """Ends a batch of requests that a RoutedClient has run in this connection's session."""
        if not self._clients.is_in_batch:
            self._clients.host.after_requests()
        if self._is_limited or not self.session.authenticated:
            self._update_limits()

    def _yield(self) -> None:
        """Pauses reading and postpones this client's remaining requests until other clients have been
        served.
        """
        host = self._clients.host
        if self._link is not None:
            self._link.pause_reading()
            host.world.call_at(host.world.now_ms(), self._resume)

    def _resume(self) -> None:
        if self._origin.stream is not None and self._link_unsent_bytes():
            # The entry node buffers a routed client's requests, so their replies need not pile up here.
            cast("RelayedLink", self._link).when_drained(self._resume)
        elif self._link is not None:
            self._link.resume_reading()
            self._process_from_timer()

    def _process_from_timer(self) -> None:
        """Resumes executing this client's buffered requests from a timer. An exception would leave requests
        half served and replies unsent, so it disconnects the client.
        """
        try:
            self._process()
        except Exception as error:
            self.abort()
            self._clients.host.world.report_error("a connection", error)

    def _serve_all(self, out: bytearray) -> None:
        """Executes requests until the input is exhausted, a request blocks, the output limit is exceeded or
        the time slice ends. Raises ProtocolError.
        """
        session = self.session
        engine = self._engine
        reader = self._reader
        references = self._references
        reply_bytes_max = self._clients.reply_bytes_max
        is_limited = self._is_limited
        while (argv := reader.next()) is not None:
            reply = engine.serve(session, argv)
            if reply is LATER:
                if not self._resumed:
                    self._wait()
                    return
                self._resumed = False
            elif reply is not NO_REPLY:
                start = len(out)
                if type(reply) is ReplyBuilder and not out:
                    self._out = out = self._adopt(reply, out)
                self._encode(reply, out, references)
                size = len(out) + references.size_bytes
                if size >= reply_bytes_max and not self._check_reply(out, references, start):
                    return
            if is_limited and not self._check_limited(out):
                return
            if session.close_after_reply:
                return
            if engine.executor.ended_ns > self._slice_ends_ns:
                self._yield()
                return
        self._parse_unread()

    def _check_limited(self, out: bytearray) -> bool:
        """Like _check_reply(), after a request of a client that may still be unauthenticated."""
        self._reader.authenticated = self.session.authenticated
        return len(out) <= UNCOUNTED_BYTES or self._check_reply(out, self._references, len(out))

    def _check_reply(self, out: bytearray, references: References, start: int) -> bool:
        """Enforces the output limits after a reply has been encoded into `out` from index `start`. Returns
        whether the client is still connected, and otherwise discards `out`.
        """
        is_whole = start < len(out) and counts_in_full(self.session.last_command, out[start])
        if self.check_output(len(out) + references.size_bytes, len(out) - start if is_whole else 0):
            return True
        out.clear()
        references.clear()
        return False

    def _adopt(self, reply: ReplyBuilder, out: bytearray) -> bytearray:
        """Returns the buffer of a large reply to replace the empty `out`, so that the reply is not in memory
        twice. Returns `out` for a small reply.
        """
        large = reply.take_large()
        if large is None:
            return out
        self._slot_stats.add(self.session.slot, 0, 0, len(large))
        return large

    def _encode(self, reply: Reply, out: bytearray, references: References) -> None:
        """Appends the reply to the current request to `out`, and counts it for CLUSTER SLOT-STATS."""
        size = len(out) + references.size_bytes
        encode(reply, self.session.protocol, out, references)
        if self._slot_stats.is_enabled:
            self._slot_stats.add(self.session.slot, 0, 0, len(out) + references.size_bytes - size)

    def _serve_holding(self, out: bytearray) -> None:
        """Executes buffered requests like _serve_all(), but holds back each reply that must wait until
        replicas have acknowledged a write (cluster-write-acks).
        """
        session, reader = self.session, self._reader
        is_limited = self._is_limited
        while self._held.size_bytes < HELD_BYTES_PAUSE and (argv := reader.next()) is not None:
            self._began_offset = session.write_offset
            reply = self._engine.serve(session, argv)
            if reply is LATER:
                if not self._resumed:
                    self._wait()
                    return
                self._resumed = False
            elif reply is not NO_REPLY and not self._reply(reply, argv, out, self._references):
                return
            if is_limited and not self._check_limited(out):
                return
            if session.close_after_reply:
                return
            if self._engine.executor.ended_ns > self._slice_ends_ns:
                self._yield()
                return
        if self._held.size_bytes < HELD_BYTES_PAUSE:
            self._parse_unread()
        elif self._link is not None:
            self._link.pause_reading()

    def _wait(self) -> None:
        """Marks the connection as blocked on its current command. If that is a CLUSTER SETSLOT waiting for
        replicas to acknowledge it, the SETSLOT commands pipelined behind it are executed too, so that they
        wait together.
        """
        self._waiting = True
        batch = self.session.waiting
        if not isinstance(batch, SetslotBatch):
            return
        batch.is_filling = True
        try:
            while batch.accepts(self._reader.peek()) and (argv := self._reader.next()) is not None:
                if (reply := self._engine.serve(self.session, argv)) is not LATER:
                    batch.add_reply(reply)
        finally:
            batch.is_filling = False

    def _reply(self, reply: Reply, argv: list[bytes], out: bytearray, references: References) -> bool:
        """Encodes a reply into `out`. A reply that must wait for replica acks is held back instead. So are
        all replies after it, to preserve their order. Returns False if the reply exceeded an output limit.
        """
        acks, now_ms = self._acks, self._clients.now_ms()
        need = acks.requirement_for(self.session, argv, reply, self._began_offset, now_ms)
        is_held = need is not None or self._held.size_bytes > 0
        if is_held:
            out, references = bytearray(), References()
        start = len(out)
        self._encode(reply, out, references)
        size = len(out) + references.size_bytes
        if size >= self._clients.reply_bytes_max and not self._check_reply(out, references, start):
            return False
        if is_held:
            self._held.add(out, need, references)
            acks.wait(self)
        return True

    def release(self, abort: bool = False) -> None:
        """Sends the replies that were waiting for replica acks (cluster-write-acks) and are now acknowledged
        or timed out. With `abort`, the remaining ones time out at once.
        """
        acks = self._acks
        now_ms = self._clients.now_ms()
        was_full = self._held.size_bytes >= HELD_BYTES_PAUSE
        ends_ms = sys.maxsize if abort else now_ms
        references = References()
        data = self._held.take(
            acks.acknowledged, acks.confirmed, acks.read_lease_ends_ms(), ends_ms, references
        )
        if data:
            self._flush_aof()
            self._write_replies(data, references)
        if was_full and self._held.size_bytes < HELD_BYTES_PAUSE and not self.session.close_after_reply:
            self._clients.host.world.call_at(now_ms, self._resume)
        if self._held.size_bytes:
            return
        acks.forget(self)
        if self.session.close_after_reply:
            self.close()

    def _flush_aof(self) -> None:
        """Called before a delayed reply. A batch writes the AOF once, before any of its output is sent."""
        if not self._clients.is_in_batch:
            self._clients.host.before_reply()

    def _refuse_protocol(self, error: ProtocolError, out: bytearray) -> None:
        """Reports a protocol error and closes the connection, because the rest of the input cannot be
        parsed.
        """
        address = self.session.address
        self.session.close_after_reply = True
        if isinstance(error, QueryBufferExceeded):
            self._clients.closed_for_input += 1
            self._log("warning", f"Closing client that reached max query buffer length: {address}")
        else:
            text = b"-ERR %s\r\n" % str(error).encode("latin-1")
            if self._held.size_bytes:
                self._held.add(text, None, References())
            else:
                out += text
            self._clients.host.log("verbose", f"{error} from client: {address}")

    def _deliver_late(self, reply: Reply) -> None:
        out, references = bytearray(), References()
        if self._acks.is_on or self._held.size_bytes:
            self._reply(reply, self.session.context.argv, out, references)
            replication = self._clients.host.server.replication
            if self._held.size_bytes and not replication.offset_frozen:
                # Only a flush requests acks, and that of this request's writes may be over.
                replication.on_outgoing()
        else:
            self._encode(reply, out, references)
        self._write_replies(out, references)

    def _finished(self, reply: Reply) -> None:
        """Sends the reply of a blocked request and unblocks the connection. May be called while requests of
        this or another client are being executed.
        """
        if self._link is None:
            return
        if reply is not NO_REPLY:
            self._flush_aof()
            self._deliver_late(reply)
        self._link.resume_reading()
        self._waiting = False
        self._bytes_unread = 0
        if self._is_limited:
            self._update_limits()
        if self._out is not None:
            self._resumed = True
        elif not self._reader.has_more and self._unread is None and not self.session.close_after_reply:
            context: Context = self.session.context
            context.argv = []
        else:
            # Resume from a timer, because the caller may be iterating over a list of blocked requests.
            # Reading goes on meanwhile, or the next BLPOP could pop for a client that has just gone.
            self._clients.host.world.call_at(self._clients.host.world.now_ms(), self._process_from_timer)
