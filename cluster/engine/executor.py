"""Calls command handlers and does the bookkeeping around each call, like call() in Redis.

The bookkeeping covers statistics, MONITOR, client tracking, propagation of writes and waking blocked clients.
"""

from __future__ import annotations

from collections.abc import Callable

from starling.cluster.engine.command_table import CommandEntry, CommandTable
from starling.cluster.engine.failed_calls import recover
from starling.cluster.engine.fast_path import FastPath
from starling.cluster.engine.invoke import invoke
from starling.cluster.engine.propagate import Propagation, QueuedWrite
from starling.cluster.engine.shard_rules import log_command, log_queued, log_slots
from starling.cluster.engine.split_reads import count_by_slot, is_split_read
from starling.cluster.engine.unblocking import Unblocker
from starling.cluster.engine.unsafe_writes import UnsafeWrites
from starling.cluster.server.acl_errors import denied_in_exec
from starling.cluster.server.context import Context
from starling.cluster.server.hot_keys import HotKeys
from starling.cluster.server.latency import round_duration
from starling.cluster.server.redaction import redacted
from starling.cluster.server.server import Server
from starling.cluster.session.session import SEVERAL_SLOTS, Kind, Session, TrackingMode
from starling.cluster.session.waiters import Waiter
from starling.cluster.spec.errors import CommandError
from starling.cluster.store.eviction import is_lrm_policy
from starling.cluster.store.values.signals import handle_signals
from starling.protocol.resp.primitives import command_bytes
from starling.protocol.resp.types import LATER, ErrorReply, Reply

_SEVERAL_SLOTS = SEVERAL_SLOTS
"""A C constant in the compiled build."""

HIDDEN_FROM_MONITOR = frozenset(("admin", "skip_monitor"))
"""Commands with these flags skip the usual MONITOR output, which follows execution. Admin commands are never
shown. Commands such as EVAL are shown before they run instead, so that a script appears ahead of the commands
that it calls.
"""

_SavedRequest = tuple[int, Session | None, list[QueuedWrite], tuple[int, int]]
"""The state saved while a request's script has yielded to the event loop: the call nesting depth, the client,
the writes not yet propagated, and the request's start time.
"""


