"""What scripts do to the server: the commands that they call, and the turns in which they run.

A command that a script calls passes checks of its own, in Redis's order and with Redis's texts. It is then
served as those of an EXEC are, within the script's request, so that all that a script writes travels
together.

Source: what redis-server 7.0 replies, as a client sees it.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, cast

from starling.cluster.core.slots.routing import DOWN, DOWN_FOR_WRITES
from starling.cluster.engine import checks
from starling.cluster.engine.checks import Request
from starling.cluster.engine.command_table import NO_KEYS, SEVERAL_SLOTS, CommandEntry, CommandTable
from starling.cluster.engine.propagate import ALL, Propagation
from starling.cluster.scripting.time_slices import GAVE_WAY, TimeSlicer
from starling.cluster.server.acl_errors import denied_in_script
from starling.cluster.server.context import Context
from starling.cluster.server.scripting import RunningScript, Scripting
from starling.cluster.server.server import Server
from starling.cluster.session.session import SCRIPT_ADDRESS, Kind, Session
from starling.cluster.spec.errors import CommandError
from starling.protocol.keyslot import key_slot
from starling.protocol.resp.types import LATER, ErrorReply, Reply

CALLS_BETWEEN_LOOKS = 64
"""A command counts as few of Lua's instructions and may take long: so often the time is looked at from
here."""

STALE = "MASTERDOWN Link with MASTER is down and replica-serve-stale-data is set to 'no'."
_LEVELS = ("debug", "verbose", "notice", "warning")
_REDIRECTS = {
    DOWN_FOR_WRITES.encode(): (
        b"ERR Script attempted to execute a write command while the cluster is down and readonly"
    ),
    DOWN.encode(): b"ERR Script attempted to execute a command while the cluster is down",
}
_NOT_LOCAL = b"ERR Script attempted to access a non local key in a cluster node"
_LOAD_NS_MAX = 500_000_000
UNKNOWN = b"ERR Unknown Redis command called from script"

Serve = Callable[[Session, CommandEntry, list[bytes]], Reply]


class ScriptCalls:
    """Runs the scripts of one node, and is what its runtime calls (cluster.scripting.runtime.Calls).

    `serve` carries a command out. `halt` puts away what the engine knows of the request being served, while a
    script gives way to the event loop, and `resume` brings it back. `retry_postponed` serves the requests that
    had to wait.
    """

    def __init__(
        self,
        server: Server,
        table: CommandTable,
        propagation: Propagation,
        serve: Serve,
        halt: Callable[[], Any],
        resume: Callable[[Any], None],
        retry_postponed: Callable[[], None],
    ) -> None:
        self.protocol = 2
        self._server = server
        self._replication = server.replication
        self._serving_slots = server.core.serving if server.core is not None else bytearray()
        self._table = table
        self._hot = table.hot
        self._propagation = propagation
        self._serve = serve
        self._halt = halt
        self._resume = resume
        self._retry_parked = retry_postponed
        self._when_idle: list[Callable[[], object]] = []
        self._turns = TimeSlicer(server.clock.stopwatch_ns, server.host.soon)
        self._in_turns = False
        self._load_began_ns = 0
        self._calls_left = CALLS_BETWEEN_LOOKS
        self._scripting = server.scripting = Scripting(self)
        # As in Redis, scripts have a client of their own: what they SELECT is not their caller's.
        self._session = Session(0, SCRIPT_ADDRESS, "", lambda _: None, lambda: None, 0)
        self._session.context = Context(server, self._session)

    # requests that run scripts

    def in_turns(self, job: Callable[[], Reply], session: Session) -> Reply:
        """Serves a request that runs scripts: LATER when that takes long, and the client gets its reply when
        it is there."""

        def done(reply: Reply) -> None:
            self._in_turns = False
            session.finish(reply)
            calls, self._when_idle = self._when_idle, []
            for call in calls:
                call()
            self._retry_parked()

        self._in_turns = True
        reply = self._turns.run(job, done)
        if reply is GAVE_WAY:
            return LATER
        self._in_turns = False
        return cast(Reply, reply)

    def when_idle(self, call: Callable[[], object]) -> None:
        """Calls back now, or when the script has ended that is half done: whatever else changes data or makes
        a copy of them has to wait, as clients' requests do."""
        if self._scripting.is_suspended:
            self._when_idle.append(call)
        else:
            call()

    def tick(self) -> None:
        """While a script is half done: one that has been running for long is told of, and clients hear that
        we are busy."""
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
            self._retry_parked()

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
        """Runs a script or function for a client: see cluster.server.context.Runner."""
        server = self._server
        if self._scripting.running is not None and not self._scripting.is_suspended:
            return self._run_nested(start)
        self._check(flags, ctx.session, reads_only=reads_only)
        declared = flags or frozenset()
        may_cross_slots = server.core is None or flags is None or "allow-cross-slot-keys" in declared
        running = RunningScript(
            name,
            ctx.argv,
            server.clock.stopwatch_ns(),
            is_function=is_function,
            may_not_write=reads_only or "no-writes" in declared,
            is_full="allow-oom" not in declared and server.near_limit and not server.perform_evictions(),
            may_cross_slots=may_cross_slots,
            slot=-1 if may_cross_slots else self._declared_slot(ctx.argv),
        )
        self._take_after(ctx)
        self._scripting.running = running
        try:
            reply = start()
        finally:
            self._scripting.running = None
            self._propagation.targets = ALL
            self._session.context.argv = []  # or the last value that it has written would outlive its key
        # What it has written is on its way already; the script itself stays here.
        ctx.propagate_instead([])
        return reply

    def _run_nested(self, start: Callable[[], Reply]) -> Reply:
        """A script has called a library command that uses run(). Its calls are part of that script, with the
        same ACL user and restrictions."""
        protocol = self.protocol
        try:
            return start()
        finally:
            self.protocol = protocol

    def _check(self, flags: frozenset[str] | None, session: Session, *, reads_only: bool) -> None:
        """What the gates cannot know. Raises CommandError."""
        server, declared = self._server, flags or frozenset()
        if "no-cluster" in declared and server.core is not None:
            raise CommandError("ERR Can not run script on cluster, 'no-cluster' flag is set.")
        replication = server.replication
        is_stale = replication.primary is not None and not replication.link_up
        if is_stale and not server.options.replica_serve_stale_data and "allow-stale" not in declared:
            raise CommandError(STALE)
        if reads_only and flags is not None and "no-writes" not in flags and session.kind is not Kind.PRIMARY:
            raise CommandError("ERR Can not execute a script with write flag using *_ro command.")

    def _declared_slot(self, argv: list[bytes]) -> int:
        """That of the keys in a request that runs a script, which have passed the gates; -1 without any."""
        entry = self._table.find(argv)
        keys = entry.spec.keys(argv) if entry is not None else []
        return key_slot(keys[0]) if keys else -1

    def _take_after(self, ctx: Context) -> None:
        """The commands of the script are its client's as far as others are concerned."""
        client, session = ctx.session, self._session
        session.id, session.tracking, session.no_touch = client.id, client.tracking, client.no_touch
        session.readonly, session.asking, session.kind = client.readonly, client.asking, client.kind
        session.protocol = 2
        session.context.client = client
        session.context.select(ctx.db.index)

    # what the runtime calls

    def call(self, argv: list[bytes]) -> Reply:
        """redis.call: a command's reply, an ErrorReply for one that may not run."""
        self._calls_left -= 1
        if not self._calls_left:
            self._calls_left = CALLS_BETWEEN_LOOKS
            killed = self.yield_to_loop()
            if killed is not None:
                return ErrorReply(killed)
        entry = self._hot.get(argv[0]) or self._table.find(argv)
        refusal = UNKNOWN if entry is None else self._refusal(entry, argv)
        if refusal is not None or entry is None:
            error = ErrorReply(refusal or UNKNOWN)
            if entry is not None:
                entry.stats.rejected_calls += 1
            self._server.statistics.count_error(error)
            return error
        self._session.protocol = self.protocol
        return self._serve(self._session, entry, argv)

    def _refusal(self, entry: CommandEntry, argv: list[bytes]) -> bytes | None:
        """Why a command may not run here."""
        words = len(argv)
        if words != entry.argc_min and (words < entry.argc_min or entry.has_fixed_arity):
            return b"ERR Wrong number of args calling Redis command from script"
        if not entry.may_script:
            return b"ERR This Redis command is not allowed from script"
        server, running = self._server, self._scripting.running
        context: Context = self._session.context
        client = context.client
        if client.restricted_user is not None and (
            refusal := denied_in_script(server, client, entry.spec, argv)
        ):
            return refusal
        assert running is not None  # without one nothing can be called
        if running.may_not_write and entry.may_replicate:
            return b"ERR Write commands are not allowed from read-only scripts."
        is_plain = server.fast_path_allowed and not server.near_limit and self._replication.primary is None
        if not is_plain:
            refusal = self._refused_now(Request(server, self._session, argv, entry, []), running)
            if refusal is not None:
                return refusal
        if entry.writes:
            running.has_written = True
        return None if server.core is None else self._misrouted(entry, argv, running)

    def _refused_now(self, request: Request, running: RunningScript) -> bytes | None:
        """What the state of the server forbids. Once it has written, a script is not stopped any more for
        what the server lacks."""
        if checks.fresh(self._server, request) is not None:
            return b"ERR Can not execute the command on a stale replica"
        if running.has_written:
            return None
        if request.entry.writes:
            for gate in (checks.writable, checks.savable, checks.enough_replicas):
                refusal = gate(self._server, request)
                if type(refusal) is ErrorReply:
                    return refusal
        return checks.OOM if running.is_full and "denyoom" in request.entry.flags else None

    def _misrouted(self, entry: CommandEntry, argv: list[bytes], running: RunningScript) -> bytes | None:
        """Cluster mode: whether all keys are this node's, and those of one slot where the script says so."""
        if not entry.is_keyed:
            return None
        slot = entry.slot(argv)
        if slot == NO_KEYS:
            return None
        if slot == SEVERAL_SLOTS or not self._serving_slots[slot]:
            refusal = checks.routed(self._server, Request(self._server, self._session, argv, entry, []))
            if type(refusal) is ErrorReply:
                return _REDIRECTS.get(refusal, _NOT_LOCAL)
        if running.may_cross_slots or slot == running.slot:
            return None
        if running.slot >= 0:
            return b"ERR Script attempted to access keys that do not hash to the same slot"
        running.slot = slot
        return None

    def may_call(self, argv: list[bytes]) -> bool | None:
        """redis.acl_check_cmd; None for what is no command."""
        entry = self._table.find(argv)
        if entry is None or (entry.is_container and len(argv) > 1):
            return None
        rights = self._session.context.client.restricted_user
        return rights is None or rights.denial(entry.spec, argv) is None

    def log(self, level: int, text: str) -> None:
        """redis.log."""
        self._server.host.log(_LEVELS[level], text)

    def set_replication(self, targets: int) -> None:
        """redis.set_repl, for what is written from now on."""
        self._propagation.targets = targets

    def count_error(self, error: ErrorReply) -> None:
        """An error inside the reply of a script, for INFO errorstats."""
        self._server.statistics.count_error(error)

    def internal_error(self, where: bytes) -> ErrorReply:
        """The error for an exception that must not be, which is being handled."""
        return self._server.internal_error(where)

    def yield_to_loop(self) -> bytes | None:
        """Lets the event loop have a turn when the script's is over; why the script must end, if it must."""
        running = self._scripting.running
        if running is None:
            is_late = self._server.clock.stopwatch_ns() - self._load_began_ns > _LOAD_NS_MAX
            return b"ERR FUNCTION LOAD timeout" if is_late else None
        if self._in_turns and self._turns.is_over():
            state = self._halt()
            self._turns.yield_to_loop()
            self._resume(state)
        return running.killed

    def begin_load(self) -> None:
        """A library is being loaded, which may not take long: nothing else is served meanwhile."""
        self._load_began_ns = self._server.clock.stopwatch_ns()
