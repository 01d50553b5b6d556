"""A client of standalone-port on its entry node: parses its requests, and limits what is buffered for it.

Ordinary requests with keys go straight to the pipeline. Any other waits for the earlier ones, so that PUBLISH
cannot overtake SET. It then passes through the engine, which checks it and offers it to the Dispatcher.
"""

from __future__ import annotations

from functools import partial
from typing import Final

from starling.cluster.engine.command_table import CommandEntry
from starling.cluster.node.clients.connections import ClientConnection
from starling.cluster.node.clients.registry import Clients
from starling.cluster.node.standalone.routing.dispatch import Dispatcher
from starling.cluster.node.standalone.routing.pipeline import Pipeline
from starling.cluster.node.standalone.routing.request import Request, compound
from starling.cluster.node.standalone.routing.scripts import attach_script
from starling.cluster.node.standalone.routing.splitting import is_splittable, run_split
from starling.cluster.node.standalone.routing.tunnels import Tunnels
from starling.cluster.node.world import Link, Timer
from starling.cluster.session.session import Kind
from starling.cluster.session.unread_input import PARSED_BYTES_MAX, UnreadInput
from starling.cluster.spec.client_origin import ClientOrigin
from starling.protocol.resp.reader import ProtocolError, QueryBufferExceeded, RequestReader
from starling.protocol.resp.types import LATER, NO_REPLY, ErrorReply, Reply
from starling.protocol.resp.writer import encode

_UNREAD_BYTES_PAUSE: Final = 1 << 18
_UNSENT_BYTES_PAUSE: Final = 1 << 16
_WINDOWS_BYTES: Final = 1 << 19
"""What flow control allows per stream and per direction. It does not count toward the query buffer limit."""
_MEASURED_BYTES_MIN: Final = 1 << 14
_PARSED_BYTES_MAX = PARSED_BYTES_MAX
"""A C constant in the compiled build."""
_STEPS_MAX: Final = 256
"""How many requests a client gets before the others have their turn."""
_RECHECK_MAX_MS: Final = 250
_BLOCKED_AFTER_MS: Final = 100
"""A command such as BLPOP counts as blocked after this time. One that is answered sooner keeps the
backpressure, or a long pipeline of them would exceed the query buffer limit.
"""
_ENDED_CHECK_MS: Final = 100
_ENDED_CHECKS_MAX: Final = 10
"""A client that has shut down its sending side has probably given up. It is closed after this many checks
without progress, or its pipeline could overwrite later writes, and a hung shard could use up `maxclients`.
A stall of this node counts as one check.
"""


class RoutedClients:
    """What the routed clients of a node share. The dicts are ordered sets."""

    def __init__(self, clients: Clients, tunnels: Tunnels) -> None:
        self.clients = clients
        self.tunnels = tunnels
        self.ordinary: dict[bytes, CommandEntry] = {}
        """The commands that the Dispatcher has found to need nothing but their slot's owner."""
        self.connected: dict[RoutedClient, None] = {}
        self.buffering: dict[RoutedClient, None] = {}

    def memory_bytes(self) -> int:
        """Returns the size of the requests and replies in transit, which must not evict this node's keys."""
        total, exact = self.tunnels.unsent_bytes(), 0
        for client in self.buffering:
            total += client.memory_bytes()
            exact += client.unread.size_bytes
        return total + (total - exact) // 8


