"""One request in, one reply out: lookup, gates, handler, propagation.

serve() is the hot path: a request of a plain client to a calm node needs one lookup, an arity check, in
cluster mode one look at its slot, and its handler. Whatever is not plain goes through the gates in their
order.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import ExitStack
from functools import partial

from starling.cluster.core.core import Core
from starling.cluster.engine.applier import Applier
from starling.cluster.engine.checks import GATES, UNQUEUED, Request, may_run_together
from starling.cluster.engine.command_table import NO_KEYS, CommandEntry, CommandTable
from starling.cluster.engine.cron import EngineCron
from starling.cluster.engine.durations import note_duration
from starling.cluster.engine.eviction import Eviction
from starling.cluster.engine.expiry import tell_of_ends
from starling.cluster.engine.invoke import invoke
from starling.cluster.engine.library_commands import record_effects
from starling.cluster.engine.no_touch import restore, uses
from starling.cluster.engine.propagate import ALL, Propagation
from starling.cluster.engine.scripts import ScriptCalls
from starling.cluster.engine.unblocking import Unblocker
from starling.cluster.engine.unknown import unknown_command, unknown_subcommand
from starling.cluster.server.acl_errors import denied_in_exec
from starling.cluster.server.context import Context
from starling.cluster.server.redaction import redacted
from starling.cluster.server.server import Server
from starling.cluster.session.session import Session, TrackingMode
from starling.cluster.session.waiters import Waiter
from starling.cluster.spec.command import CommandSpec
from starling.cluster.spec.errors import CommandError
from starling.protocol.keyslot import key_slot
from starling.protocol.resp.types import LATER, NO_REPLY, QUEUED, ErrorReply, Reply

UNSHOWN = frozenset(("admin", "skip_monitor"))
"""Requests that MONITOR does not show once they have been served."""

_Halted = tuple[int, Session | None, list[tuple[int, list[bytes], int]], int]
"""What is put away of a request while its script gives way."""


class Engine:
    """Serves the requests of one node."""

    def __init__(self, server: Server) -> None:
        """Raises ValueError when rename-command names what is not there, or names one twice."""
        self._server = server
        self._replication = server.replication
        self._core = server.core
        self._serving_slots = server.core.serving if server.core is not None else None
        self._propagation = Propagation(server.replication, server.aof_buffer, self._exit_unpropagated)
        self._table = CommandTable(
            server.statistics, server.options.rename_command, partial(record_effects, self._propagation)
        )
        self._hot = self._table.hot
        self._applier = Applier(server, self._applied)
        self._replayer = Applier(server, self._replayed)
        self._room = Eviction(server, self._propagation)
        server.perform_evictions = self._room.make
        self._cron = EngineCron(server, self._room, self._propagation)
        self._waiters = server.waiters
        self._unblocker = Unblocker(server, self._attempt)
        self._script_calls = ScriptCalls(
            server,
            self._table,
            self._propagation,
            self._call_scripted,
            self._halt,
            self._resume,
            self.retry_postponed,
        )
        self.run_script = self._script_calls.run
        self.when_idle = self._script_calls.when_idle
        self._depth = 0
        self._next_id = 1
        self._followed_id: str | None = None
        self._parked: dict[Session, list[bytes]] = {}
        self._serving: Session | None = None
        self._clock = server.clock
        self.ended_ns = 0
        """When the latest request had been carried out, by the clock's stopwatch."""
        server.runner = self
        server.tracking.served = self._served
        tell_of_ends(server, self._propagation)
        server.refresh()

    def _exit_unpropagated(self) -> None:
        """Memory now differs from the AOF and the replicas, which may also hold a MULTI without its EXEC.
        Every later write would be acknowledged on top of that."""
        try:
            self._server.host.log("warning", "Out of memory propagating a write. Exiting.")
        finally:
            self._server.host.crash(1)

    # clients

    def open(
        self, address: str, local_address: str, deliver: Callable[[Reply], None], close: Callable[[], None]
    ) -> Session:
        """A client has come."""
        server = self._server
        session = Session(self._new_id(), address, local_address, deliver, close, server.clock.now_ms)
        session.last_interaction_ms = session.created_ms
        session.context = Context(server, session)
        server.authenticate_as_default(session)
        server.sessions[session.id] = session
        server.statistics.connections += 1
        return session

    def _new_id(self) -> int:
        self._next_id += 1
        return self._next_id - 1

    def open_primary(self, address: str, local_address: str, close: Callable[[], None]) -> Session:
        """We are in step with our primary: its link is one of the clients now, for people who look at them or
        close some. One that goes on with the stream of another keeps its number, as in Redis."""
        session, now_ms = self._applier.session, self._server.clock.now_ms
        session.address, session.local_address, session.close = address, local_address, close
        if not session.id:
            session.id, session.created_ms = self._new_id(), now_ms
        session.last_interaction_ms = now_ms
        self._server.sessions[session.id] = session
        return session

    def close_primary(self) -> None:
        """The link has ended, if there was one."""
        self._server.sessions.pop(self._applier.session.id, None)

    def close(self, session: Session) -> None:
        """A client has gone."""
        self._server.sessions.pop(session.id, None)
        self._server.watches.forget(session)
        self._server.pubsub.forget(session)
        self._server.monitors.forget(session)
        self._server.tracking.stop(session)
        self._unblocker.forget(session)
        self._parked.pop(session, None)

    def _served(self) -> Session | None:
        return self._serving.context.client if self._serving is not None and self._depth else None

    def close_client(self, session: Session) -> None:
        """Closes a client; the one being served after its reply."""
        if session is self._serving and self._depth:
            session.close_after_reply = True
        else:
            session.close()

    # serving

    def serve(self, session: Session, argv: list[bytes]) -> Reply:
        """The reply to a request: LATER when it comes through session.finish(), NO_REPLY when there is
        none."""
        entry = self._hot.get(argv[0])
        if entry is None:
            entry = self._table.hot_subcommand(argv)
        server = self._server
        if (
            entry is None
            or not session.fast_path_allowed
            or not (server.fast_path_allowed or (server.read_fast_path_allowed and entry.only_reads))
            or server.in_transfer
            or not (self._replication.primary is None or (entry.only_reads and self._replication.link_up))
        ):
            return self._serve_gated(session, argv)
        words = len(argv)
        if words != entry.argc_min and (words < entry.argc_min or entry.has_fixed_arity):
            return self._serve_gated(session, argv)
        rights = session.restricted_user
        if rights is not None and not rights.allows(entry.spec, argv):
            return self._serve_gated(session, argv)
        if self._serving_slots is not None and entry.is_keyed and not self._is_here(session, entry, argv):
            return self._serve_gated(session, argv)
        if session.queue is not None:
            return self._serve_in_transaction(session, entry, argv)
        if server.near_limit and not entry.only_reads:
            if not self._room.make():
                return self._serve_gated(session, argv)
            if entry.grows:
                server.memory.wrote(argv)
        if entry.runs_scripts:
            return self._run_in_turns(session, entry, argv)
        return self._call(session, entry, argv)

    def _serve_in_transaction(self, session: Session, entry: CommandEntry, argv: list[bytes]) -> Reply:
        """What comes after MULTI: to be queued, or EXEC, with which all that is queued is weighed."""
        server = self._server
        is_quiet = server.fast_path_allowed and not server.near_limit and self._replication.primary is None
        if is_quiet and entry.name == "exec" and may_run_together(self._queued(session), self._serving_slots):
            return self._call(session, entry, argv)
        if not is_quiet or entry.name in UNQUEUED or "no_multi" in entry.flags:
            return self._serve_gated(session, argv)
        session.last_command = entry.name
        session.last_interaction_ms = self._clock.now_ms
        session.enqueue(argv)
        return QUEUED

    def _is_here(self, session: Session, entry: CommandEntry, argv: list[bytes]) -> bool:
        """Whether the keys of a request, if it has any, are in one slot that this node serves to everyone, to
        those who only read, or to who moves it here: RESTORE-ASKING comes by the thousand then."""
        slot = entry.slot(argv)
        if slot < 0:
            return slot == NO_KEYS
        assert self._core is not None and self._serving_slots is not None
        if self._serving_slots[slot]:
            return True
        if session.readonly and entry.only_reads:
            return bool(self._core.reading[slot])
        return entry.asks and self._core.accepts_asking(slot)

    def run(self, session: Session, argv: list[bytes]) -> Reply:
        """Runs a request that the gates have let through, inside the one being served (EXEC's)."""
        entry = self._table.find(argv)
        assert entry is not None  # it was found when it was queued
        around = session.last_command
        denied = denied_in_exec(self._server, session, entry.spec, argv)
        reply = self._call_gated(session, entry, argv) if denied is None else denied
        session.last_command = around
        return reply

    def is_nested(self) -> bool:
        """Whether the request being run is inside another one (EXEC's): then it cannot reply LATER."""
        return self._depth > 1

    def lookup(self, argv: Sequence[bytes]) -> CommandSpec | None:
        """The command or subcommand that a request names."""
        entry = self._table.find(argv)
        return entry.spec if entry is not None else None

    def specs(self) -> dict[bytes, CommandSpec]:
        """Every command under its name on this node."""
        return self._table.specs

    def _call(self, session: Session, entry: CommandEntry, argv: list[bytes]) -> Reply:
        """Runs a handler, counts, and propagates what it has written."""
        server = self._server
        context: Context = session.context
        context.argv = argv
        session.last_command = entry.name
        session.last_interaction_ms = self._clock.now_ms
        self._serving = session
        dirty = server.dirty
        self._depth += 1
        reply: Reply
        if server.monitors.sessions and "skip_monitor" in entry.flags:
            self._show(session, entry, argv)
        began_ns = self._clock.stopwatch_ns()
        try:
            reply = invoke(entry.handler, context, argv, entry.first)
        except CommandError as error:
            reply = error.reply
            context.rewritten = None
        except Exception:
            reply = self._server.internal_error(argv[0])
            context.rewritten = None
        self.ended_ns = self._clock.stopwatch_ns()
        spent_ns = self.ended_ns - began_ns
        self._depth -= 1
        stats = entry.stats
        stats.calls += 1
        stats.spent_ns += spent_ns
        usec = spent_ns // 1000
        if usec >= server.slow_threshold_usec:
            note_duration(server, session, entry, argv, usec)
        else:
            stats.count(usec)
        if server.monitors.sessions and entry.flags.isdisjoint(UNSHOWN):
            self._show(session, entry, argv)
        if session.tracking is not None:
            self._track(session, session.tracking, entry, argv)
        if type(reply) is ErrorReply:
            stats.failed_calls += 1
            server.statistics.count_error(reply)
        if entry.may_replicate and (
            context.rewritten is not None
            or (
                server.dirty != dirty and (server.aof_buffer.is_open or self._replication.backlog is not None)
            )
        ):
            self._wrote(context, argv, entry.targets)
        if not self._depth:
            if self._propagation.pending:
                self._flush(session)
            if self._waiters.ready and not server.scripting.is_suspended:
                self._unblocker.serve_ready()
        return reply

    def _call_gated(self, session: Session, entry: CommandEntry, argv: list[bytes]) -> Reply:
        """As _call(), for a client that is not plain: its use of the keys may not count."""
        if not session.no_touch:
            return self._call(session, entry, argv)
        database = session.context.db
        before = uses(database, entry, argv)
        reply = self._call(session, entry, argv)
        restore(database, before)
        return reply

    # scripts

    def _run_in_turns(self, session: Session, entry: CommandEntry, argv: list[bytes]) -> Reply:
        """A request that runs scripts may take long, and gives way to the event loop meanwhile."""
        job = partial(self._call_gated, session, entry, argv)
        return self._script_calls.in_turns(job, session)

    def _call_scripted(self, session: Session, entry: CommandEntry, argv: list[bytes]) -> Reply:
        """A command that a script calls, for whose client the reply is not."""
        client = self._serving
        reply = self._call_gated(session, entry, argv)
        self._serving = client
        return reply

    def _halt(self) -> _Halted:
        """A script gives way, in the middle of its request: what is served until it goes on begins anew."""
        state = (self._depth, self._serving, self._propagation.pending, self._server.clock.now_ms)
        self._depth, self._serving, self._propagation.pending = 0, None, []
        self._server.scripting.is_suspended = True
        self._server.refresh()
        return state

    def _resume(self, state: _Halted) -> None:
        """It goes on, at the time at which it began: no key expires in the middle of a script."""
        self._depth, self._serving, self._propagation.pending, self._server.clock.now_ms = state
        self._server.scripting.is_suspended = False
        self._server.refresh()

    def _show(self, session: Session, entry: CommandEntry, argv: list[bytes]) -> None:
        """To those who MONITOR: a request when it has been served (a script before what it calls)."""
        self._server.monitors.show(self._server.host.unix_us(), session, redacted(entry.name, argv))

    def _track(self, session: Session, mode: TrackingMode, entry: CommandEntry, argv: list[bytes]) -> None:
        """The keys that this client has just read, it may keep: it is to hear of their changes. As in Redis,
        a script that reads anything has read all keys that it was given, and none else."""
        if "readonly" in entry.flags and not entry.runs_scripts:
            tracking, client = self._server.tracking, session.context.client
            if client is not session:
                argv = client.context.argv
                entry = self._table.find(argv) or entry
            tracking.remember(session, entry.spec.keys(argv))
            if tracking.exceeds(self._server.options.tracking_table_max_keys):
                self._server.fast_path_allowed = self._server.read_fast_path_allowed = False
        if not self._depth and session.queue is None and not entry.name.startswith("client|"):
            mode.caching_override = False

    def _attempt(self, waiter: Waiter, key: bytes) -> Reply:
        """What a client that waits for a key can have of it now: a request of its own, but it counts as one
        with the one that began the wait."""
        context: Context = waiter.session.context
        dirty = self._server.dirty
        self._depth += 1
        reply: Reply
        try:
            reply = waiter.attempt(key)
        except CommandError as error:
            reply = error.reply
            context.rewritten = None
        except Exception:
            reply = self._server.internal_error(context.argv[0])
            context.rewritten = None
        self._depth -= 1
        if self._server.dirty != dirty or context.rewritten is not None:
            self._wrote(context, context.argv, ALL)
            self._flush(waiter.session)
        return reply

    def _flush(self, session: Session) -> None:
        """Feeds what one request of this client has written."""
        self._propagation.flush(together=True)
        session.write_offset = self._replication.offset

    def _wrote(self, context: Context, argv: list[bytes], targets: int) -> None:
        commands, context.rewritten = context.rewritten, None
        targets = self._propagation.wanted(targets)
        if not targets:
            return
        for command in [argv] if commands is None else commands:
            self._propagation.pending.append((context.db.index, command, targets))

    # the gates

    def _serve_gated(self, session: Session, argv: list[bytes]) -> Reply:
        """What is true of the reply whatever the request: CLIENT REPLY, and ASKING for one request only, or
        for one transaction."""
        if session.has_invalidations:
            self._server.tracking.send_deferred()
        session.skips, session.skips_next = session.skips_next, False
        reply = self._pass_gates(session, argv)
        self.ended_ns = self._clock.stopwatch_ns()
        is_unwanted, session.skips = session.skips or not session.replies_on, False
        if session in self._parked:
            session.skips_next = is_unwanted and session.replies_on
            return LATER
        asked = session.asking and session.queue is None and argv[0].lower() != b"asking"
        if asked:
            session.asking = False
        if asked or is_unwanted:
            session.refresh()
        if reply is LATER:
            session.skips_late = is_unwanted
        elif is_unwanted:
            return NO_REPLY
        return reply

    def _pass_gates(self, session: Session, argv: list[bytes]) -> Reply:
        session.last_command = "NULL"
        session.last_interaction_ms = self._server.clock.now_ms
        entry = self._table.get(argv[0])
        if entry is None:
            return self._refuse(session, None, unknown_command(self._server, session, argv))
        found = entry.find(argv)
        if found is None:
            return self._refuse(session, None, unknown_subcommand(argv))
        session.last_command = found.name
        if not found.spec.accepts_argc(len(argv)):
            return self._refuse(
                session,
                found,
                ErrorReply(b"ERR wrong number of arguments for '%b' command" % found.name.encode()),
            )
        if session.queue is not None and "no_multi" in found.flags:
            return self._refuse(session, found, ErrorReply(b"ERR Command not allowed inside a transaction"))
        scripting = self._server.scripting
        if scripting.is_suspended and not scripting.is_busy:
            # A redis-server would not even have read the request yet.
            self._parked[session] = argv
            return LATER
        queued = self._queued(session) if found.name == "exec" else []
        request = Request(self._server, session, argv, found, queued)
        for gate in GATES:
            refusal = gate(self._server, request)
            if refusal is LATER:
                self._parked[session] = session.waiting = session.context.argv = argv
                return LATER
            if type(refusal) is ErrorReply:
                return self._refuse(session, found, refusal)
        if session.queue is not None and found.name not in UNQUEUED:
            session.enqueue(argv)
            return QUEUED
        if request.any("runs_scripts"):
            return self._run_in_turns(session, found, argv)
        return self._call_gated(session, found, argv)

    def _queued(self, session: Session) -> list[tuple[CommandEntry, list[bytes]]]:
        pairs = ((self._table.find(argv), argv) for argv in session.queue or ())
        return [(entry, argv) for entry, argv in pairs if entry is not None]

    def _refuse(self, session: Session, entry: CommandEntry | None, refusal: ErrorReply) -> ErrorReply:
        """Counts a refusal; a transaction that it concerns will not run."""
        if entry is not None:
            entry.stats.rejected_calls += 1
        if session.queue is not None:
            session.queue_failed = True
        if entry is not None and entry.name == "exec":
            self._server.watches.forget(session)
            session.forget_transaction()
            if not refusal.startswith((b"MOVED ", b"ASK ", b"TRYAGAIN ", b"CLUSTERDOWN ", b"CROSSSLOT ")):
                reason = refusal.removeprefix(b"ERR ")
                refusal = ErrorReply(b"EXECABORT Transaction discarded because of: " + reason)
        self._server.statistics.count_error(refusal)
        return refusal

    # parked requests

    def retry_postponed(self) -> None:
        """Serves what was parked anew: a pause has ended, a key has moved, a slot has another owner."""
        parked, self._parked = self._parked, {}
        for session, argv in parked.items():
            session.waiting = None
            reply = self.serve(session, argv)
            if reply is not LATER:
                session.finish(reply)

    def retry_soon(self) -> None:
        """The same for whoever is in the middle of a request, with the event loop's next turn."""
        if self._parked:
            self._server.host.soon(self.retry_postponed)

    def serving_changed(self) -> None:
        """What this node serves may be more now, or less."""
        core, pubsub = self._core, self._server.pubsub
        if core is not None and pubsub.shard_channel_count:
            pubsub.drop_shard_channels(lambda channel: not _carries(core, key_slot(channel)))
        self.retry_postponed()

    def pause_writes(self, until_ms: int) -> None:
        """A manual failover holds writes until this unix time; 0 lets them go."""
        if until_ms:
            self._server.pause("failover", until_ms, everything=False)
        else:
            self._server.unpause("failover")
            self.retry_postponed()

    def role_changed(self) -> None:
        """We follow another primary now, or none. Parked requests hear of it with the next tick: this may be
        called in the middle of one."""
        self._server.refresh()
        if self._replication.primary is not None:
            self._unblocker.role_changed()
            if self._core is not None and self._core.me.primary_id != self._followed_id:
                # As in Redis: the shard's channels are served by another node now, where clients are to go.
                self._server.pubsub.drop_shard_channels(lambda _channel: True)
        self._followed_id = self._core.me.primary_id if self._core is not None else None

    def unblock(self, session: Session, error: ErrorReply | None) -> bool:
        """Ends a client's wait with an error, or as if its time were over; whether it was waiting."""
        return self._unblocker.unblock(session, error)

    def end_wait(self, waiter: Waiter) -> None:
        """Ends a wait for something else than a key, with the reply that it has for the end of its time."""
        self._unblocker.end(waiter, waiter.timeout_reply())

    # what does not come from clients

    def propagate(self, database: int, argv: list[bytes]) -> None:
        """Sends on a write that the node itself has made."""
        self._propagation.add(database, argv)
        self._propagation.flush(together=False)

    def apply(self, argv: list[bytes]) -> None:
        """Carries out a command of the primary's stream: no gates, no reply. Our replicas have it from the
        primary's own bytes; our append only file gets it from here."""
        self._applier.apply(argv)
        if self._propagation.pending:
            self._propagation.flush(together=True, to_replicas=False)

    def replay(self, argv: list[bytes]) -> None:
        """Carries out a command of a file: no gates, no reply, not propagated, not counted."""
        self._replayer.apply(argv)

    def restart_replay(self) -> None:
        """A file begins: in database 0, with no transaction."""
        self._replayer.restart()

    def _replayed(self, session: Session, argv: list[bytes]) -> Reply:
        entry = self._table.find(argv)
        if entry is None or not entry.can_run(len(argv)):
            return ErrorReply(b"ERR no such command")
        context: Context = session.context
        context.argv = argv
        reply: Reply
        try:
            reply = invoke(entry.handler, context, argv, entry.first)
        except CommandError as error:
            reply = error.reply
        except Exception:
            reply = self._server.internal_error(argv[0])
        context.rewritten = None
        return reply

    @property
    def applied_database(self) -> int:
        """The database that the primary's stream has selected."""
        return self._applier.database

    def restart_stream(self) -> None:
        """The stream begins anew, behind a full copy, or ends: half a transaction will not become whole."""
        self._applier.restart()

    def _applied(self, session: Session, argv: list[bytes]) -> Reply:
        entry = self._table.find(argv)
        if entry is None or not entry.can_run(len(argv)):
            return ErrorReply(b"ERR no such command")
        self._depth += 1
        reply = self._call(session, entry, argv)
        self._depth -= 1
        if self._waiters.ready and not self._depth:
            self._unblocker.serve_ready()
        return reply

    # time

    def _save_failed(self) -> bool:
        options = self._server.options
        if not options.stop_writes_on_bgsave_error or not options.save:
            return False
        return self._server.host.info_fields("persistence").get("rdb_last_bgsave_status") == "err"

    def tick(self) -> None:
        """Ten times a second: pauses that are over, memory, expired keys."""
        server = self._server
        server.save_failed = self._save_failed()
        server.refresh()
        if server.scripting.is_suspended:
            self._script_calls.tick()
            return
        # Each step runs even if an earlier one raises. ExitStack calls them from the last to the first.
        with ExitStack() as steps:
            steps.callback(server.statistics.sample, server.clock.now_ms)
            steps.callback(self._tick_waiters)
            steps.callback(self._cron.tick)
            steps.callback(server.tracking.shrink, server.options.tracking_table_max_keys)
            if self._parked:
                self.retry_postponed()

    def _tick_waiters(self) -> None:
        """Behind active expiry, and behind whatever the node itself has changed."""
        if not self._waiters:
            return
        self._waiters.touch_due(self._server.clock.now_ms)
        self._unblocker.serve_ready()
        self._unblocker.expire()
        if self._core is not None:
            self._unblocker.redirect()


def _carries(core: Core, slot: int) -> bool:
    """Whether the slot is this shard's: shard channels are served by its replicas too."""
    owner = core.owners[slot]
    return owner is not None and owner.node_id in (core.me.node_id, core.me.primary_id)
