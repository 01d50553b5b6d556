"""Decides what a reply waits for, so that none acknowledges or shows a write that could still be lost.

- A write waits until it is on this node's disk and, with `cluster-write-acks`, on the in-sync replicas.
- Any other reply of a command that can access data is a read, even an error. It waits in the same way for the
  last write that it may have seen (unsafe_writes.py). With write acks, it also needs the read lease.
- An ASK redirect says that a key is no longer here, and the client then writes it on another shard. It waits
  like a write, or a promoted replica could bring the old key back. So does a listing of a migrating slot,
  from which tools conclude that the migration is complete.
- A message that a write causes, such as a keyspace notification, waits for the disk.

If the disk fails, the replies that wait for it become errors. Their writes stay applied, and are stored once
it works again.
"""

from __future__ import annotations

from collections.abc import Callable

from starling.cluster.engine.command_table import CommandEntry
from starling.cluster.engine.executor import Executor
from starling.cluster.engine.requirement import NEVER, Requirement
from starling.cluster.engine.resends import Request, Resends
from starling.cluster.engine.unsafe_writes import KEY_LISTINGS, Mark
from starling.cluster.engine.write_acks import WriteAcks
from starling.cluster.server.server import Server
from starling.cluster.session.session import Kind, Session
from starling.cluster.spec.uncertain import ENDING_COMMANDS, Uncertain, ends_connection
from starling.protocol.gossip.capabilities import KNOWS_UNCERTAIN
from starling.protocol.gossip.health import NodeHealth
from starling.protocol.keyslot import key_slot
from starling.protocol.resp.types import NULL_ARRAY, QUEUED, ErrorReply, Reply

_NORMAL, _PUBSUB, _QUEUED, _NULL_ARRAY, _NEVER = Kind.NORMAL, Kind.PUBSUB, QUEUED, NULL_ARRAY, NEVER
_EXEC = [b"exec"]
_MAY_END = ENDING_COMMANDS | {"restore-asking"}


def _is_aborted(entry: CommandEntry, error: ErrorReply) -> bool:
    return entry.name == "exec" and error.startswith((b"EXECABORT ", b"ERR EXEC without MULTI"))


