"""One client connection, on any port: runs its requests here or through a router, and writes the replies.

states.py has its transitions. All requests of one time slice are answered with one write.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from typing import Final, Protocol, cast

from starling.cluster.engine.requirement import Requirement
from starling.cluster.engine.routed import CANCEL, CONTROL
from starling.cluster.engine.sentinel_checks import SUBSCRIPTIONS_MAX
from starling.cluster.engine.waiting_replies import WaitingConnection
from starling.cluster.node.clients.account import MemoryAccount
from starling.cluster.node.clients.addresses import format_address
from starling.cluster.node.clients.drain import LINGER_MS, drain
from starling.cluster.node.clients.output_limit import (
    SENTINEL_BYTES_MAX,
    UNCOUNTED_BYTES,
    OutputLimit,
    counted_reply_bytes,
    counts_in_full,
)
from starling.cluster.node.clients.registry import Clients
from starling.cluster.node.clients.replies import ReplyQueue
from starling.cluster.node.clients.requests import RequestQueue
from starling.cluster.node.clients.router import RequestRouter
from starling.cluster.node.clients.setslot_batch import SetslotBatch
from starling.cluster.node.clients.stalls import TIMED_OUT, StallCheck
from starling.cluster.node.clients.states import NEXT_STATES, Event, State
from starling.cluster.node.runtime.link_output import output_of
from starling.cluster.node.world import Link, Timer
from starling.cluster.server.client_info import describe
from starling.cluster.server.context import NO_ARGUMENTS, Context
from starling.cluster.server.host import SocketState
from starling.cluster.session.session import Kind
from starling.cluster.session.waits import BLOCKS_IN_REDIS, WaitReason
from starling.cluster.spec.client_origin import ClientOrigin
from starling.cluster.spec.uncertain import is_uncertain
from starling.protocol.resp.large_bulks import is_large
from starling.protocol.resp.primitives import trimmed
from starling.protocol.resp.reader import Limits, ProtocolError, QueryBufferExceeded
from starling.protocol.resp.types import LATER, NO_REPLY, ErrorReply, Push, Reply

HELD_BYTES_PAUSE: Final = 8 << 20
"""No request runs while this many bytes of replies wait for replica acks or an fsync."""
UNPARSED_BYTES_PAUSE: Final = 1 << 18
"""How much input is read behind requests that wait."""
_PAUSED_SHARE: Final = 8
"""Paused clients fill only this fraction of the buffer limits, so that a pause disconnects no bulk load."""
BACKED_UP_BYTES: Final = 1 << 16
"""With more unsent output, a routed client's replies stay on their nodes."""
SLICE_NS: Final = 2_000_000
"""How long one client's pipeline may run before other clients are served."""
_SETSLOT_SLICE_NS: Final = 50_000_000
"""Each time slice of a reshard's pipeline costs a write of nodes.conf and an fsync, so it is longer."""
RECHECK_NS: Final = 1_000_000
"""The minimum interval between two checks that this node did not lose its slots while suspended or busy."""
_SENTINEL_LIMITS: Final = Limits(SENTINEL_BYTES_MAX, SENTINEL_BYTES_MAX, 2 * SUBSCRIPTIONS_MAX)
# Looking up an enum member costs as much as looking up a key. These are C integers in the compiled build.
_NEW, _OPEN, _WAITING, _BLOCKED, _ENDED, _ENDED_WAITING, _CLOSING, _CLOSED = map(int, State)
_ADMIT, _WAIT, _BLOCK, _REPLY, _END, _STOP, _FREE = map(int, Event)
_NEXT_STATES: Final = NEXT_STATES
_REPLICA = Kind.REPLICA
_LATER, _NO_REPLY = LATER, NO_REPLY


class RelayedLink(Protocol):
    """What the link of a relayed client has beyond `Link`. standalone/tunnel.py documents it."""

    on_pause: Callable[[], None] | None

    def signal_pause(self) -> None: ...

    def report_login(self, *, is_logged_in: bool) -> None: ...

    def when_drained(self, callback: Callable[[], None]) -> None: ...