class RoutedClient:
    """The handler of the client's socket. A ClientConnection that never gets input provides the session,
    `maxclients`, `timeout` and the output limits.
    """

    def __init__(self, shared: RoutedClients, by_tls: bool) -> None:
        self._shared = shared
        self._clients = shared.clients
        self._server = shared.clients.server
        self._world = shared.tunnels.world
        self._connection = ClientConnection(shared.clients, ClientOrigin(by_tls=by_tls, is_standalone=True))
        self._reader = RequestReader(shared.clients.limits)
        self.unread = UnreadInput()
        self._next_bytes = 0
        self._next: list[bytes] | None = None
        """A parsed request that waits for the earlier ones."""
        self._pushes = bytearray()
        """The messages that wait for the end of a long reply."""
        self._timer: Timer | None = None
        self._timer_ms = self._recheck_ms = self._check_ms = self._idle_checks = self._checked_bytes = 0
        self._blocked_from_ms = 0
        self._is_open = self._is_paused = self._is_buffering = self._has_ended = False
        self._is_gone = False
        """Whether the socket has failed. As on one server, the requests that were read still run."""
        self._is_idle = True
        """Whether all input has been parsed and taken."""
        self._is_plain = True
        """False in a mode such as MULTI, in which all requests pass through the engine."""
        self._awaits_engine = self._has_used_engine = False

    def connected(self, link: Link) -> None:
        self._connection.connected(link)
        session = getattr(self._connection, "session", None)
        if session is None:  # It was refused.
            return
        self.session = self._connection.session
        self._link, self._unsent_bytes, self._is_open = link, link.unsent_bytes, True
        self._pipeline = Pipeline(self._shared.tunnels, session, link, self.run)
        self._dispatcher = Dispatcher(self._shared.tunnels, self._shared.ordinary, session, self._pipeline)
        self._disconnect = session.close
        session.origin = session.origin._replace(router=self._dispatcher)
        session.close, session.buffers = self._kill, self._buffers
        session.deliver, session.on_finish = self._push, self._finished
        session.refresh()
        self._shared.connected[self] = None

    def received(self, data: bytes) -> None:
        if not self._is_open:
            return
        self._clients.traffic.reads += 1
        self._clients.traffic.bytes_read += len(data)
        if self._is_idle and len(data) <= _PARSED_BYTES_MAX:
            self._reader.authenticated = self.session.authenticated
            self._reader.feed(data)
        else:
            self.unread.add(data)
        self._is_idle = False
        self._server.clock.refresh()
        self.session.last_interaction_ms = self._connection.last_read_ms = self._server.clock.monotonic_ms()
        self.run()

    def peer_closed(self) -> None:
        self._has_ended = True
        self.run()

    def closed(self, reason: str) -> None:
        if reason and self._is_open and self.session.authenticated:
            self._is_gone = True
            self.peer_closed()
            return
        self._stop()
        self._connection.closed(reason)
        if self in self._shared.connected:
            del self._shared.connected[self]
            self._pipeline.close()  # A postponed request may have opened a stream since _stop().
            self.session.origin = self.session.origin._replace(router=None)  # This breaks a reference cycle.

    def tick(self) -> None:
        """Keeps `timeout` from closing a client that waits for a shard."""
        if self._pipeline.count and not self._recheck_ms:
            self.session.last_interaction_ms = self._world.now_ms()

    def memory_bytes(self) -> int:
        parsed_bytes = self._next_bytes + self.session.queued_bytes
        if not self._is_idle:
            parsed_bytes += self._reader.pending_bytes
        return self.unread.size_bytes + parsed_bytes + self._pipeline.memory_bytes() + len(self._pushes)

    # Called by the engine

    def _buffers(self) -> tuple[int, int]:
        reply_bytes = self._pipeline.replies.size_bytes + len(self._pushes)
        input_bytes = self.memory_bytes() - reply_bytes - self.session.queued_bytes
        return input_bytes, reply_bytes + self._connection.output_bytes()

    def _kill(self) -> None:
        self._stop()
        self._disconnect()

    def _push(self, message: Reply) -> None:
        if self._pipeline.replies.begun is None:
            self._connection.deliver(message)
        else:
            encode(message, self.session.protocol, self._pushes)
            self._connection.check_output(len(self._pushes))

    def _finished(self, reply: Reply) -> None:
        self._served(reply)
        self._wake_at(self._world.now_ms())

    # Serving

    def run(self) -> None:
        """Passes on the replies and requests that are ready."""
        if not self._is_open:
            return
        try:
            self._run()
        except Exception as error:
            self._kill()
            self._world.report_error("a connection", error)

    def _run(self) -> None:
        pipeline = self._pipeline
        is_backed_up = self._unsent_bytes() > _UNSENT_BYTES_PAUSE
        if is_backed_up or not pipeline.count:
            self._idle_checks = 0
        if not is_backed_up:
            self._recheck_ms = 0
            self._write_replies()
            self._read_requests()
            if pipeline.due_ms:
                self._wake_at(pipeline.due_ms)
        elif self._timer is None or not self._recheck_ms:  # A link has no callback for the end of that.
            self._recheck_ms = min(2 * self._recheck_ms + 1, _RECHECK_MAX_MS)
            self._wake_at(self._world.now_ms() + self._recheck_ms)
        pipeline.flush()
        pipeline.throttle(is_backed_up)
        if self._has_used_engine or not self.session.authenticated:
            self._has_used_engine = False
            self._connection.after_routing()
        if self._is_open:
            self._limit_memory(is_backed_up)
        if pipeline.replies.is_truncated or (self._has_ended and self._has_given_up()):
            self._close()

    def _write_replies(self) -> None:
        out = self._pipeline.take_replies()
        if out is None:
            return
        self._connection.write(out)
        self._idle_checks = 0
        if self._pushes and self._pipeline.replies.begun is None:
            self._connection.write(self._pushes)
            self._pushes = bytearray()
        if self.session.waiting is self._dispatcher and not self._pipeline.count:
            self.session.waiting = None
        if self.session.close_after_reply:
            self._close()

    def _is_stuck(self) -> bool:
        """Counts the checks since the last reply, or since a part of a large request was passed on."""
        if (now_ms := self._world.now_ms()) >= self._check_ms:
            in_transit = self._pipeline.bytes_in_transit()
            self._idle_checks = self._idle_checks + 1 if in_transit == self._checked_bytes else 1
            self._check_ms, self._checked_bytes = now_ms + _ENDED_CHECK_MS, in_transit
        self._wake_at(self._check_ms)
        return self._idle_checks > _ENDED_CHECKS_MAX

    def _has_given_up(self) -> bool:
        """A blocked client is closed at once, or it could pop an element that nobody receives. Only the
        key's node knows whether it is blocked, or has already popped one.
        """
        if not self._is_open or self._is_stuck():
            return True
        if self.session.waiting is self._dispatcher:
            return not self._pipeline.stop_blocking()
        return self.session.waiting is not None

    def _read_requests(self) -> None:
        pipeline, server = self._pipeline, self._server
        pipeline.begin()
        is_current = server.read_fast_path_allowed or server.sharing is None or not server.sharing.is_stale
        for _ in range(_STEPS_MAX):
            if self._awaits_engine or not (self._is_open and pipeline.accepts()):
                return
            argv = self._next_request()
            if argv is None:
                return
            if is_current and self._is_plain and self.session.authenticated and self._route(argv):
                continue
            if pipeline.count:
                self._next, self._next_bytes, pipeline.is_draining = argv, sum(map(len, argv)), True
                return
            self._awaits_engine = True
            server.clock.refresh()
            reply = self._clients.engine.serve(self.session, argv)
            if reply is not LATER:
                self._served(reply)
        self._wake_at(self._world.now_ms())

    def _next_request(self) -> list[bytes] | None:
        argv, self._next, self._next_bytes = self._next, None, 0
        if argv is None and not self._is_idle:
            argv = self._parse()
        if argv is None and not self._pipeline.count:
            self._pipeline.overdue = ()
            if self._has_ended:
                self._close()
        return argv

    def _parse(self) -> list[bytes] | None:
        self._reader.authenticated = self.session.authenticated
        try:
            while (argv := self._reader.next()) is None and self.unread.size_bytes:
                self._reader.feed(self.unread.take())
            self._is_idle = argv is None and not self._reader.pending_bytes
            return argv
        except QueryBufferExceeded:
            self._overflow()
        except ProtocolError as error:
            if not self._pipeline.count:  # Otherwise the reader raises it again later.
                self._connection.deliver(ErrorReply(b"ERR " + str(error).encode("latin-1")))
                self._close()
        return None

    def _route(self, argv: list[bytes]) -> bool:
        """Adds an ordinary, valid and permitted request to the pipeline. Returns False for any other."""
        entry = self._shared.ordinary.get(argv[0])
        if entry is None or not entry.can_run(len(argv)):
            return False
        user = self.session.restricted_user
        if user is not None and not user.allows(entry.spec, argv):
            return False
        slot = entry.slot(argv)
        if slot >= 0:
            request = Request(argv, slot, entry.may_replicate)
            if entry.runs_scripts and not attach_script(self._server, request, entry, argv):
                return False
        elif is_splittable(entry, argv):
            request = compound(run_split(entry, argv, self._pipeline.owner_ids()), argv)
        else:
            return False
        self.session.last_command = entry.name
        self._pipeline.add(request)
        return True

    def _served(self, reply: Reply) -> None:
        session = self.session
        if reply is not NO_REPLY:
            self._connection.deliver(reply)
        self._awaits_engine, self._has_used_engine = False, True
        is_silent = session.skips_next or not session.replies_on
        self._is_plain = session.queue is None and session.kind is Kind.NORMAL and not is_silent
        session.context.argv = []
        self._dispatcher.after_request()
        if session.waiting is self._dispatcher:
            self._blocked_from_ms = self._world.now_ms() + _BLOCKED_AFTER_MS
        if session.close_after_reply:
            self._close()

    # Limits

    def _limit_memory(self, is_backed_up: bool) -> None:
        # Many clients send a whole pipeline before they read. Pausing one of those would deadlock it.
        must_pause = self.unread.size_bytes > _UNREAD_BYTES_PAUSE and not is_backed_up
        if must_pause and self.session.waiting is self._dispatcher:
            # A blocked client is read on, because its disconnect can arrive only after all of its input.
            must_pause = self._world.now_ms() < self._blocked_from_ms
            if must_pause:
                self._wake_at(self._blocked_from_ms)
        if must_pause != self._is_paused and not self._has_ended:
            self._is_paused = must_pause
            if must_pause:
                self._link.pause_reading()
            else:
                self._link.resume_reading()
        size = self.memory_bytes()
        if self._is_buffering != (size >= _MEASURED_BYTES_MIN):
            self._is_buffering = not self._is_buffering
            if self._is_buffering:
                self._shared.buffering[self] = None
            else:
                del self._shared.buffering[self]
        if size > self._clients.limits.query_buffer_bytes + _WINDOWS_BYTES * (
            2 + len(self._pipeline.streams)
        ):
            self._overflow()
        elif is_backed_up or self._clients.memory.limit_bytes:
            self._connection.check_output()

    def _overflow(self) -> None:
        self._clients.closed_for_input += 1
        text = f"Closing client that reached max query buffer length: {self.session.address}"
        self._clients.log_throttled("warning", text)
        self._kill()

    def _close(self) -> None:
        self._stop()
        self._connection.close()

    def _stop(self) -> None:
        if self._is_open:
            self._is_open = False
            self._pipeline.close()
            self._shared.buffering.pop(self, None)
            self.unread, self._reader, self._next = UnreadInput(), RequestReader(), None
            if self._is_gone:
                self._world.call_at(self._world.now_ms(), partial(self.closed, ""))

    def _wake_at(self, when_ms: int) -> None:
        if self._timer is not None:
            if self._timer_ms <= when_ms:
                return
            self._timer.cancel()
        self._timer, self._timer_ms = self._world.call_at(when_ms, self._wake), when_ms

    def _wake(self) -> None:
        self._timer = None
        self.run()
