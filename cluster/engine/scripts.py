"""Connects the Lua runtime to the server: runs scripts in time slices and executes the commands that they
call.

A command called from a script passes its own set of checks, with Redis's order and error messages. It then
runs nested in the script's request, as a command in EXEC does, so that all of the script's writes are
propagated as one transaction.

Source: the replies of redis-server 7.0.
"""

from __future__ import annotations

from collections.abc import Callable

from starling.cluster.core.slots.routing import DOWN, DOWN_FOR_WRITES
from starling.cluster.engine import checks
from starling.cluster.engine.checks import Request
from starling.cluster.engine.command_table import CommandEntry, CommandTable, merge_slots
from starling.cluster.engine.executor import Executor
from starling.cluster.engine.propagate import ALL, Propagation
from starling.cluster.engine.routed import CHANNEL_ELSEWHERE, SCRIPT_LEFT_SLOT, listed_slot
from starling.cluster.engine.script_view import ScriptView, write_error
from starling.cluster.scripting.bridge import Bridge
from starling.cluster.scripting.runtime import Script
from starling.cluster.scripting.time_slices import YIELDED, TimeSlicer
from starling.cluster.server.acl_errors import denied_in_script
from starling.cluster.server.context import NO_ARGUMENTS, Context
from starling.cluster.server.scripting import RunningScript, Scripting
from starling.cluster.server.selection import note_error
from starling.cluster.server.server import Server
from starling.cluster.session.session import NO_KEYS, SCRIPT_ADDRESS, SEVERAL_SLOTS, Kind, Session
from starling.cluster.spec.client_origin import PLAIN_ORIGIN
from starling.cluster.spec.errors import ABORTED, CommandError
from starling.cluster.spec.shard_limits import KEYLESS_IN_SCRIPT, NO_CLUSTER, SEES_ONE_SHARD, UNDECLARED_KEY
from starling.cluster.spec.uncertain import Uncertain, invites_resend
from starling.protocol.keyslot import key_slot
from starling.protocol.resp.types import LATER, ErrorReply, Reply
from starling.protocol.spread import HOME_SLOT

_NO_KEYS, _SEVERAL_SLOTS, _PLAIN_ORIGIN = NO_KEYS, SEVERAL_SLOTS, PLAIN_ORIGIN
"""C constants in the compiled build."""

CALLS_PER_YIELD_CHECK = 64
"""After this many redis.call() calls, a script checks whether it must yield to the event loop. A command
counts as only a few Lua instructions but may take long, so checking every N instructions is not enough.
"""

STALE = "MASTERDOWN Link with MASTER is down and replica-serve-stale-data is set to 'no'."
_LEVELS = ("debug", "verbose", "notice", "warning", "nothing")
_LEVEL_NUMBERS = {name: number for number, name in enumerate(_LEVELS)}
_OUTAGES = {
    DOWN_FOR_WRITES.encode(): (
        b"Script attempted to execute a write command while the cluster is down and readonly"
    ),
    DOWN.encode(): b"Script attempted to execute a command while the cluster is down",
}
_NOT_LOCAL = b"Script attempted to access a non local key in a cluster node"
_CONNECTED = ("monitor", "sync", "psync", "replconf", "shutdown", "reset", "client|tracking")
_LOAD_NS_MAX = 500_000_000
_ABANDONED = ABORTED + b"Script aborted and its writes discarded, because this primary has been replaced"
UNKNOWN = b"ERR Unknown Redis command called from script"


def _is_self_contained(entry: CommandEntry) -> bool:
    """Returns whether a NOSCRIPT command can run in a script once DEBUG SET-DISABLE-DENY-SCRIPTS allows it.
    The others need a real connection, or would enter the Lua runtime while it is running.
    """
    return entry.spec.group not in ("scripting", "transactions", "pubsub") and entry.name not in _CONNECTED


def _interruption(running: RunningScript, reason: bytes) -> bytes:
    """Returns the error for a passing obstacle. Cluster clients would resend after CLUSTERDOWN or TRYAGAIN,
    and so repeat the script's earlier writes.
    """
    return Uncertain.INTERRUPTED.error(reason) if running.has_written else ABORTED + reason


def _declares(flags: frozenset[str] | None, flag: str) -> bool:
    return flags is not None and flag in flags


