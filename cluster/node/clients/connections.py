"""Client connections: bytes in, requests to the engine, replies out.

All that one read brings is served in one go and answered with one write. A request whose reply comes later
(LATER) holds up the rest of its own connection only. What a client has sent but we have not served is
bounded, and so is what it has not read.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Protocol

from starling.cluster.engine.engine import Engine
from starling.cluster.engine.held_replies import HeldReplies
from starling.cluster.engine.write_acks import WriteAcks
from starling.cluster.node.clients.addresses import PROTECTED, is_local, shown_address
from starling.cluster.node.clients.memory import ClientMemory
from starling.cluster.node.clients.setslot_batch import SetslotBatch
from starling.cluster.node.clients.traffic import Traffic
from starling.cluster.node.log import Log, Throttle
from starling.cluster.node.world import Link, PortKind, World
from starling.cluster.server.client_info import describe
from starling.cluster.server.context import Context
from starling.cluster.server.server import Server
from starling.cluster.session.session import Kind, Session
from starling.cluster.spec.options import Options
from starling.cluster.store.clock import Clock
from starling.protocol.resp.reader import Limits, ProtocolError, QueryBufferExceeded, RequestReader
from starling.protocol.resp.types import LATER, NO_REPLY, Reply
from starling.protocol.resp.writer import encode

NO_LIMIT = 1 << 62
UNCOUNTED_BYTES = 16 << 10
"""So much may wait for any client and counts towards no limit: Redis has it in a buffer of a fixed size."""
COUNTED_BYTES_MIN = 20504
"""The first block beside that buffer, which Redis counts as a whole."""
HELD_BYTES_PAUSE = 8 << 20
"""While so many bytes of replies wait for replicas, the client's next requests wait as well."""
UNSERVED_BYTES_PAUSE = 1 << 20
"""A client that waits for a reply may send so much more before we stop reading from it."""
TURN_NS = 2_000_000
"""A client is served for so long, and the request that it is in; then it is the others' turn."""
PREPARED_NS = 1_000_000
"""For so long the node need not look again whether it may serve requests."""
_REPLICA = Kind.REPLICA
"""To look up a member of an enum takes as long as to look up a key."""


class ClientHost(Protocol):
    """What connections need of the node."""

    world: World
    log: Log
    options: Options
    clock: Clock
    engine: Engine
    write_acks: WriteAcks
    server: Server

    def before_requests(self) -> None:
        """Called when a read has brought something, before any of it is served; once in a millisecond is
        enough."""

    def after_requests(self) -> None:
        """Called when what one read brought has been served, before its replies are written."""

    def before_reply(self) -> None:
        """Called before a reply leaves out of turn."""

    def is_protected(self) -> bool: ...