class ReplyRules:
    def __init__(self, server: Server, executor: Executor, acks: WriteAcks) -> None:
        self._server, self._executor, self._acks = server, executor, acks
        self._table, self._unsafe, self.waiting = executor.table, executor.unsafe, acks.waiting
        self._stored, self._aof_buffer, self._replication = (
            server.stored,
            server.aof_buffer,
            server.replication,
        )
        self._writes: Requirement | None = None
        """The writes of a batch share one requirement, and so one place in each connection's queue."""
        self._messages: Requirement | None = None
        self._ordinary_command = ""
        """The last command that was found never to end its connection."""
        self._resends = Resends()
        self.resent_names = self._resends.names
        server.buffers.held_reply_bytes, server.queries.await_acks = self._size_bytes, self._await_writes

    def _size_bytes(self) -> int:
        return self._unsafe.size_bytes() + self.waiting.size_bytes()

    # What to wait for

    def requirement_for(
        self,
        session: Session,
        argv: list[bytes],
        reply: Reply,
        began_offset: int,
        began_count: int,
        now_ms: int,
    ) -> Requirement | None:
        """Returns None if the reply can be sent now. Takes `session.write_offset` and `UnsafeWrites.count`
        from before the request. The count is -1 if the request has waited, and so may have written.
        """
        # With RESP3, a subscribed client can read and write too.
        if not (session.kind is _NORMAL or session.kind is _PUBSUB) or reply is _QUEUED:
            return None
        aof_bytes, calls = self._stored.awaited_bytes(), self._unsafe.take_calls(session)
        has_acks = self._acks.is_on and self._acks.covers(session, now_ms)
        if has_acks and session.write_offset != began_offset:
            return self._for_write(session, argv, session.write_offset, aof_bytes)
        if not aof_bytes and (not has_acks or self._acks.is_any_read_safe()):
            return None
        # After a delayed EXEC, `argv` is the transaction's last command.
        entry = (
            self._table.find_propagated(_EXEC) if session.last_command == "exec" else self._table.find(argv)
        )
        if entry is None or (type(reply) is ErrorReply and _is_aborted(entry, reply)):
            return None
        # A script can return any error, so the text does not show whether the request was executed.
        if type(reply) is ErrorReply and reply is session.rejection:
            if not reply.startswith(b"ASK "):
                return None
            return self._for_redirect(self._unsafe.of_keys(entry, argv), has_acks=has_acks)
        if aof_bytes and entry.writes and not entry.is_keyed:
            self._unsafe.add_unlisted()
        has_written = aof_bytes != 0 and began_count != self._unsafe.count
        # A failed EXEC shows that a watched key has been written.
        shows_latest = (has_written and entry.writes) or (reply is _NULL_ARRAY and entry.name == "exec")
        mark = self._unsafe.latest if shows_latest else self._unsafe.shown_by(entry, argv, calls)
        if mark is None:
            has_written = has_written and began_count >= 0
            return self._without_data(entry, argv, reply, has_acks=has_acks, has_written=has_written)
        if has_written and not entry.is_readonly:
            if not has_acks:
                return self._for_write(session, argv, -1, aof_bytes)
            if began_count >= 0 and self._acks.is_alone:
                return self._for_write(session, argv, self._replication.data_offset, aof_bytes)
            mark = self._unsafe.latest  # A script may have written to the AOF alone.
        if self._replication.primary is not None or (
            entry.is_fanned_out(session) and self._server.is_spread(entry.queried_database(session))
        ):
            return None
        need = self._for_read(mark, has_acks=has_acks)
        # Without a backlog, as on a primary that has never had a replica, no write advances the offset.
        if need is not None and (began_count >= 0 or self._replication.backlog is None):
            # Only a write that is propagated is counted.
            need.may_have_written = not entry.is_readonly and (
                began_count != self._unsafe.count or not self._server.propagates()
            )
            need.ends_connection = need.may_have_written and self.ends_connection(session, argv)
        return need

    def ends_connection(self, session: Session, argv: list[bytes]) -> bool:
        """Returns whether to close the connection if the outcome of its last request is unknown."""
        return session.last_command is not self._ordinary_command and self._is_ending(session, argv)

    def _is_ending(self, session: Session, argv: list[bytes]) -> bool:
        if session.last_command not in _MAY_END:
            self._ordinary_command = session.last_command
            return False
        core = self._server.core
        if session.last_command == "restore-asking":
            # A source of release 2.0 would take UNCERTAIN for a refusal, and overlook the copy on this node.
            source = None if core is None else core.members.get(core.importing.get(key_slot(argv[1]), ""))
            return source is not None and not source.supports(KNOWS_UNCERTAIN)
        # The entry node of a routed client closes that client's connection.
        return session.origin.stream is None and ends_connection(session.last_command, argv)

    def _may_be_resent(self, session: Session, argv: list[bytes]) -> bool:
        """Like ends_connection(), but also true if an entry node closes the connection."""
        name = session.last_command
        return name is not self._ordinary_command and name in _MAY_END and ends_connection(name, argv)

    def note_request(
        self, need: Requirement, session: Session, argv: list[bytes], queue: list[list[bytes]] | None
    ) -> None:
        """Remembers a request whose connection closes, here or on an entry node, if `need` fails."""
        if (need.writes or need.may_have_written) and self._may_be_resent(session, argv):
            if need.requests is None:
                need.requests = []
            need.requests.append(Request(session.user, session.database, _EXEC if queue else argv, queue))

    def refusal_of_resend(self, session: Session, argv: list[bytes]) -> ErrorReply | None:
        """Only needed while there are `resent_names`. A refused EXEC ends its transaction."""
        server, queue = self._server, session.queue
        if not (session.authenticated and session.replies_on and (queue is None or argv[0].lower() in _EXEC)):
            return None
        if self._replication.primary is not None:
            return None  # The client needs its redirect.
        request = Request(session.user, session.database, _EXEC if queue else argv, queue)
        if not self._resends.refuses(request, self._acks.acknowledged, server.clock.monotonic_ms()):
            return None
        if queue is not None:
            server.watches.forget(session)
            session.forget_transaction()
        session.asking, error = False, Uncertain.RESENT.error()
        server.statistics.count_error(error)
        return error

    def _for_write(
        self, session: Session, argv: list[bytes], offset: int, aof_bytes: int
    ) -> Requirement | None:
        """An `offset` of -1 waits for no replica."""
        if offset >= 0 and self._acks.note_write(offset) and not aof_bytes:
            return None
        need, is_ending = self._writes, self.ends_connection(session, argv)
        if (
            need is None
            or (need.offset < 0) != (offset < 0)
            or need.ends_connection != is_ending
            or (need.requests is not None) != self._may_be_resent(session, argv)
        ):
            need = self._writes = Requirement(aof_bytes)
            need.writes, need.ends_connection = True, is_ending
        need.aof_bytes = max(need.aof_bytes, aof_bytes)
        if offset >= 0:
            need.offset, need.deadline_ms = max(need.offset, offset), self._acks.deadline_ms()
        return need

    def _for_read(self, mark: Mark, has_acks: bool) -> Requirement | None:
        awaits_disk = mark.aof_bytes > self._stored.end_bytes
        if not (awaits_disk or (has_acks and not self._acks.may_show(mark.offset))):
            return None
        need = Requirement(mark.aof_bytes)
        if has_acks:
            self._acks.hold_read(need, mark.offset)
        return need

    def _for_redirect(self, mark: Mark, *, has_acks: bool) -> Requirement | None:
        if not (has_acks and self._acks.has_unacknowledged_writes()):
            return self._for_read(mark, has_acks=has_acks)
        need = Requirement(mark.aof_bytes)
        need.redirects = True
        self._acks.hold_read(need, self._acks.await_all_changes())
        return need

    def _without_data(
        self, entry: CommandEntry, argv: list[bytes], reply: Reply, *, has_acks: bool, has_written: bool
    ) -> Requirement | None:
        core = self._server.core
        if entry.name in KEY_LISTINGS and core is not None and type(reply) is not ErrorReply:
            is_migrating = int(argv[2]) in core.migrating
            return self._for_redirect(self._unsafe.latest, has_acks=has_acks) if is_migrating else None
        # Outside cluster mode, only a PING that goes unanswered makes Sentinel replace this node.
        is_probe = core is None and entry.name == "ping" and self._server.health is NodeHealth.DISK_STALLED
        # The OK of CLIENT REPLY ON is the only reply to the writes before it.
        if not (has_written or is_probe or (entry.name == "client|reply" and self._stored.is_behind())):
            return None
        need = Requirement(self._stored.awaited_bytes())
        need.is_lenient = True
        return need

    def for_message(self) -> Requirement | None:
        """Returns what a push message that arises now waits for."""
        if not (self._executor.is_writing() and self._stored.is_awaited()):
            return None
        if self._messages is None:
            self._messages = Requirement(_NEVER)  # The write reaches the AOF buffer after its messages.
            self._messages.is_lenient = True
        return self._messages

    def end_batch(self) -> None:
        if self._writes is not None and self._writes.aof_bytes > self._stored.end_bytes:
            self._acks.await_disk(self._writes.aof_bytes)
        self._writes = None
        self._unsafe.end_batch(self._acks.confirmed)
        if (need := self._messages) is not None:
            self._messages, need.aof_bytes = None, self._stored.awaited_bytes()
            if not need.aof_bytes or self._replication.aof_failed:
                self.waiting.release()

    def _await_writes(self) -> Callable[[], bool]:
        """Returns a function that says whether all writes so far have become safe."""
        acks, replication = self._acks, self._replication
        if replication.primary is not None:
            return lambda: True  # Reads on a replica never wait.
        aof_bytes, offset = self._stored.awaited_bytes(), acks.await_all_changes() if acks.is_on else -1

        def is_safe() -> bool:
            is_stored = aof_bytes <= self._stored.end_bytes or replication.aof_failed
            return is_stored and (not acks.is_on or acks.confirmed >= offset)

        return is_safe

    # When the wait is over

    def outcome(self, need: Requirement, now_ms: int) -> bytes | None:
        """Returns b"" if the reply may be sent, the error that replaces it, or None if it must wait."""
        if need.aof_bytes > self._stored.end_bytes:
            if not self._replication.aof_failed:
                return None
            return b"" if need.is_lenient else need.disk_error(self._aof_buffer.error)
        if need.offset < 0 or self._acks.is_met(need):
            return b""
        if now_ms < need.deadline_ms:
            return None
        return None if need.requests is not None and self._waits_on(need, now_ms) else need.timeout_error()

    def _waits_on(self, need: Requirement, now_ms: int) -> bool:
        """Clients resend after a closed connection, so it stays open while this node would run that too."""
        server = self._server
        wait_ms = server.options.cluster_node_timeout
        if need.requests:
            self._resends.timed_out(need.requests, need.offset, server.clock.monotonic_ms(), wait_ms)
            need.requests = []
        return not server.lacks_in_sync_replicas and now_ms - need.deadline_ms < wait_ms

    def count_replaced(self, error: bytes, count: int) -> None:
        """Counts a result of outcome() that has replaced `count` replies, for INFO errorstats."""
        for _ in range(count):
            self._server.statistics.count_error(error[1:])