class ScriptCalls:
    """Runs a node's scripts, and implements redis.call() and the Lua runtime's other callbacks into the
    server.

    The `retry_postponed` callback serves the requests that waited for a script.
    """

    def __init__(
        self,
        server: Server,
        table: CommandTable,
        propagation: Propagation,
        executor: Executor,
        retry_postponed: Callable[[], None],
    ) -> None:
        self.protocol = 2
        self._server = server
        self._replication = server.replication
        self._view: ScriptView | None = None
        self._serving_slots = server.core.serving if server.core is not None else bytearray()
        self._table = table
        self._propagation = propagation
        self._executor, self._fast_path = executor, executor.fast_path
        self._retry_postponed = retry_postponed
        self._when_idle: list[Callable[[], object]] = []
        self._slicer = TimeSlicer(server.clock.stopwatch_ns, server.host.soon)
        self._sliced_session: Session | None = None
        """The client whose request is running in time slices."""
        self._request: tuple[CommandEntry, list[bytes]] | None = None
        self._start, self._finish = self._start_sliced, self._finish_sliced  # bound once, not per request
        self._on_abandoned: Callable[[list[list[bytes]]], None] | None = None
        """Set while an abandoned request runs to its end."""
        self.hold = self._slicer.hold
        self._running = RunningScript()
        self._bridge: Bridge | None = None
        self._load_began_ns = 0
        self._began_ns = server.clock.stopwatch_ns()
        self._calls_left = CALLS_PER_YIELD_CHECK
        self._has_left_slot = False
        """Whether the running script has used another slot than it declared. SHARDLOG counts that once."""
        self._scripting = server.scripting = Scripting(self, server.options)
        # As in Redis, scripts use a separate fake client, so their SELECT does not affect the caller.
        self._session = Session(0, SCRIPT_ADDRESS, "", lambda _: None, lambda: None, 0)
        self._context = self._session.context = Context(server, self._session)

    # Running scripts

    def serve(self, session: Session, entry: CommandEntry, argv: list[bytes]) -> Reply:
        """Runs a request that executes scripts, in time slices of a few milliseconds between which the event
        loop runs.

        Returns the reply if the request finishes within its first slice. Otherwise returns the sentinel LATER
        and delivers the reply through session.finish().
        """
        if self._scripting.is_brief(entry.name, argv):
            # It would not yield anyway, and switching greenlets costs about as much as such a script.
            return self._executor.call(session, entry, argv)
        self._sliced_session, self._request = session, (entry, argv)
        reply: Reply = self._slicer.run(self._start, self._finish)
        if reply is YIELDED:
            return LATER
        self._sliced_session = None
        if self._view is not None:
            self._unfreeze()
        return reply

    def freeze(self) -> None:
        """Hides later changes of the node's state from the running request's scripts, if it has any."""
        if self._view is None and (self._sliced_session is not None or self._scripting.running is not None):
            entry = self._table.find_propagated([b"SET"])
            assert entry is not None
            client = self._sliced_session or self._context.client
            self._view = ScriptView(self._server, Request(self._server, client, [], entry, []))
            self._serving_slots = self._view.serving

    def _unfreeze(self) -> None:
        core = self._server.core
        self._view = None
        self._serving_slots = core.serving if core is not None else bytearray()

    def is_replaced(self) -> bool:
        """Returns whether this primary is to become a replica as soon as the running script ends."""
        core = self._server.core
        return core is not None and core.me.is_replica and self._replication.primary is None

    def is_in_writing_transaction(self) -> bool:
        """Returns whether a kill of the running script could leave its transaction half applied."""
        session, running = self._sliced_session, self._running
        if session is None or running.is_read_only or self._replication.primary is not None:
            return False
        for argv in session.queue or ():
            entry = self._table.find(argv)
            if argv is not running.argv and entry is not None and (entry.writes or entry.runs_scripts):
                return True
        return False

    def _start_sliced(self) -> Reply:
        assert self._request is not None and self._sliced_session is not None
        (entry, argv), self._request = self._request, None
        return self._executor.call(self._sliced_session, entry, argv)

    def _finish_sliced(self, reply: Reply) -> None:
        session, self._sliced_session = self._sliced_session, None
        assert session is not None and self._view is not None
        has_written = session.write_offset != self._view.write_offset
        self._unfreeze()
        if has_written and reply is not LATER and self.is_replaced():
            reply = Uncertain.REPLACED.error()
        if self._on_abandoned is not None:
            on_abandoned, self._on_abandoned = self._on_abandoned, None
            writes = [write.argv for write in self._propagation.pending]
            self._propagation.depth, self._propagation.pending = 0, []
            on_abandoned(writes)
            reply = session.rejection = ErrorReply(_ABANDONED)  # It shows no data, so it needs no acks.
        if reply is not LATER:  # EXEC may still wait for its shared changes.
            session.finish(reply)
        calls, self._when_idle = self._when_idle, []
        for call in calls:
            self.when_idle(call)  # An earlier call may have let the next script begin.
        self._retry_postponed()

    def abandon(self, on_abandoned: Callable[[list[list[bytes]]], None]) -> None:
        """Kills the suspended script, and propagates no write of its request, which may be a transaction.
        `on_abandoned` receives those writes before any client can see them.
        """
        self._on_abandoned = on_abandoned

    def when_idle(self, call: Callable[[], object]) -> None:
        """Calls `call` now or, if a long script has yielded to the event loop, once that script has finished.

        Scripts are atomic, so any task that changes or snapshots the data must wait, as client requests do.
        """
        if self._scripting.is_suspended:
            self._when_idle.append(call)
        else:
            call()

    def tick(self) -> None:
        """Checks whether the running script has exceeded `busy-reply-threshold`. If so, marks it as busy, so
        that the clients that wait for it get a BUSY error.
        """
        threshold_ms, running = self._server.options.busy_reply_threshold, self._scripting.running
        if running is None or running.is_busy or not threshold_ms:
            return
        elapsed_ms = (self._server.clock.stopwatch_ns() - running.began_ns) // 1_000_000
        if elapsed_ms >= threshold_ms:
            running.is_busy = True
            kind = "FUNCTION" if running.is_function else "SCRIPT"
            self._server.host.log(
                "warning",
                f"Slow script detected: still in execution after {elapsed_ms} milliseconds. You can try "
                f"killing the script using the {kind} KILL command. Script name is: "
                f"{running.name.decode('latin-1')}.",
            )
            self._retry_postponed()

    def run_lua(
        self,
        ctx: Context,
        script: Script,
        name: bytes,
        flags: frozenset[str] | None,
        key_count: int,
        is_function: bool,
        reads_only: bool,
    ) -> Reply:
        """Runs a Lua script or function with the keys and arguments of the current EVAL or FCALL request.
        Raises CommandError if its declared `flags`, such as "no-cluster", forbid running it here.
        """
        if self._bridge is None:
            self._bridge = self._scripting.runtime().bridge
        running = self._begin(ctx, name, flags, is_function, reads_only)
        self.protocol = 2
        try:
            if key_count and not running.may_cross_slots:
                running.slot = key_slot(ctx.argv[3])
            return self._bridge.run(script.number, name, ctx.argv, key_count, is_function)
        finally:
            self._end()

    def run(
        self,
        ctx: Context,
        name: bytes,
        flags: frozenset[str] | None,
        start: Callable[[], Reply],
        *,
        is_function: bool,
        reads_only: bool,
    ) -> Reply:
        """Runs Python code like a script, by calling `start`, and returns its reply. Raises CommandError as
        run_lua() does.
        """
        if self._scripting.running is not None and not self._scripting.is_suspended:
            return self._run_nested(start)
        running = self._begin(ctx, name, flags, is_function, reads_only)
        try:
            if not running.may_cross_slots:
                running.slot = self._declared_slot(ctx.argv)
            return start()
        finally:
            self._end()

    def _begin(
        self, ctx: Context, name: bytes, flags: frozenset[str] | None, is_function: bool, reads_only: bool
    ) -> RunningScript:
        server = self._server
        self._check(name, flags, ctx.session, reads_only)
        running = self._running
        running.reset(name, ctx.argv, is_function)
        running.began_ns = server.clock.stopwatch_ns()
        running.is_read_only = reads_only or _declares(flags, "no-writes")
        running.is_oom = server.is_oom and not _declares(flags, "allow-oom")
        running.may_cross_slots = (
            not server.is_spread(ctx.session.database) or flags is None or "allow-cross-slot-keys" in flags
        )
        self._has_left_slot = False
        self._inherit_client(ctx)
        self._scripting.running = running
        return running

    def _end(self) -> None:
        self._scripting.running = None
        self._propagation.targets = ALL
        self._context.argv = self._running.argv = NO_ARGUMENTS
        if self._view is not None and self._sliced_session is None:
            self._unfreeze()

    def _run_nested(self, start: Callable[[], Reply]) -> Reply:
        """Calls `start` as part of the script that is already running, with the same ACL user and
        restrictions.

        This happens when a script calls a custom Python command that in turn runs commands through
        `starling.extending.run()`.
        """
        protocol = self.protocol
        try:
            return start()
        finally:
            self.protocol = protocol

    def _check(self, name: bytes, flags: frozenset[str] | None, session: Session, reads_only: bool) -> None:
        """Raises CommandError if the script's shebang flags forbid running it here: in a spread database, on
        a stale replica, or through a read-only command such as EVAL_RO.
        """
        server = self._server
        if _declares(flags, "no-cluster"):
            if server.is_spread(session.database):
                raise CommandError("ERR Can not run script on cluster, 'no-cluster' flag is set.")
            session.slot = _SEVERAL_SLOTS
            server.shard_log.add(NO_CLUSTER, session.last_command, session, [], name)
        is_stale = self._replication.is_stale if self._view is None else self._view.is_stale
        if is_stale and not server.options.replica_serve_stale_data and not _declares(flags, "allow-stale"):
            raise CommandError(STALE)
        if reads_only and flags is not None and "no-writes" not in flags and session.kind is not Kind.PRIMARY:
            raise CommandError("ERR Can not execute a script with write flag using *_ro command.")

    def _declared_slot(self, argv: list[bytes]) -> int:
        """Returns the hash slot of the request's keys, or -1 if there are none. An earlier
        check has ensured that they share one slot.
        """
        entry = self._table.find(argv)
        keys = entry.spec.keys(argv) if entry is not None else []
        return key_slot(keys[0]) if keys else -1

    def _inherit_client(self, ctx: Context) -> None:
        """Copies the ID, database and flags of the client that runs a script to the fake client that executes
        redis.call(), so that those commands behave as the real client's.
        """
        client, session = ctx.session, self._session
        session.id, session.tracking, session.no_touch = client.id, client.tracking, client.no_touch
        session.readonly, session.asking, session.kind = client.readonly, client.asking, client.kind
        session.protocol, session.origin = 2, _PLAIN_ORIGIN
        self._context.client = client
        if self._context.db is not ctx.db:
            self._context.select(ctx.db.index)

    # Callbacks from the Lua runtime

    def call(self, argv: list[bytes]) -> Reply:
        """Implements redis.call(). Returns the command's reply, or an ErrorReply if the command is
        rejected.
        """
        self._calls_left -= 1
        if not self._calls_left:
            self._calls_left = CALLS_PER_YIELD_CHECK
            killed = self.yield_to_loop()
            if killed is not None:
                return ErrorReply(killed)
        entry = self._table.find(argv)
        message = UNKNOWN if entry is None else self._check_command(entry, argv)
        reply: Reply
        if message is not None or entry is None:
            reply = error = ErrorReply(message or UNKNOWN)
            if entry is not None:
                entry.stats.rejected_calls += 1
            self._server.statistics.count_error(error)
        else:
            self._session.protocol = self.protocol
            reply = self._executor.call_from_script(self._session, entry, argv)
        if type(reply) is ErrorReply:
            note_error(self._session, "" if entry is None else entry.name, argv)
            if self._running.has_written and invites_resend(reply):  # It may become the script's reply.
                return Uncertain.INTERRUPTED.error(reply)
        return reply

    def _check_command(self, entry: CommandEntry, argv: list[bytes]) -> bytes | None:
        """Returns the error message if the script may not run this command, and None otherwise."""
        argc = len(argv)
        if argc != entry.argc_min and (argc < entry.argc_min or entry.has_fixed_arity):
            return b"ERR Wrong number of args calling Redis command from script"
        if not entry.allowed_in_scripts and not (
            self._scripting.allows_noscript and _is_self_contained(entry)
        ):
            return b"ERR This Redis command is not allowed from script"
        server, running = self._server, self._scripting.running
        client = self._context.client
        user = client.restricted_user
        if user is not None and not user.allows(entry.spec, argv):
            return denied_in_script(server, client, entry.spec, argv)
        if self._session.origin is not _PLAIN_ORIGIN:  # The script has caught the refusal of a SELECT.
            refusal = checks.check_database(server, Request(server, self._session, argv, entry, []))
            if type(refusal) is ErrorReply:
                return refusal
        assert running is not None  # only a running script can call commands
        if running.is_read_only and entry.may_replicate:
            return b"ERR Write commands are not allowed from read-only scripts."
        fast_path_allowed = self._fast_path.allows_writes() and not server.near_limit
        if not fast_path_allowed or (entry.writes and self._view is not None and not running.has_written):
            message = self._check_server_state(Request(server, self._session, argv, entry, []), running)
            if message is not None:
                return message
            if server.near_limit and entry.is_denyoom:
                server.memory.wrote(argv)
        if entry.writes and running.killed is not None:
            return running.killed  # The script has caught the error, and will be stopped midway.
        message = self._check_slot(entry, argv, running)
        if entry.writes and message is None:
            running.has_written = True
        return message

    def _check_server_state(self, request: Request, running: RunningScript) -> bytes | None:
        """Returns an error message if the node's state forbids a script to run this command, and None
        otherwise.

        The possible reasons are a stale replica, a read-only replica, a disk error, too few replicas and lack
        of memory. Once a script has written, a rejection would leave its work half done, so only the stale
        replica check still applies.
        """
        view = self._view
        if (view is None or view.is_stale) and checks.check_stale_replica(self._server, request) is not None:
            return _interruption(running, b"Can not execute the command on a stale replica")
        if self._replication.data.is_stale:  # A script may read keys that it has not declared.
            refusal = checks.check_has_data(self._server, request)
            if type(refusal) is ErrorReply:
                return refusal
        if running.has_written:
            return None
        if request.entry.writes:
            message = write_error(self._server, request) if view is None else view.write_error
            if message is not None:
                return message
        return checks.OOM if running.is_oom and "denyoom" in request.entry.flags else None

    def _check_slot(self, entry: CommandEntry, argv: list[bytes], running: RunningScript) -> bytes | None:
        """Checks the hash slot of a command that a script calls. Returns an error message or None.

        This node must serve the command's keys. Unless the script may cross slots, the keys must also be in
        the same slot as those that it accessed earlier.
        """
        server, client = self._server, self._context.client
        if not entry.is_keyed:
            is_wide = entry.is_search or entry.spans_slots or entry.name in SEES_ONE_SHARD
            return self._check_keyless(entry, argv, running) if is_wide else None
        if server.core is None and client.slot == _SEVERAL_SLOTS and self._has_left_slot:
            return None
        slot = entry.slot(argv)
        if slot == _NO_KEYS:
            return None
        if not server.is_spread(client.database):
            if (slot != client.slot or slot < 0) and not self._has_left_slot:
                self._log_undeclared(entry, argv, slot, running)
            client.slot = merge_slots(client.slot, slot)  # for the count of cross-slot requests
            if server.core is None:
                return None
            if server.is_sharded and entry.name == "spublish":
                return CHANNEL_ELSEWHERE
            slot = HOME_SLOT
        elif slot != client.slot and client.origin.stream and slot != self._declared_slot(running.argv):
            return SCRIPT_LEFT_SLOT  # Even if this node has the slot, the script would fail after scaling.
        if slot < 0 or not self._serving_slots[slot]:
            request, view = Request(server, self._session, argv, entry, []), self._view
            message = checks.check_slot(server, request)
            if type(message) is ErrorReply and (view is None or not view.serves_open_slot(slot, request)):
                if message.startswith((b"MOVED ", b"CROSSSLOT ")):
                    return b"ERR " + _NOT_LOCAL
                return _interruption(running, _OUTAGES.get(message, _NOT_LOCAL))
            if client.origin.stream and client.asking and self._lacks_undeclared(entry, argv, running):
                return _interruption(running, _NOT_LOCAL)
        if running.may_cross_slots or slot == running.slot:
            return None
        if running.slot >= 0:
            return b"ERR Script attempted to access keys that do not hash to the same slot"
        running.slot = slot
        return None

    def _lacks_undeclared(self, entry: CommandEntry, argv: list[bytes], running: RunningScript) -> bool:
        """ASK is only about a script's declared keys. The source may still have any other, and
        creating it here would leave two versions.
        """
        script = self._table.find(running.argv)
        declared = () if script is None else script.keys(running.argv)
        return any(key not in declared and self._context.db.peek(key) is None for key in entry.keys(argv))

    def _check_keyless(self, entry: CommandEntry, argv: list[bytes], running: RunningScript) -> bytes | None:
        """Checks a command for all keys. A routed script may list only the keys of its own slot."""
        server, client = self._server, self._context.client
        slot, is_routed = listed_slot(entry.name, argv), client.origin.stream is not None
        is_listed = slot is not None and slot == self._declared_slot(running.argv)
        if not server.is_spread(client.database):
            if not is_listed:
                server.shard_log.add(KEYLESS_IN_SCRIPT, entry.name, client, [], running.name)
            return SCRIPT_LEFT_SLOT if is_routed and server.is_sharded and entry.name == "flushall" else None
        if is_listed:
            core = server.core
            is_split = core is not None and (slot in core.migrating or slot in core.importing)
            return _interruption(running, _NOT_LOCAL) if is_split and is_routed else None
        if entry.is_search:
            return None if server.is_spread(0) else b"ERR " + _NOT_LOCAL
        return SCRIPT_LEFT_SLOT if is_routed else None

    def _log_undeclared(
        self, entry: CommandEntry, argv: list[bytes], slot: int, running: RunningScript
    ) -> None:
        """Records a call that shards would refuse with SCRIPT_LEFT_SLOT."""
        script = self._table.find(running.argv)
        declared = _NO_KEYS if script is None else script.slot(running.argv)
        self._has_left_slot = slot != declared or declared == _SEVERAL_SLOTS
        log = self._server.shard_log
        # Declared keys in several slots have a row of their own.
        if not self._has_left_slot or declared == _SEVERAL_SLOTS:
            return
        if not log.count(UNDECLARED_KEY, entry.name, self._context.client.database, running.name):
            keys = [key for key in entry.keys(argv) if key_slot(key) != declared]
            log.add(UNDECLARED_KEY, entry.name, self._context.client, keys, running.name)

    def may_call(self, argv: list[bytes]) -> bool | None:
        """Implements redis.acl_check_cmd(): returns whether the script's ACL user may run the command, or
        None if the command is unknown.
        """
        entry = self._table.find(argv)
        if entry is None or (entry.is_container and len(argv) > 1):
            return None
        user = self._context.client.restricted_user
        return user is None or user.denial(entry.spec, argv) is None

    def is_logged(self, level: int) -> bool:
        """Returns whether `loglevel` lets redis.log() write at this level."""
        return level >= _LEVEL_NUMBERS[self._server.options.loglevel]

    def log(self, level: int, text: str) -> None:
        """Implements redis.log()."""
        self._server.host.log(_LEVELS[level], text)

    def set_replication(self, targets: int) -> None:
        """Implements redis.set_repl(). `targets` is a bit mask of where the script's later writes go: 1 is
        the AOF and 2 is the replicas.
        """
        self._propagation.targets = targets

    def count_error(self, error: ErrorReply) -> None:
        """Counts an error nested in a script's reply, for INFO errorstats."""
        self._server.statistics.count_error(error)

    def mark_counted(self, error: ErrorReply) -> None:
        """Keeps INFO errorstats from counting a script's error again, which a command in it has returned."""
        self._server.statistics.counted_error = error

    def internal_error(self, where: bytes) -> ErrorReply:
        """Logs the unexpected exception that is being handled, and returns the error reply for it."""
        return self._server.internal_error(where)

    def yield_to_loop(self) -> bytes | None:
        """Lets the event loop run if the script has used up its time slice. Returns an error message if the
        script must stop (SCRIPT KILL, or a FUNCTION LOAD timeout), and None otherwise.
        """
        running = self._scripting.running
        if running is None:
            is_late = self._server.clock.stopwatch_ns() - self._load_began_ns > _LOAD_NS_MAX
            return b"ERR FUNCTION LOAD timeout" if is_late else None
        may_yield = self._sliced_session is not None and self._on_abandoned is None
        if may_yield and self._slicer.slice_expired():
            self.freeze()
            state = self._executor.suspend()
            self._slicer.yield_to_loop()
            self._executor.resume(state)
            if self._on_abandoned is not None:
                self._propagation.depth += 1  # A nested call neither propagates nor wakes blocked clients.
        if self._on_abandoned is not None:
            running.killed = _ABANDONED
        return running.killed

    def clock_s(self) -> float:
        """Implements os.clock(), as the seconds since the node started."""
        return (self._server.clock.stopwatch_ns() - self._began_ns) / 1e9

    def begin_load(self) -> None:
        """Starts the timeout for FUNCTION LOAD, which blocks all other requests while it runs."""
        self._load_began_ns = self._server.clock.stopwatch_ns()