class Clients:
    """All client connections."""

    def __init__(self, host: ClientHost) -> None:
        self.host = host
        self.complain = Throttle(host.log, host.world.now_ms)
        self.limits = Limits()
        self.connections: dict[int, ClientConnection] = {}
        self.memory = ClientMemory(host)
        self.update_limits()
        self.is_stream_due = False
        """Whether replicas are still to be sent a write that has been carried out. Until then nobody is told
        anything: a client that has its answer may ask a replica, and the answer may outlive this process."""
        self._behind_stream: list[ClientConnection] = []
        self.prepared_ns = 0
        """When the node was last asked whether it may serve requests, by the clock's stopwatch."""
        self.is_reading_several = False
        """Whether what they all have written is seen to when all have been served, and not after each."""
        host.world.around_reads(self._begin_reads, self._end_reads)
        host.world.on_rejected = self._rejected
        self.accepted = 0
        self.traffic = Traffic()
        self.reset_statistics()

    def reset_statistics(self) -> None:
        """CONFIG RESETSTAT."""
        self.refused = self.closed_for_output = 0
        self.traffic.reset()

    def too_many_error(self) -> bytes:
        """The reply to a client for which there is no room."""
        if self.host.options.cluster_enabled:
            return b"-ERR max number of clients + cluster connections reached\r\n"
        return b"-ERR max number of clients reached\r\n"

    def _rejected(self, kind: PortKind) -> bytes:
        self.refused += 1
        self.complain("warning", f"Rejected a connection ({kind}): too many open files. Raise 'ulimit -n'.")
        return self.too_many_error() if kind == "clients" else b""

    def _begin_reads(self) -> None:
        self.is_reading_several = True

    def _end_reads(self) -> None:
        self.is_reading_several = False
        self.host.after_requests()

    def update_limits(self) -> None:
        """Follows CONFIG SET."""
        self.limits.bulk_bytes = self.host.options.proto_max_bulk_len
        self.limits.query_buffer_bytes = self.host.options.client_query_buffer_limit
        hard_limits = [limits[0] for limits in self.host.options.client_output_buffer_limit.values()]
        limit = min(filter(None, hard_limits), default=NO_LIMIT)
        self.reply_bytes_max = limit if limit > COUNTED_BYTES_MIN else UNCOUNTED_BYTES
        """Where the replies to one read are more than that, somebody's output limit may be exceeded."""
        self.memory.update_limit(self)

    def accept(self, by_tls: bool) -> ClientConnection:
        """Somebody connects."""
        return ClientConnection(self, by_tls=by_tls)

    def of(self, session: Session) -> ClientConnection | None:
        """The connection that carries a session."""
        return self.connections.get(session.id)

    def __iter__(self) -> Iterator[ClientConnection]:
        return iter(list(self.connections.values()))

    def wait_for_stream(self, connection: ClientConnection) -> None:
        """Has it called back by the next follow_stream()."""
        self._behind_stream.append(connection)

    def follow_stream(self) -> None:
        """Replicas have been sent all: now clients are told what has waited for that."""
        self.is_stream_due = False
        connections, self._behind_stream = self._behind_stream, []
        for connection in connections:
            connection.catch_up()

    def tick(self) -> None:
        """Once a second: idle clients, soft output limits and rates."""
        self.traffic.sample(self.host.world.now_ms())
        self.traffic.note_buffers([connection.buffers() for connection in self])
        timeout_ms = self.host.options.timeout * 1000
        now_ms = self.host.clock.now_ms
        for connection in self:
            session = connection.session
            connection.check_output()
            connection.note_progress()
            may_idle = session.kind is not Kind.NORMAL or session.monitors or session.waiting is not None
            if timeout_ms and not may_idle and now_ms - session.last_interaction_ms > timeout_ms:
                self.host.log("verbose", "Closing idle client")
                session.close()

    def close_all(self) -> None:
        """The node is ending."""
        for connection in self:
            connection.close()