class Executor:
    """Executes commands that have passed the pre-execution checks, or that need none.

    Calls nest inside EXEC and scripts. Writes are propagated, and blocked clients are woken, only when the
    outermost call returns.
    """

    def __init__(self, server: Server, table: CommandTable, propagation: Propagation) -> None:
        self._server = server
        self.table = table
        self._propagation = propagation
        self._replication = server.replication
        self._waiters = server.waiters
        self._clock = server.clock
        self._loop = server.statistics.loop
        self._slot_stats = server.slot_stats
        self._serving: Session | None = None
        self._waking: Session | None = None
        """The client whose request has woken the blocked clients that are now being served."""
        self._deferred: list[Callable[[], object]] = []
        self.fast_path = FastPath(server, table)
        self.unblocker = Unblocker(server, table, self.fast_path, self._retry_blocked, self._record_blocked)
        self.unsafe = UnsafeWrites(server, table)
        propagation.unsafe = self.unsafe
        self._may_write = False
        self.ended_ns = 0
        """The time at which the latest request finished, in nanoseconds on the monotonic clock."""
        self._lookups_touch = True
        self.hot_keys: HotKeys | None = None
        """Set only while HOTKEYS is tracking."""
        server.on_refresh = self._refresh

    def _refresh(self) -> None:
        """Copies what each call needs to know of the eviction policy and of HOTKEYS."""
        self._lookups_touch = not is_lrm_policy(self._server.options.maxmemory_policy)
        hot_keys = self._server.hot_keys
        self.hot_keys = hot_keys if hot_keys is not None and hot_keys.is_tracking() else None

    def call(self, session: Session, entry: CommandEntry, argv: list[bytes]) -> Reply:
        """Runs a handler and returns its reply, updating statistics, MONITOR, replicas and the AOF."""
        # Each local variable or assignment that holds an object costs the compiled build two counts.
        context: Context = session.context
        context.argv = argv
        if session.last_command is not entry.name:
            session.last_command = entry.name
        if self._serving is not session:
            self._serving = session
        session.last_interaction_ms, self._may_write = self._clock.monotonic_ms(), entry.writes
        dirty = self._server.dirty
        reply: Reply
        if self._server.monitors.sessions and "skip_monitor" in entry.flags:
            self._feed_monitors(session, entry, argv)
        database = context.db
        database.touches = self._lookups_touch and (not session.no_touch or entry.name == "touch")
        began_ns = self._clock.stopwatch_ns()
        # A client's calls share its context, but what a call propagates must not affect any other.
        outer_rewritten = rewritten = context.rewritten
        if outer_rewritten is not None:
            context.rewritten = rewritten = None
        self._propagation.depth += 1
        try:
            reply = invoke(entry.handler, context, argv, entry.first_arg_index)
        except Exception as error:
            reply = recover(context, entry, error, self._server.dirty != dirty)
        finally:
            self._propagation.depth -= 1
            if context.rewritten is not None or outer_rewritten is not None:
                rewritten, context.rewritten = context.rewritten, outer_rewritten
            database.touches = True
        self.ended_ns = self._clock.stopwatch_ns()
        has_changed = rewritten is not None or self._server.dirty != dirty
        if has_changed and entry.targets and self._server.propagates():
            self._propagate(session, context.db.index, argv, rewritten, entry.targets)
        if has_changed and not self._lookups_touch:
            _note_modified_streams(context, entry, argv)
        spent_ns = self.ended_ns - began_ns
        self._loop.commands += 1
        if reply is LATER and type(session.waiting) is Waiter:
            session.waiting.spent_ns = spent_ns  # The call is recorded when the client is unblocked.
        else:
            self._record(session, entry, argv, spent_ns)
        if self._server.monitors.sessions and entry.flags.isdisjoint(HIDDEN_FROM_MONITOR):
            self._feed_monitors(session, entry, argv)
        if session.tracking is not None:
            self._track(session, session.tracking, entry, argv)
        if type(reply) is ErrorReply:
            entry.stats.failed_calls += 1
            self._server.statistics.count_error(reply)
        if not self._propagation.depth:
            self._end_request(session, entry, argv, reply, spent_ns)
        if began_ns >> 20 != self.ended_ns >> 20:
            # About once a millisecond, so that probes are answered during a long run of short commands.
            handle_signals()
        return reply

    def _record(self, session: Session, entry: CommandEntry, argv: list[bytes], spent_ns: int) -> None:
        entry.stats.calls += 1
        entry.stats.spent_ns += spent_ns
        usec = spent_ns // 1000
        if usec >= self._server.slow_threshold_usec:
            _record_latency(self._server, session, entry, argv, usec)
        else:
            entry.stats.count(usec)
        if self.hot_keys is not None:
            self._count_keys(session, entry, argv, spent_ns)

    def _count_keys(self, session: Session, entry: CommandEntry, argv: list[bytes], spent_ns: int) -> None:
        """A script counts toward its declared keys, as in Redis. A primary's writes do not count again on its
        replicas, because standalone-port adds up all nodes.
        """
        context: Context = session.context
        if self.hot_keys is not None and context.client is session and session.kind is not Kind.PRIMARY:
            keys = [] if "pubsub" in entry.flags else entry.keys(argv)
            self.hot_keys.add_call(session.id, keys, spent_ns, command_bytes(argv))

    def _end_request(
        self, session: Session, entry: CommandEntry, argv: list[bytes], reply: Reply, spent_ns: int
    ) -> None:
        """Does the work that follows a client's request, but not each command of a transaction or script."""
        self._loop.command_ns += spent_ns
        if self._slot_stats.is_enabled:
            self._slot_stats.add(self._server.counted_slot(session), spent_ns, command_bytes(argv), 0)
        is_atomic = entry.is_atomic
        if session.slot == _SEVERAL_SLOTS:
            if self._server.is_spread(session.database) and is_split_read(session, entry):
                is_atomic = False  # A transaction must not mix the slots of the keys that have expired.
                if self._slot_stats.is_enabled:
                    count_by_slot(self._slot_stats, argv, reply, spent_ns)
            else:
                self._server.shard_log.cross_slot_requests += 1
                log_slots(self._server, session, entry, argv)
        if entry.may_be_refused:
            log_command(self._server, session, entry, argv)
        if self._propagation.pending:
            self._flush(session, is_atomic)
        while self._deferred and not self._server.scripting.is_suspended:
            self._deferred.pop(0)()
        if self._waiters.ready and not self._server.scripting.is_suspended:
            self._wake_blocked(session)

    def _wake_blocked(self, session: Session) -> None:
        self._waking = session
        try:
            self.unblocker.serve_ready()
        finally:
            self._waking = None

    def call_from_exec(self, session: Session, argv: list[bytes]) -> Reply:
        """Runs one queued command of a transaction during EXEC, and returns its reply. Only the ACL is
        checked again; the command passed the other pre-execution checks when it was queued.
        """
        entry = self.table.find_propagated(argv)  # An import runs its commands this way too.
        assert entry is not None  # it was found when it was queued
        outer_command = session.last_command
        denied, user = None, session.restricted_user
        if user is not None and not user.allows(entry.spec, argv):
            denied = denied_in_exec(self._server, session, entry.spec, argv)
        if entry.may_be_refused_in_multi and session.queue is not None:
            log_command(self._server, session, entry, argv)
        self.unsafe.note_call(session, entry, argv)
        reply = self.call(session, entry, argv) if denied is None else denied
        if self.hot_keys is not None and denied is None:
            self.hot_keys.add_queued_reply(session.id, reply, session.protocol)
        session.last_command = outer_command
        return reply

    def log_transaction(self, session: Session) -> None:
        log_queued(self._server, self.table, session)

    def call_from_script(self, session: Session, entry: CommandEntry, argv: list[bytes]) -> Reply:
        """Runs a command for redis.call() on `session`, the fake client that scripts use, and returns its
        reply. Afterwards the client that started the script is the current client again.
        """
        client = self._serving
        self.unsafe.note_call(client, entry, argv)
        reply = self.call(session, entry, argv)
        self._serving = client
        return reply

    def call_from_primary(self, session: Session, argv: list[bytes]) -> Reply:
        """Runs a command from the primary's replication stream, and returns its reply. Its writes are only
        queued for the AOF; the caller must call Propagation.flush(), and then wake blocked clients.
        """
        entry = self.table.find_propagated(argv)
        if entry is None or not entry.can_run(len(argv)):
            return ErrorReply(b"ERR no such command")
        earlier_ns = entry.stats.spent_ns
        self._propagation.depth += 1
        try:
            reply = self.call(session, entry, argv)
        finally:
            self._propagation.depth -= 1
        self._loop.command_ns += entry.stats.spent_ns - earlier_ns
        return reply

    def call_from_file(self, session: Session, argv: list[bytes]) -> Reply:
        """Runs a command from the AOF, without statistics or propagation."""
        entry = self.table.find_propagated(argv)
        if entry is None or not entry.can_run(len(argv)):
            return ErrorReply(b"ERR no such command")
        context: Context = session.context
        context.argv = argv
        reply: Reply
        try:
            reply = invoke(entry.handler, context, argv, entry.first_arg_index)
        except CommandError as error:
            reply = error.reply
        except Exception:
            reply = self._server.internal_error(argv[0])
        context.rewritten = None
        return reply

    def _retry_blocked(self, waiter: Waiter, key: bytes) -> Reply:
        """Retries a blocked command such as BLPOP because `key` has changed. Returns its reply, or the
        sentinel LATER if it must keep waiting.

        Its writes are propagated as a separate request.
        """
        session = self._serving = waiter.session
        context: Context = session.context
        entry, dirty = self._entry_of(waiter), self._server.dirty
        context.argv, context.rewritten = waiter.argv, None
        context.db.touches = self._lookups_touch and not session.no_touch
        began_ns = self._clock.stopwatch_ns()
        reply: Reply
        self._propagation.depth += 1
        try:
            reply = waiter.attempt(key)
        except Exception as error:
            reply = recover(context, entry, error, self._server.dirty != dirty)
        finally:
            self._propagation.depth -= 1
            rewritten, context.rewritten = context.rewritten, None
            context.db.touches = True
        spent_ns = self._clock.stopwatch_ns() - began_ns
        if rewritten is not None or self._server.dirty != dirty:
            self._propagate(session, context.db.index, waiter.argv, rewritten, entry.targets)
        waiter.spent_ns += spent_ns
        self._loop.command_ns += spent_ns
        if spent_ns >= self._server.slow_threshold_usec * 1000:
            self._server.record_latency("command-unblocking", spent_ns)
        self._slot_stats.add(self._server.counted_slot(session), spent_ns, 0, 0)
        if session.tracking is not None and reply is not LATER:
            # The change that woke the client has invalidated the key, which it has now read again.
            self._track(session, session.tracking, entry, waiter.argv)
        if self._propagation.pending:
            self._flush(session, together=True)
        return reply

    def _record_blocked(self, waiter: Waiter) -> None:
        """Records a blocking command that has ended, with its execution time but not the time it waited."""
        self._record(waiter.session, self._entry_of(waiter), waiter.argv, waiter.spent_ns)

    def _entry_of(self, waiter: Waiter) -> CommandEntry:
        entry = self.table.find(waiter.argv)
        assert entry is not None  # it was found when the client blocked
        return entry

    # The current request

    def is_nested(self) -> bool:
        """Returns whether the current command runs inside EXEC or a script, where it cannot block."""
        return self._propagation.depth > 1

    def is_writing(self) -> bool:
        """Returns whether a client's write, transaction or script is running on this primary."""
        depth = self._propagation.depth
        return (depth > 1 or (depth == 1 and self._may_write)) and self._replication.primary is None

    def is_mid_request(self) -> bool:
        """Returns whether the data may hold part of a request, which a snapshot must not capture."""
        depth = self._propagation.depth
        return depth > 1 or bool(depth and self._propagation.pending) or self._server.scripting.is_suspended

    def after_request(self, call: Callable[[], object]) -> None:
        """Calls `call` once the running request has propagated its writes, or now if there is none."""
        if self._propagation.depth or self._server.scripting.is_suspended:
            self._deferred.append(call)
        else:
            call()

    def current_client(self) -> Session | None:
        """Returns the client whose request is running, or None between requests."""
        if self._serving is None or not self._propagation.depth:
            return None
        context: Context = self._serving.context
        return context.client

    def awaits_reply(self, session: Session) -> bool:
        """Returns whether a client's reply is being produced, so that a push message must wait for it."""
        return session is self._waking or session is self.current_client()

    def close_client(self, session: Session) -> None:
        """Closes a client's connection. If that client's request is running, it gets its reply first."""
        if session is self._serving and self._propagation.depth:
            session.close_after_reply = True
        else:
            session.close()

    def suspend(self) -> _SavedRequest:
        """Sets the request aside while its script yields to other clients. Returns the state for resume()."""
        state = (self._propagation.depth, self._serving, self._propagation.pending, self._clock.save())
        self._propagation.depth, self._serving, self._propagation.pending = 0, None, []
        self._server.scripting.is_suspended = True
        return state

    def resume(self, state: _SavedRequest) -> None:
        """Restores the request state that suspend() saved when a script yielded to the event loop. That
        includes the request's start time, so that no key expires during a script.
        """
        self._propagation.depth, self._serving, self._propagation.pending, times = state
        self._clock.restore(times)
        self._server.scripting.is_suspended = False

    # Bookkeeping

    def _feed_monitors(self, session: Session, entry: CommandEntry, argv: list[bytes]) -> None:
        """Sends a request to the MONITOR clients, with passwords removed."""
        self._server.monitors.show(self._server.host.unix_us(), session, redacted(entry.name, argv))

    def _track(self, session: Session, mode: TrackingMode, entry: CommandEntry, argv: list[bytes]) -> None:
        """Records the keys that a client with CLIENT TRACKING on has just read, so that it gets invalidations
        for them. A script's reads arrive here one by one, whichever keys it has declared.
        """
        if "readonly" in entry.flags and not entry.runs_scripts:
            tracking = self._server.tracking
            has_one_key = 0 < entry.first_key == entry.last_key
            tracking.remember(session, (argv[entry.first_key],) if has_one_key else entry.spec.keys(argv))
        if not self._propagation.depth and session.queue is None and not entry.name.startswith("client|"):
            mode.caching_override = False

    def _propagate(
        self,
        session: Session,
        database: int,
        argv: list[bytes],
        rewritten: list[list[bytes]] | None,
        targets: int,
    ) -> None:
        offset = self._replication.offset
        if self._propagation.add_call(database, argv, rewritten, targets):
            self._note_writes(session, offset)

    def _flush(self, session: Session, together: bool) -> None:
        """Propagates one request's queued writes."""
        offset = self._replication.offset
        self._propagation.flush(together)
        self._note_writes(session, offset)

    def _note_writes(self, session: Session, offset: int) -> None:
        """Records the end of a request's writes, for WAIT. They began at `offset`."""
        session.write_offset = self._replication.offset
        if self._slot_stats.is_enabled and session.write_offset != offset:
            replicas = len(self._server.primary_side.replicas)
            self._slot_stats.add(
                self._server.counted_slot(session), 0, 0, (session.write_offset - offset) * replicas
            )


def _note_modified_streams(context: Context, entry: CommandEntry, argv: list[bytes]) -> None:
    """A change of a consumer group counts for LRM, although it does not call Context.changed()."""
    if entry.spec.group == "stream":
        for key in entry.keys(argv):
            context.note_modified(context.db, key)


def _record_latency(
    server: Server, session: Session, entry: CommandEntry, argv: list[bytes], usec: int
) -> None:
    """Records a command's duration in the latency histogram, SLOWLOG and the latency monitor."""
    options, statistics, unix_s = server.options, server.statistics, server.clock.now_ms // 1000
    if options.latency_tracking:
        entry.stats.count(round_duration(usec))
    if 0 <= options.slowlog_log_slower_than <= usec and "skip_slowlog" not in entry.flags:
        statistics.add_slowlog_entry(
            redacted(entry.name, argv),
            usec,
            unix_s,
            session.address,
            session.name,
            options.slowlog_max_len,
            options.slowlog_entry_max_argc,
            options.slowlog_entry_max_string_len,
        )
    if options.latency_monitor_threshold:
        server.record_latency("fast-command" if "fast" in entry.flags else "command", usec * 1000)