class ClientConnection(WaitingConnection):
    """The handler of a client's link. Without a `router`, all its requests run on this node."""

    def __init__(self, clients: Clients, origin: ClientOrigin, router: RequestRouter | None = None) -> None:
        self._clients, self._origin, self._router = clients, origin, router
        self._state = _NEW
        self._link: Link | None = None
        self._requests = RequestQueue(_SENTINEL_LIMITS if origin.is_sentinel else clients.limits)
        self._replies = ReplyQueue(router)
        self._output_limit = OutputLimit()
        self._timer: Timer | None = None
        self._is_running = self._is_yielding = self._is_paused = False
        self.lingers = False
        """Whether drain() closes the link."""
        self._is_limited = False
        """Whether the client is one of the registry's UnauthenticatedClients."""
        self._began_offset = -1
        self._began_queue: list[list[bytes]] | None = None
        """The transaction that was open before the current request, which EXEC forgets."""
        self._is_routed = origin.stream is not None
        """The session's write offset before the current request, or -1 once that has its reply."""
        self._timer_ms = self._unsent_before_bytes = self.last_read_ms = 0
        self.on_closed: Callable[[], None] | None = None
        self.pending_stream_bytes: Callable[[], int] | None = None
        """For a replica's connection, returns how many bytes of the replication stream are still unsent."""

    @property
    def link(self) -> Link | None:
        return self._link

    def _apply(self, event: int) -> None:
        before = self._state
        self._state = _NEXT_STATES[before][event]
        if self._state == _CLOSING and before != _CLOSING:
            self.session.close_after_reply = True
            self._requests.clear()
            self._clients.engine.cancel_wait(self.session)

    def _is_reading(self) -> bool:
        return self._state in (_OPEN, _WAITING, _BLOCKED)

    def _is_waiting(self) -> bool:
        return self._state in (_WAITING, _BLOCKED, _ENDED_WAITING)

    # Events of the link

    def connected(self, link: Link) -> None:
        self.admit(link, StallCheck(self._clients.stalls, link))

    def admit(self, link: Link, stall_check: StallCheck) -> None:
        """Like connected(), for a client that standalone-port may have held for a while."""
        clients, origin, local_address = self._clients, self._origin, link.local_address
        refusal = clients.refusal(origin, link)
        if origin.by_replica_port and self._router is None and clients.server.is_sharded:
            refusal = b""  # The cluster has grown during its TLS handshake.
        if refusal is not None:
            self._apply(_FREE)
            clients.refused += 1
            link.write(refusal)
            link.close()
            return
        self._link, self._output, self._stall_check = link, output_of(link), stall_check
        clients.server.clock.refresh()
        session = self.session = clients.engine.open(
            format_address(link.peer_address), clients.local_name(local_address), self.deliver, self._kill
        )
        self.account = MemoryAccount(
            clients.server.buffers, session, link, self._requests, self._replies, self._router
        )
        self._apply(_ADMIT)
        by_ipv6 = bool(local_address[1]) and ":" in local_address[0]
        session.origin = origin._replace(by_ipv6=True) if by_ipv6 else origin
        session.connection, session.readonly = self, origin.by_replica_port
        context: Context = session.context
        context.encodes_replies = True
        if self._router is None:
            self._requests.reader.on_pipeline = context.prefetch_keys
        else:
            self._router.open(session, link, stall_check, self.run)
        clients.connections[session.id] = self
        self._update_login()
        if clients.memory.limit_bytes:
            clients.memory.track(self)

    def received(self, data: bytes) -> None:
        if not self._is_reading():
            return
        self._clients.traffic.reads += 1
        self._clients.traffic.bytes_read += len(data)
        try:
            self._requests.add(data, runs_at_once=self._router is None)
            if self._clients.memory.limit_bytes and not self.account.is_idle():
                self._clients.memory.update_usage(self.account)
            if self._state == _BLOCKED:
                self._check_cancel()
            self._run()
        except QueryBufferExceeded:
            self._overflow()
            self.run()
        except Exception as error:
            self._fail(error)

    def peer_closed(self) -> None:
        if self._is_reading():
            wait, server = self.session.waiting, self._clients.server
            if wait is not None and wait.reason is WaitReason.PAUSE and not server.paused(writes=True):
                self._apply(_WAIT)  # The pause has ended, and the request only awaits its retry.
            self._apply(_END)
            self._stall_check.input_ended()
            if self._router is not None:
                self._router.end_input(by_client=True)
            self.run()
            if self._state != _CLOSING or self._replies.pending:
                self._clients.ended[self] = self._clients.now_ms()

    def closed(self, reason: str) -> None:
        if self._state == _NEW:
            self._clients.log_throttled("warning", f"Error accepting a client connection: {reason}")
        if self._link is None:
            return
        # After a reset, the requests that were read still run, as in Redis. Not those of an entry node's
        # stream, though: its client has got errors for them, and goes on with later writes.
        if not reason or self._origin.stream is not None:
            self._drop_pending()
        self._link = None
        self.peer_closed()
        if self._state == _CLOSING and not self._replies.pending:
            self._free()

    def _free(self) -> None:
        if self._state != _CLOSING:
            return
        self._drop_pending()
        self._apply(_FREE)
        self.account.close()
        self._clients.forget(self, self.account, self._is_limited)
        if self.on_closed is not None:
            self.on_closed()
        self._clients.after_requests()
        # Reference cycles would keep the client's last request alive until the next garbage collection.
        self.on_closed = self.pending_stream_bytes = None
        self._clients.engine.when_idle(self.session.detach)

    # Ending the connection

    def close(self) -> None:
        """Runs no more requests, and closes the connection after the replies to those that have run."""
        self._apply(_STOP)
        if self._router is not None:
            self._router.end_input(by_client=False)
        if self._replies.pending or self._is_paused:
            self._clients.continue_soon(self)
        self.send()

    def close_unanswered(self) -> None:
        """Like close(), but without the replies that still wait for other nodes."""
        self._drop_pending()
        self.close()

    def _close_lingering(self) -> None:
        """Like close(), for a client that goes on sending because it does not expect that."""
        was_lingering, self.lingers = self.lingers, True
        self.close()
        if not was_lingering:
            drain(self._clients.host.world, {self: self._clients.now_ms() + LINGER_MS})

    def abort(self) -> None:
        """Closes the connection immediately."""
        if self._link is not None:
            self._link.abort()
        self._replies.drop_ready()
        self.close_unanswered()

    def _drop_pending(self) -> None:
        self._apply(_STOP)
        self._replies.drop_pending()
        self._clients.waiting.forget(self)
        if self._router is not None:
            self._router.close()

    def _kill(self) -> None:
        """A killed client must not outlast a hung shard, or stay because it does not read."""
        if self._link is not None and self._link.unsent_bytes():
            self.abort()
        elif self._router is not None:
            self.close_unanswered()
        else:
            self.close()
        self._clients.engine.close(self.session)  # The killer's next request must not find it.

    def evict(self) -> None:
        """Disconnects the client in favor of another. One that has sent nothing gets the maxclients error."""
        if self.last_read_ms:
            self.abort()
        else:
            self.write(self._clients.too_many_error(self._origin))
            self.close()

    def is_delivered(self) -> bool:
        is_queued = self._replies.pending or self._replies.ready.size_bytes()
        return self._link is None or (not is_queued and self._link.is_flushed())

    def close_link(self) -> None:
        # The caller of SHUTDOWN takes the end of its connection to mean that it can start the node again.
        is_caller = self.session.last_command == "shutdown" and self._clients.is_stopping
        if self._link is not None and not is_caller:
            (self._link.abort if self._link.unsent_bytes() else self._link.close)()

    # Requests

    def run(self) -> None:
        """Runs requests for one time slice, and sends the replies that are ready."""
        try:
            self._run()
        except Exception as error:
            self._fail(error)

    def _fail(self, error: Exception) -> None:
        """An exception would leave a request half served."""
        self._is_running = False
        self.abort()
        self._clients.host.world.report_error("a connection", error)

    def _run(self) -> None:
        if self._state == _CLOSED:
            return
        self._is_running, self._is_yielding = True, False
        if self._router is not None:
            self._router.begin(self.account.unsent_bytes() > BACKED_UP_BYTES)
            self._replies.advance(self._clients.rules, 0)  # Its replies wait for acks on their own nodes.
        if not self._requests.is_drained and self._may_serve():
            self._serve_requests()
            if not self._clients.is_in_batch:
                self._clients.after_requests()
        is_last = self.session.close_after_reply or (self._state == _ENDED and self._requests.is_drained)
        if is_last and not self._is_waiting():
            self._apply(_STOP)
        due_ms = 0 if self._router is None else self._router.flush(self._requests.is_empty())
        if due_ms < 0:
            self._drop_pending()
            self._close_lingering()
        elif due_ms:
            self._wake_at(due_ms)
        self._is_running = False
        self.send()
        self._apply_limits()

    def _may_serve(self) -> bool:
        return (
            self._state in (_OPEN, _ENDED)
            and not self.session.close_after_reply
            and self._replies.held_bytes < HELD_BYTES_PAUSE
            and (self._router is None or self._router.accepts())
        )

    def _serve_requests(self) -> None:
        clock = self._clients.server.clock
        clock.refresh()
        self.last_read_ms, began_ns = clock.monotonic_ms(), clock.stopwatch_ns()
        if not 0 < began_ns - self._clients.checked_ns < RECHECK_NS:
            self._clients.checked_ns = began_ns
            self._clients.before_requests()
        try:
            self._serve_until(began_ns + SLICE_NS)
        except ProtocolError as error:
            self._reject_input(error)
        if self._began_offset < 0:
            # The arguments would keep a written value in memory even after its key is evicted.
            context: Context = self.session.context
            context.argv, self._began_queue = NO_ARGUMENTS, None

    def _reject_input(self, error: ProtocolError) -> None:
        """The rest of the input cannot be parsed."""
        if isinstance(error, QueryBufferExceeded):
            self._overflow()
            return
        self._replies.add(ErrorReply(b"ERR " + str(error).encode("latin-1")), 2, None)
        self._clients.host.log("verbose", f"{error} from client: {self.session.address}")
        self._apply(_STOP)

    def _serve_until(self, ends_ns: int) -> None:
        """The requests have all arrived, so one reading of the clock serves for their read lease."""
        now_ms = 0
        while self._may_serve():
            argv = self._requests.next()
            if argv is None:
                if not self._requests.is_drained:
                    self._yield()
                return
            if self._router is not None:
                if self._stall_check.found_timeout:
                    self._reject_timed_out()
                    return
                if self._router.route(argv):
                    self._replies.pending.append(None)
                    continue
                if self._replies.pending:  # PUBLISH must not overtake SET.
                    self._requests.put_back(argv)
                    return
            if self._clients.rules.resent_names and self._refuses_resend(argv):
                continue
            self._began_offset = self.session.write_offset
            if self._began_queue is not self.session.queue:
                self._began_queue = self.session.queue
            began_count = self._clients.engine.executor.unsafe.count
            reply = self._clients.engine.serve(self.session, argv)
            is_late = self._clients.engine.executor.ended_ns > ends_ns
            if reply is not _LATER:
                if is_late or not now_ms:  # A slow command must not use up the time that its reply may wait.
                    now_ms = self._now_ms()
                self._add_reply(reply, argv, began_count, now_ms)
            elif self._began_offset >= 0:
                self._begin_wait()
                return
            if (
                is_late
                and not self._requests.is_empty()
                and (
                    self.session.last_command != "cluster|setslot"
                    or self._clients.engine.executor.ended_ns > ends_ns + _SETSLOT_SLICE_NS
                )
            ):
                self._yield()
                return

    def _now_ms(self) -> int:
        """Only write acks need the time."""
        return self._clients.now_ms() if self._clients.write_acks.is_on else 0

    def _refuses_resend(self, argv: list[bytes]) -> bool:
        """phpredis would take an error to EXEC for a success, so that connection closes instead."""
        closes = self.session.queue is not None and not self._is_routed
        error = self._clients.rules.refusal_of_resend(self.session, argv)
        if error is not None and closes:
            self._close_lingering()
        elif error is not None:
            self._replies.add(error, self.session.protocol, None)
        return error is not None

    def _reject_timed_out(self) -> None:
        self._replies.add(ErrorReply(TIMED_OUT), 2, None)
        self._apply(_STOP)

    def _begin_wait(self) -> None:
        self.wait_changed()
        if isinstance(self.session.waiting, SetslotBatch):
            self.session.waiting.fill(self._requests.reader, self._clients.engine.serve)

    def _yield(self) -> None:
        """Leaves the remaining requests until other clients have been served."""
        self._is_yielding = True
        self._wake_at(self._clients.now_ms())

    def _wake_at(self, when_ms: int) -> None:
        if self._timer is not None:
            if self._timer_ms <= when_ms:
                return
            self._timer.cancel()
        self._timer, self._timer_ms = self._clients.host.world.call_at(when_ms, self._wake), when_ms

    def _wake(self) -> None:
        self._timer = None
        if self._origin.stream is not None and self._link is not None and self._link.unsent_bytes():
            # The entry node buffers a routed client's requests, so their replies need not pile up here.
            cast("RelayedLink", self._link).when_drained(self._wake)
        else:
            self.run()

    def wait_changed(self) -> None:
        wait = self.session.waiting
        self._apply(_BLOCK if wait is not None and wait.reason in BLOCKS_IN_REDIS else _WAIT)
        if self._state == _BLOCKED:
            self._check_cancel()
        if self._origin.stream is not None and self._link is not None and self._is_in_client_pause():
            link = cast("RelayedLink", self._link)
            link.on_pause = self._cancel_paused
            link.signal_pause()
        if not self._is_running and (self._is_paused or self._state == _CLOSING):
            self._clients.continue_soon(self)

    def _is_in_client_pause(self) -> bool:
        """The pause of a failover does not count, because a routed request is resent after it."""
        wait = self.session.waiting
        return (
            wait is not None
            and wait.reason is WaitReason.PAUSE
            and self._clients.server.is_paused_for("client")
        )

    def _cancel_paused(self) -> None:
        if self._is_in_client_pause():
            self.close()

    def _check_cancel(self) -> None:
        """An entry node sends CANCEL behind a blocking command if its client's input has ended."""
        if self._origin.stream is not None and self._requests.size_bytes() < UNCOUNTED_BYTES:
            with suppress(ProtocolError):  # The reader raises it again.
                self._requests.put_back(argv := self._requests.next())
                if argv == [CONTROL, CANCEL]:
                    self._apply(_END)

    def finish(self, reply: Reply) -> None:
        clients = self._clients
        if self._state >= _CLOSING:
            return
        self._apply(_REPLY)
        context: Context = self.session.context
        self._add_reply(reply, context.argv, -1, self._now_ms())
        replication = clients.server.replication
        if self._replies.held_bytes and not replication.offset_frozen:
            # Only a flush requests acks, and these writes may have had theirs.
            replication.links.flush_stream_soon()
        self._send_late()
        clients.continue_soon(self)  # The caller may be iterating over the blocked clients.

    # Replies

    def _add_reply(self, reply: Reply, argv: list[bytes], began_count: int, now_ms: int) -> None:
        began_offset, self._began_offset = self._began_offset, -1
        if self._is_limited:
            self._requests.reader.authenticated = self.session.authenticated
        if self._router is not None and self._router.after_engine():
            self._replies.pending.append(None)
        if reply is _NO_REPLY:
            return
        need = None
        if (
            self._clients.write_acks.is_on or self._clients.server.aof_buffer.is_open
        ) and self._router is None:
            need = self._clients.rules.requirement_for(
                self.session, argv, reply, began_offset, began_count, now_ms
            )
            if need is not None and self._clients.server.replication.aof_failed:
                need, reply = self._after_disk_error(need, reply)
            if need is not None and not self._replies.pending:
                self._clients.waiting.add(self)
            if need is not None and (need.ends_connection or self._is_routed):
                self._clients.rules.note_request(need, self.session, argv, self._began_queue)
        if type(reply) is ErrorReply and self._is_unanswerable(reply, argv):
            self._close_lingering()
            return
        size = self._replies.add(reply, self.session.protocol, need)
        if self._clients.server.slot_stats.is_enabled:
            self._clients.server.slot_stats.add(self._clients.server.counted_slot(self.session), 0, 0, size)
        if self._clients.engine.executor.hot_keys is not None:
            self._clients.engine.executor.hot_keys.add_reply(self.session.id, size)
        total = (
            size if self._replies.pending else self._replies.ready.size_bytes() - self.account.delayed_bytes
        )
        if total >= self._clients.reply_bytes_max or (self._is_limited and total > UNCOUNTED_BYTES):
            self._check_reply(total, size)

    def _is_unanswerable(self, error: ErrorReply, argv: list[bytes]) -> bool:
        return is_uncertain(error) and self._clients.rules.ends_connection(self.session, argv)

    def _after_disk_error(self, need: Requirement, reply: Reply) -> tuple[Requirement | None, Reply]:
        """No fsync is coming that would end the reply's wait."""
        if (error := self._clients.rules.outcome(need, 0)) is None:
            return need, reply
        if error:
            self._clients.rules.count_replaced(error, 1)
        return None, ErrorReply(error[1:-2]) if error else reply

    def _check_reply(self, total_bytes: int, size_bytes: int) -> None:
        is_counted = counts_in_full(self.session.last_command, self._replies.last_type)
        self.check_output(total_bytes, size_bytes if is_counted else 0)

    def deliver(self, value: Reply) -> None:
        """Sends a push message, or one of several replies to a request."""
        need = self._clients.rules.for_message() if self._router is None and type(value) is Push else None
        if need is not None:
            self._clients.waiting.add(self)
        self._replies.add(value, self.session.protocol, need)
        if self._replies.held_bytes and (self._router is not None or type(value) is Push):
            self.check_output(self._replies.held_bytes)
        self.send()

    def write(self, data: bytes | bytearray) -> None:
        """Sends encoded bytes, such as the replication stream. A bytearray then belongs to the link."""
        if self._is_running or self._replies.ready.out is not None or self._awaits_stream():
            self._replies.buffer().extend(data)
            self.send()
        else:
            self._write(data, len(data))

    def release(self, overdue_ms: int = 0) -> None:
        clients, replies = self._clients, self._replies
        was_full = replies.held_bytes >= HELD_BYTES_PAUSE
        if overdue_ms:
            replies.time_out(clients.rules, overdue_ms)
        replies.advance(clients.rules, clients.stalls.timeout_clock_ms())
        if not replies.pending:
            clients.waiting.forget(self)
        if replies.ready.out is not None or self._state == _CLOSING:
            self._send_late()
        if replies.has_ended:
            self._close_lingering()
        if was_full:
            clients.continue_soon(self)

    def _send_late(self) -> None:
        # A batch writes the AOF once, before any of its output is sent.
        replies = self._replies
        if not self._clients.is_in_batch and (replies.ready.out is not None or replies.pending):
            self._clients.host.before_reply()
        self.send()

    def _awaits_stream(self) -> bool:
        return self._clients.is_stream_due and self.session.kind is not _REPLICA

    def send(self) -> None:
        """Writes the ready replies unless they must still wait, and closes the link after the last one."""
        if self._is_running:
            self.account.delayed_bytes = 0  # run() sends them when it ends.
            return
        size = self._replies.ready.size_bytes()
        if size >= self._clients.reply_bytes_max and not self.check_output(size - self.account.delayed_bytes):
            return
        if is_large(size):
            self.account.exempt()
        if size and self._awaits_stream():
            if not self.account.delayed_bytes:
                self._clients.wait_for_stream(self)
            self.account.delayed_bytes = size
            return
        self.account.delayed_bytes = 0
        if size:
            self._write_ready(self._replies.buffer())
        self._replies.drop_ready()
        if self._state == _CLOSING and not self._replies.pending:
            self._end()

    def _end(self) -> None:
        if self._link is None:
            self._clients.host.world.call_soon(self._free)
        elif not self.lingers:
            self._link.close()

    def _write_ready(self, out: bytearray) -> None:
        self._replies.ready.out = None
        self._replies.batch_bytes = len(out)
        if self._replies.ready.references.size_bytes:
            self._write_pieces(out)
        else:
            self._write(trimmed(out), len(out))

    def _write_pieces(self, out: bytearray) -> None:
        replies, references = self._replies, self._replies.ready.references
        if self._link is not None and self.check_output(len(out) + references.size_bytes):
            shared = self.account.shared_output()
            for index, piece in enumerate(references.take_pieces(out)):
                self._write(piece, len(piece))
                if index % 2:
                    shared.add(piece, self.account.written_bytes, is_message=replies.has_large_message)

    def _write(self, data: bytes | bytearray, size: int) -> None:
        if self._link is None or not size:
            return
        self._clients.traffic.writes += 1
        self._clients.traffic.bytes_written += size
        if self.session.kind is _REPLICA:
            self._clients.traffic.bytes_written_to_replicas += size
        self.account.written_bytes += size
        self._stall_check.is_unanswered = False
        if self._output.put(data, size) or self.account.delayed_bytes:
            self.check_output()

    # Limits

    def _apply_limits(self) -> None:
        if self._is_limited or not self.session.authenticated:
            self._update_login()
        if self._requests.unparsed_bytes or self._router is not None or self._is_yielding or self._is_paused:
            self._limit_input()
        if self._clients.memory.limit_bytes:
            self._clients.memory.update_usage(self.account)

    def _limit_input(self) -> None:
        requests, link = self._requests, self._link
        may_grow = requests.unparsed_bytes > 0 or self._router is not None
        if may_grow and not self.account.check_input(requests.reader.limits.query_buffer_bytes):
            self._overflow()
        must_pause = self._is_yielding or (requests.unparsed_bytes > 0 and self._has_read_enough())
        if must_pause != self._is_paused and link is not None:
            self._is_paused = must_pause
            (link.pause_reading if must_pause else link.resume_reading)()

    def _has_read_enough(self) -> bool:
        """A blocked or paused client is read on, because its disconnect arrives only after all its input."""
        if self._is_limited or self._requests.unparsed_bytes <= UNPARSED_BYTES_PAUSE:
            return self._is_limited
        router, wait, memory = self._router, self.session.waiting, self._clients.memory
        if router is not None and router.needs_input():
            return False
        if (wait is not None and wait.reason is WaitReason.PAUSE) if router is None else router.is_paused():
            is_long = self._requests.unparsed_bytes > self._clients.limits.query_buffer_bytes // _PAUSED_SHARE
            return is_long or memory.total_bytes > memory.limit_bytes // _PAUSED_SHARE
        return wait is None or wait.reason not in (WaitReason.KEYS, WaitReason.REPLICAS)

    def _update_login(self) -> None:
        """Applies the limits for unauthenticated clients, or lifts them after a login."""
        origin, was_limited = self._origin, self._is_limited
        is_known = self._requests.reader.authenticated = self.session.authenticated or bool(origin.stream)
        # A waiting client's input may be a pipeline behind a valid AUTH, which a script has postponed.
        if self._state >= _CLOSING or (self._is_waiting() and not is_known):
            return
        self._is_limited = origin.is_sentinel or not is_known
        if self._is_limited != was_limited and origin.is_relayed and self._link is not None:
            cast("RelayedLink", self._link).report_login(is_logged_in=was_limited)
        if self._is_limited:
            self._clients.limit_unauthenticated(self)
        elif was_limited:
            self._clients.unauthenticated.forget(self)

    def _overflow(self) -> None:
        self._clients.closed_for_input += 1
        self._abort_for(f"Closing client that reached max query buffer length: {self.session.address}")

    def check_output(self, unwritten_bytes: int = 0, counted_bytes_min: int = 0) -> bool:
        """Enforces client-output-buffer-limit and maxmemory-clients, and returns whether the client is still
        connected. `unwritten_bytes` is the size of replies that are encoded but not yet written.
        """
        clients, session = self._clients, self.session
        if self._link is None:
            return True
        if self.pending_stream_bytes is not None:
            size = self.pending_stream_bytes()
        else:
            if size := self.account.unsent_bytes():
                self.account.exempt()
            size = max(counted_reply_bytes(size + unwritten_bytes), counted_bytes_min)
        server = clients.server
        if not self._output_limit.is_exceeded(server.options, session, size, server.clock.monotonic_ms()):
            return not clients.memory.limit_bytes or clients.memory.update_usage(self.account)
        clients.closed_for_output += 1
        client = describe(session.context, session).decode(errors="replace").rstrip()
        self._abort_for(
            f"Client {client} scheduled to be closed ASAP for overcoming of output buffer limits."
        )
        return False

    def _abort_for(self, warning: str) -> None:
        (self._clients.log_throttled if self._is_limited else self._clients.host.log)("warning", warning)
        self.abort()

    def note_progress(self) -> None:
        """Resets the idle timer if the client reads a long reply, as Redis does, or waits for other nodes."""
        before_bytes, self._unsent_before_bytes = self._unsent_before_bytes, self.account.unsent_bytes()
        if self._unsent_before_bytes != before_bytes or (self._replies.pending and not before_bytes):
            self.session.last_interaction_ms = self._clients.server.clock.monotonic_ms()

    # Queries

    def input_bytes(self) -> int:
        return self.account.input_bytes()

    def output_bytes(self) -> int:
        if self.pending_stream_bytes is not None:
            return self.pending_stream_bytes()
        return self.account.unsent_bytes() + self.account.routed_reply_bytes()

    def unsent_bytes(self) -> int:
        return self.account.unsent_bytes()

    def held_bytes(self) -> int:
        return self._replies.held_bytes - self._replies.held_reference_bytes

    def socket_state(self) -> SocketState:
        return SocketState() if self._link is None else self._link.socket_state()

    def is_closing(self) -> bool:
        return self._link is None or self._link.is_closing()

    def has_timed_out(self) -> bool:
        return self._stall_check.has_timed_out()