class ClientConnection:
    """One client: an Endpoint of the World."""

    __slots__ = (
        "_acks",
        "_began_offset",
        "_behind",
        "_by_tls",
        "_bytes_unread",
        "_clients",
        "_clock",
        "_engine",
        "_held",
        "_link",
        "_out",
        "_reader",
        "_resumed",
        "_soft_since_ms",
        "_traffic",
        "_turn_ends_ns",
        "_unsent_before_bytes",
        "_waiting",
        "_was_connected",
        "heard_ms",
        "on_closed",
        "owed_bytes",
        "session",
    )

    def __init__(self, clients: Clients, *, by_tls: bool) -> None:
        self._clients = clients
        self._traffic = clients.traffic
        self._by_tls = by_tls
        self._was_connected = False
        self._clock = clients.host.clock
        self._acks = clients.host.write_acks
        self._engine = clients.host.engine
        self._link: Link | None = None
        self._reader = RequestReader(clients.limits)
        self._out: bytearray | None = None
        self._waiting = False
        self._resumed = False
        self._bytes_unread = 0
        self._soft_since_ms = 0
        self._turn_ends_ns = 0
        self._unsent_before_bytes = 0
        self._held = HeldReplies()
        self._behind = bytearray()
        """What is written once the replicas have been sent the stream."""
        self._began_offset = 0
        self.heard_ms = 0
        """When something came last, in unix milliseconds."""
        self.on_closed: Callable[[], None] | None = None
        self.owed_bytes: Callable[[], int] | None = None
        """Of a replica's connection, what of the stream it has not taken."""

    # the World's side

    def connected(self, link: Link) -> None:
        self._was_connected = True
        host = self._clients.host
        refusal = self._refusal(link)
        if refusal:
            self._clients.refused += 1
            link.write(refusal)
            link.close()
            return
        self._link = link
        self._clients.accepted += 1
        self._clock.refresh()
        self.session = host.engine.open(
            shown_address(link.peer_address), shown_address(link.local_address), self.deliver, self._kill
        )
        self.session.on_finish = self._finished
        self.session.by_tls = self._by_tls
        self.session.buffers = self.buffers
        self._reader.authenticated = self.session.authenticated
        self._reader.on_pipeline = self.session.context.prefetch_keys
        self._clients.connections[self.session.id] = self
        if self._clients.memory.limit_bytes:
            self._clients.memory.join(self)

    def _refusal(self, link: Link) -> bytes:
        host = self._clients.host
        if len(self._clients.connections) >= host.options.maxclients:
            return self._clients.too_many_error()
        if host.is_protected() and not is_local(link.peer_address):
            return PROTECTED
        return b""

    def received(self, data: bytes) -> None:
        if self._link is None:
            return
        self._traffic.reads += 1
        self._traffic.bytes_read += len(data)
        try:
            self._reader.feed(data)
        except QueryBufferExceeded as error:
            self._refuse_protocol(error, bytearray())
            self._link.close()
            return
        if (self._held.size_bytes or self._behind) and self.session.close_after_reply:
            return
        if self._waiting:
            self._bytes_unread += len(data)
            if self._bytes_unread > UNSERVED_BYTES_PAUSE:
                self._link.pause_reading()
        elif not self._clients.memory.limit_bytes or self._clients.memory.note(self):
            self._process()
        if self._clients.memory.limit_bytes and self._link is not None:
            self._clients.memory.note(self)

    def peer_closed(self) -> None:
        """Replies that wait for replicas are still sent, unless a request waits as well: that one might take
        an element that nobody would get."""
        if self._waiting and self._link is not None:
            self._link.close()
        else:
            self.close()

    def closed(self, reason: str) -> None:
        if self._link is None:
            if not self._was_connected:
                self._clients.complain("warning", f"Error accepting a client connection: {reason}")
            return
        self._link = None
        self._clients.connections.pop(self.session.id, None)
        self._acks.forget(self)
        self._clients.memory.forget(self)
        self._clients.host.engine.close(self.session)
        if self.on_closed is not None:
            self.on_closed()
        self._clients.host.after_requests()
        # These lead back here: what the client has sent last would stay until the cyclic collector came.
        self.on_closed = self.owed_bytes = self._reader.on_pipeline = None
        self._clients.host.engine.when_idle(self.session.detach)

    # the engine's side

    def deliver(self, value: Reply) -> None:
        """Writes a value out of turn: behind the replies that are already made."""
        if self._held.size_bytes:
            data = bytearray()
            encode(value, self.session.protocol, data)
            self._held.add(data, None)
        elif self._out is not None:
            encode(value, self.session.protocol, self._out)
        else:
            out = bytearray()
            encode(value, self.session.protocol, out)
            self.write(out)

    def close(self) -> None:
        """Closes after what has been written is sent."""
        if self._held.size_bytes or self._behind:
            self.session.close_after_reply = True
        elif self._link is not None:
            self._link.close()

    def _kill(self) -> None:
        """A client that does not read would stay for ever if it were only closed."""
        if self._link is not None and self._link.unsent_bytes():
            self._link.abort()
        else:
            self.close()

    def abort(self) -> None:
        """Closes at once."""
        if self._link is not None:
            self._link.abort()

    # for whoever takes the connection over (replicas)

    def write(self, data: bytes | bytearray) -> None:
        """Writes bytes as they are."""
        if self._out is not None:
            self._out += data
        elif self._link is not None and data:
            if len(data) >= self._clients.reply_bytes_max and not self.check_output(len(data)):
                return
            if self._clients.is_stream_due and self.session.kind is not _REPLICA:
                if not self._behind:
                    self._clients.wait_for_stream(self)
                self._behind += data
                return
            self._traffic.writes += 1
            self._traffic.bytes_written += len(data)
            if self.session.kind is _REPLICA:
                self._traffic.bytes_written_to_replicas += len(data)
            self._link.write(data)
            if self._link.unsent_bytes():
                self.check_output()

    def catch_up(self) -> None:
        """Writes what has waited for the stream, and closes if that was the last."""
        data, self._behind = self._behind, bytearray()
        self.write(data)
        if self.session.close_after_reply and not self._held.size_bytes:
            self.close()

    def unsent_bytes(self) -> int:
        """What the peer has not taken yet."""
        return self._link.unsent_bytes() + len(self._behind) if self._link is not None else 0

    def note_progress(self) -> None:
        """A client that has taken some of a long reply since the last call is not idle, as in Redis."""
        before_bytes, self._unsent_before_bytes = self._unsent_before_bytes, self.unsent_bytes()
        if self._unsent_before_bytes != before_bytes:
            self.session.last_interaction_ms = self._clock.now_ms

    def output_bytes(self) -> int:
        """What waits to be taken by the peer."""
        return self.unsent_bytes() if self.owed_bytes is None else self.owed_bytes()

    def buffers(self) -> tuple[int, int]:
        """What has come and is not served, and what the peer has not taken yet."""
        return max(self._reader.pending_bytes, self._bytes_unread), self.output_bytes()

    def check_output(self, unwritten_bytes: int = 0) -> bool:
        """Closes a client that is to be sent more than it may be (client-output-buffer-limit), or reads too
        slowly; whether it stays. `unwritten_bytes` have been made for it and not been written yet."""
        if self._link is None:
            return False
        unsent = self.output_bytes()
        if self.owed_bytes is None:
            unsent += unwritten_bytes
            is_more = unsent > UNCOUNTED_BYTES
            unsent = max(unsent - UNCOUNTED_BYTES, COUNTED_BYTES_MIN) if is_more else 0
        options = self._clients.host.options
        hard, soft, soft_s = options.client_output_buffer_limit[_limit_class(self.session)]
        if hard and self.session.kind is Kind.REPLICA:
            # One that comes back may be sent the whole backlog: below that, it would never get in step.
            hard = max(hard, options.repl_backlog_size)
        if not soft or unsent < soft:
            self._soft_since_ms = 0
        elif not self._soft_since_ms:
            self._soft_since_ms = self._clock.now_ms
        too_long_ms = self._clock.now_ms - self._soft_since_ms if self._soft_since_ms else 0
        if (hard and unsent >= hard) or too_long_ms > soft_s * 1000:
            self._clients.closed_for_output += 1
            told = describe(self.session.context, self.session).decode(errors="replace").rstrip()
            self._clients.host.log(
                "warning",
                f"Client {told} scheduled to be closed ASAP for overcoming of output buffer limits.",
            )
            self._link.abort()
            return False
        if self._clients.memory.limit_bytes:
            return self._clients.memory.note(self)
        return True

    # serving

    def _process(self) -> None:
        """Serves all whole requests that are here, and writes their replies at once."""
        if self._link is None or self._waiting:
            return
        self.heard_ms = self._clock.refresh()
        began_ns = self._clock.stopwatch_ns()
        self._turn_ends_ns = began_ns + TURN_NS
        if not 0 < began_ns - self._clients.prepared_ns < PREPARED_NS:
            self._clients.prepared_ns = began_ns
            self._clients.host.before_requests()
        self._out = out = bytearray()
        while True:
            try:
                if self._acks.is_on or self._held.size_bytes:
                    self._serve_holding(out)
                else:
                    self._serve_all(out)
            except ProtocolError as error:
                self._refuse_protocol(error, out)
            if not self._clients.is_reading_several:
                self._clients.host.after_requests()
            if not self._resumed:
                break
            self._resumed = False
        self._out = None
        if not self._waiting:
            # Of an idle client nothing is kept: the value that it has written may be evicted meanwhile.
            context: Context = self.session.context
            context.argv = []
        self.write(out)
        if self.session.close_after_reply:
            self.close()

    def _give_way(self) -> None:
        """The others are served before the rest of what this client has sent, and it is read no further."""
        host = self._clients.host
        if self._link is not None:
            self._link.pause_reading()
            host.world.call_at(host.world.now_ms(), self._go_on)

    def _go_on(self) -> None:
        if self._link is not None:
            self._link.resume_reading()
            self._process_from_timer()

    def _process_from_timer(self) -> None:
        """An exception leaves requests half served and replies unsent, so the client is disconnected. The
        World does the same when received() raises."""
        try:
            self._process()
        except Exception as error:
            self.abort()
            self._clients.host.world.report_error("a connection", error)

    def _serve_all(self, out: bytearray) -> None:
        """Until there is no whole request any more, one has to wait, the replies are too many, or it is the
        others' turn. Raises ProtocolError."""
        session = self.session
        engine = self._engine
        reader = self._reader
        reply_bytes_max = self._clients.reply_bytes_max
        is_stranger = not reader.authenticated
        while (argv := reader.next()) is not None:
            reply = engine.serve(session, argv)
            if reply is LATER:
                if not self._resumed:
                    self._wait()
                    return
                self._resumed = False
            elif reply is not NO_REPLY:
                encode(reply, session.protocol, out)
                if len(out) >= reply_bytes_max and not self.check_output(len(out)):
                    out.clear()
                    return
            if is_stranger:
                reader.authenticated = session.authenticated
            if session.close_after_reply:
                return
            if engine.ended_ns > self._turn_ends_ns:
                self._give_way()
                return

    def _serve_holding(self, out: bytearray) -> None:
        """The same where replies may have to wait for replicas (cluster-write-acks)."""
        session, reader = self.session, self._reader
        is_stranger = not reader.authenticated
        while self._held.size_bytes < HELD_BYTES_PAUSE and (argv := reader.next()) is not None:
            self._began_offset = session.write_offset
            reply = self._engine.serve(session, argv)
            if reply is LATER:
                if not self._resumed:
                    self._wait()
                    return
                self._resumed = False
            elif reply is not NO_REPLY:
                self._reply(reply, argv, out)
            if is_stranger:
                reader.authenticated = session.authenticated
            if session.close_after_reply:
                return
            if self._engine.ended_ns > self._turn_ends_ns:
                self._give_way()
                return

    def _wait(self) -> None:
        """The request's reply comes later, and the next request waits for it."""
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

    def _reply(self, reply: Reply, argv: list[bytes], out: bytearray) -> None:
        """Into `out`, or among what waits."""
        acks, now_ms = self._acks, self._clients.host.world.now_ms()
        need = acks.requirement_for(self.session, argv, reply, self._began_offset, now_ms)
        if need is None and not self._held.size_bytes:
            encode(reply, self.session.protocol, out)
            return
        data = bytearray()
        encode(reply, self.session.protocol, data)
        self._held.add(data, need)
        acks.wait(self)

    def release(self, *, abort: bool = False) -> None:
        """Sends the replies that have waited for long enough."""
        acks = self._acks
        now_ms = self._clients.host.world.now_ms()
        was_full = self._held.size_bytes >= HELD_BYTES_PAUSE
        ends_ms = now_ms + (self._clients.host.options.cluster_write_acks_timeout_ms if abort else 0)
        data = self._held.take(acks.acknowledged, acks.confirmed, acks.leased_ms(), ends_ms)
        if data:
            self._clients.host.before_reply()
            self.write(data)
        if self._held.size_bytes:
            return
        acks.forget(self)
        if self.session.close_after_reply:
            self.close()
        elif was_full:
            self._clients.host.world.call_at(now_ms, self._process_from_timer)

    def _refuse_protocol(self, error: ProtocolError, out: bytearray) -> None:
        """What follows cannot be told apart any more: say so, and close."""
        log, address = self._clients.host.log, self.session.address
        self.session.close_after_reply = True
        if isinstance(error, QueryBufferExceeded):
            log("warning", f"Closing client that reached max query buffer length: {address}")
        else:
            text = b"-ERR %s\r\n" % str(error).encode("latin-1")
            if self._held.size_bytes:
                self._held.add(text, None)
            else:
                out += text
            log("verbose", f"{error} from client: {address}")

    def _deliver_late(self, reply: Reply) -> None:
        if not (self._acks.is_on or self._held.size_bytes):
            self.deliver(reply)
            return
        out = bytearray()
        self._reply(reply, self.session.context.argv, out)
        self.write(out)

    def _finished(self, reply: Reply) -> None:
        """The reply that LATER promised; it may come while we serve, ours or another client's requests."""
        if self._link is None:
            return
        if reply is not NO_REPLY:
            self._clients.host.before_reply()
            self._deliver_late(reply)
        self._link.resume_reading()
        self._waiting = False
        self._bytes_unread = 0
        if self._out is not None:
            self._resumed = True
        elif not self._reader.has_more and not self.session.close_after_reply:
            context: Context = self.session.context
            context.argv = []
        else:
            # Not from here: whoever finishes requests is in the middle of a list of them.
            self._clients.host.world.call_at(self._clients.host.world.now_ms(), self._process_from_timer)


def _limit_class(session: Session) -> str:
    if session.kind is Kind.REPLICA:
        return "slave"
    return "pubsub" if session.kind is Kind.PUBSUB else "normal"
