"""Dispatches client requests: looks up the command, runs the pre-execution checks and executes it.

fast_path.py decides which requests can skip the checks of checks.py.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial

from starling.cluster.core.core import Core
from starling.cluster.engine.applier import Applier
from starling.cluster.engine.checks import CHECKS, Request, keys_of
from starling.cluster.engine.command_table import (
    UNQUEUED,
    CommandEntry,
    CommandTable,
    common_slot,
)
from starling.cluster.engine.cron import EngineCron
from starling.cluster.engine.eviction import Eviction
from starling.cluster.engine.executor import Executor
from starling.cluster.engine.expiry import install_expiry_callbacks
from starling.cluster.engine.library_commands import record_effects
from starling.cluster.engine.lost_slots import LostSlots
from starling.cluster.engine.propagate import Propagation, WriteObserver
from starling.cluster.engine.renames import Renames
from starling.cluster.engine.routed import (
    ENTRY_CHECKS,
    FAN_OUT_CHECKS,
    FROM_ENTRY_NODE,
    STREAM_CHECKS,
    control,
    mark_rejection,
)
from starling.cluster.engine.scripts import ScriptCalls
from starling.cluster.engine.sentinel_checks import SENTINEL_CHECKS
from starling.cluster.engine.sessions import Sessions
from starling.cluster.engine.unknown import unknown_command, unknown_subcommand
from starling.cluster.server.selection import note_error
from starling.cluster.server.server import Server
from starling.cluster.session.session import NO_KEYS, Kind, Session
from starling.cluster.session.waiters import Waiter
from starling.cluster.session.waits import Wait, WaitReason
from starling.cluster.spec.command import SENTINEL_COMMANDS, CommandSpec
from starling.protocol.archiving import decode_aliases
from starling.protocol.keyslot import key_slot
from starling.protocol.resp.primitives import command_bytes
from starling.protocol.resp.types import LATER, NO_REPLY, QUEUED, ErrorReply, Reply

_NO_KEYS, _REPLICA = NO_KEYS, Kind.REPLICA
"""C constants in the compiled build."""

_ROUTING_ERRORS = (b"MOVED ", b"ASK ", b"TRYAGAIN ", b"CLUSTERDOWN ", b"CROSSSLOT ", b"REDIRECT ")
"""The errors that EXEC returns as they are, without EXECABORT, so that the client can act on them."""


class Engine:
    """Executes a node's commands, whether they come from clients, from its primary or from the AOF. The
    networking and persistence code uses this package through this class.
    """

    def __init__(self, server: Server) -> None:
        """Builds the command table and the objects that execute commands, and attaches them to `server`.
        Raises ValueError if `rename-command` names an unknown command or reuses a name.
        """
        self._server = server
        self._replication = server.replication
        self._core = server.core
        self._clock = server.clock
        self._slot_stats = server.slot_stats
        self._primary_id: str | None = None
        self._loop = server.statistics.loop
        self.on_ack: Callable[[Session, list[bytes]], None] | None = None
        """Takes a replica's REPLCONF ACK in place of the handler."""
        self._postponed: dict[Session, list[bytes]] = {}
        self._lost_slots = LostSlots(server.core, server.tracking) if server.core is not None else None

        propagation = Propagation(server.replication, server.aof_buffer, self._exit_unpropagated)
        self._propagation = propagation
        self._table = CommandTable(
            server.statistics, server.options.rename_command, partial(record_effects, propagation)
        )
        renames = Renames(server, self._table.specs) if server.options.rename_command else None
        self.aliases = {} if renames is None else renames.aliases
        propagation.renamer = None if renames is None else renames.propagated
        self._table.add_aliases(decode_aliases(server.options.archive_replay_aliases))
        self._sentinel_table = CommandTable(server.statistics)
        self._sentinel_table.specs = SENTINEL_COMMANDS
        self.executor = executor = Executor(server, self._table, propagation)
        self._unblocker, self._fast_path = executor.unblocker, executor.fast_path
        self._applier = Applier(server, executor.call_from_primary)
        self._replayer = Applier(server, executor.call_from_file)
        self._eviction = Eviction(server, propagation)
        self.script_calls = ScriptCalls(server, self._table, propagation, executor, self.retry_postponed)
        self._cron = EngineCron(
            server, self._eviction, propagation, self._unblocker, self.script_calls, self.retry_postponed
        )
        self._sessions = sessions = Sessions(server, self._applier.session, self.cancel_wait)

        # The delegated methods are bound directly, so that delegation costs no extra call.
        self.open_primary, self.close_primary = sessions.open_primary, sessions.close_primary
        self.run, self.is_nested = executor.call_from_exec, executor.is_nested
        self.close_client, self.unblock = executor.close_client, self._unblocker.unblock
        self.run_script, self.when_idle = self.script_calls.run, self.script_calls.when_idle
        self.is_mid_request, self.after_request = executor.is_mid_request, executor.after_request
        self.tick, self.log_transaction = self._cron.tick, executor.log_transaction

        server.runner = self
        server.perform_evictions, server.make_room = self._eviction.run, self._eviction.make_room
        server.tracking.served = executor.current_client
        server.tracking.awaits_reply = server.pubsub.awaits_reply = executor.awaits_reply
        server.tracking.deliver = server.pubsub.deliver
        install_expiry_callbacks(server, propagation)
        server.refresh()

    def open(
        self, address: str, local_address: str, deliver: Callable[[Reply], None], close: Callable[[], None]
    ) -> Session:
        """Creates the session of a new client."""
        return self._sessions.open(address, local_address, deliver, close)

    def close(self, session: Session) -> None:
        """Drops the session of a disconnected client."""
        self._sessions.close(session)

    # Dispatch

    def serve(self, session: Session, argv: list[bytes]) -> Reply:
        """Serves a client request and returns its reply.

        Returns the sentinel LATER if the request is blocked or postponed, so that its reply will come through
        session.finish(). Returns NO_REPLY if nothing is to be sent, as after CLIENT REPLY OFF.
        """
        entry = self._table.hot(argv)
        if entry is None or not self._fast_path.allows(session, entry, argv):
            return self._serve_checked(session, argv)
        if self._slot_stats.is_enabled:
            self._slot_stats.prefetch(session.slot)
        if session.queue is not None:
            return self._serve_in_transaction(session, entry, argv)
        if self._server.near_limit and not entry.only_reads:
            if not self._eviction.run():
                return self._serve_checked(session, argv)
            if entry.is_denyoom:
                self._server.memory.wrote(argv)
        if entry.runs_scripts:
            return self.script_calls.serve(session, entry, argv)
        return self.executor.call(session, entry, argv)

    def _serve_in_transaction(self, session: Session, entry: CommandEntry, argv: list[bytes]) -> Reply:
        """Queues a command or runs EXEC on the fast path."""
        server = self._server
        if server.near_limit and (entry.runs_scripts or not self._eviction.run()):
            return self._serve_checked(session, argv)
        if not entry.is_queued:
            return self.executor.call(session, entry, argv)
        if server.near_limit and entry.is_denyoom:
            server.memory.wrote(argv)
        session.last_command = entry.name
        session.last_interaction_ms = self._clock.monotonic_ms()
        return self._enqueue(session, argv)

    def _enqueue(self, session: Session, argv: list[bytes]) -> Reply:
        """Queues a command for EXEC. The queue is unprocessed input, so a client whose queue exceeds
        `client-query-buffer-limit` is disconnected.
        """
        session.enqueue(argv)
        if self._slot_stats.is_enabled:
            self._slot_stats.add(self._server.counted_slot(session), 0, command_bytes(argv), 0)
        if session.queued_bytes <= self._server.options.client_query_buffer_limit:
            return QUEUED
        self._server.host.log(
            "warning", f"Closing client that reached max query buffer length: {session.address}"
        )
        session.queue_failed = session.close_after_reply = True
        return NO_REPLY

    # The slow path

    def _serve_checked(self, session: Session, argv: list[bytes]) -> Reply:
        """Serves a request on the slow path, which runs every pre-execution check. Also suppresses the reply
        as CLIENT REPLY demands, and clears the client's ASKING flag after one request or transaction.
        """
        if session.kind is _REPLICA and self._serve_ack(session, argv):
            return NO_REPLY
        if session.origin.stream is not None and argv[0] in FROM_ENTRY_NODE:
            return control(self._server, session, session.origin.stream, argv)
        if session.has_deferred_pushes:
            self._server.tracking.send_deferred()
            self._server.pubsub.send_deferred()
        session.skips, session.skips_next = session.skips_next, False
        reply = self._run_checks(session, argv)
        if type(reply) is ErrorReply:
            note_error(session, session.last_command, argv)
        if self._propagation.pending:  # The checks have found an expired key, and no command has run.
            self._propagation.flush(together=False)
        self.executor.ended_ns = self._clock.stopwatch_ns()
        suppress_reply, session.skips = session.skips or not session.replies_on, False
        if session in self._postponed:
            session.skips_next = suppress_reply and session.replies_on
            return LATER
        if session.asking and session.queue is None and argv[0].lower() != b"asking":
            session.asking = False
        if reply is LATER:
            session.skips_late = suppress_reply
        elif suppress_reply:
            return NO_REPLY
        return reply

    def _serve_ack(self, session: Session, argv: list[bytes]) -> bool:
        """Serves REPLCONF ACK if no check can fail, and returns whether it did. With cluster-write-acks,
        every replica sends one for each batch of writes.
        """
        if self.on_ack is None or len(argv) not in (3, 5) or argv[1] != b"ACK":
            return False
        entry, user = self._table.find(argv), session.restricted_user
        if entry is None or entry.name != "replconf" or session.queue is not None:
            return False
        if not (self._fast_path.allows_reads() and session.authenticated):
            return False
        if user is not None and not user.allows(entry.spec, argv):
            return False
        session.last_command, session.last_interaction_ms = entry.name, self._clock.monotonic_ms()
        began_ns = self._clock.stopwatch_ns()
        self.on_ack(session, argv)
        self.executor.ended_ns = self._clock.stopwatch_ns()
        spent_ns = self.executor.ended_ns - began_ns
        self._loop.commands += 1
        entry.stats.calls += 1
        entry.stats.spent_ns += spent_ns
        entry.stats.count(spent_ns // 1000)
        return True

    def _run_checks(self, session: Session, argv: list[bytes]) -> Reply:
        """Looks up the command and runs the pre-execution checks, then rejects, postpones, queues or executes
        it.
        """
        session.last_command, session.slot = "NULL", _NO_KEYS
        session.last_interaction_ms = self._server.clock.monotonic_ms()
        is_sentinel = session.origin.is_sentinel
        entry = (self._sentinel_table if is_sentinel else self._table).get(argv[0])
        if entry is None:
            return self._reject(session, None, unknown_command(self._server, session, argv))
        found = entry.find(argv)
        if found is None:
            return self._reject(session, None, unknown_subcommand(argv))
        session.last_command = found.name
        if not found.spec.accepts_argc(len(argv)):
            return self._reject(
                session,
                found,
                ErrorReply(b"ERR wrong number of arguments for '%b' command" % found.name.encode()),
            )
        if session.queue is not None and "no_multi" in found.flags:
            return self._reject(session, found, ErrorReply(b"ERR Command not allowed inside a transaction"))
        scripting = self._server.scripting
        # A replica whose acks waited for a script could not join the in-sync set, and so not take over.
        is_ack = session.kind is _REPLICA and found.name == "replconf"
        if scripting.is_suspended and not (scripting.is_busy or is_sentinel or is_ack):
            # Redis would not read the request until the script ends or becomes busy.
            return self._postpone(session, argv, WaitReason.SCRIPT)
        queued = self._queued(session) if found.name == "exec" else []
        request = Request(self._server, session, argv, found, queued)
        router, checks = session.origin.router, CHECKS if session.origin.stream is None else STREAM_CHECKS
        if found.is_fanned_out(session) and self._server.is_spread(found.queried_database(session)):
            checks = FAN_OUT_CHECKS
        for check in SENTINEL_CHECKS if is_sentinel else checks if router is None else ENTRY_CHECKS:
            error = check(self._server, request)
            if error is LATER:
                is_paused = router is None and self._server.paused(writes=True)
                return self._postpone(session, argv, WaitReason.PAUSE if is_paused else WaitReason.NODE)
            if type(error) is ErrorReply:
                return self._reject(session, found, error)
        if queued and (self._slot_stats.is_enabled or not self._server.is_spread(session.database)):
            session.slot = self._fast_path.with_watched(session, common_slot(keys_of(found, argv, queued)))
        elif found.is_keyed:
            session.slot = found.slot(argv)
        if session.queue is not None and found.name not in UNQUEUED:
            return self._enqueue(session, argv)
        if router is not None and router.forward(found, argv, queued):
            return NO_REPLY
        if request.any("runs_scripts"):
            return self.script_calls.serve(session, found, argv)
        return self.executor.call(session, found, argv)

    def _queued(self, session: Session) -> list[tuple[CommandEntry, list[bytes]]]:
        pairs = ((self._table.find(argv), argv) for argv in session.queue or ())
        return [(entry, argv) for entry, argv in pairs if entry is not None]

    def _reject(self, session: Session, entry: CommandEntry | None, error: ErrorReply) -> ErrorReply:
        """Counts a rejected request and fails the client's transaction, if any. Returns the error to send."""
        if session.origin.stream is not None:
            error = mark_rejection(self._server, session, session.origin.stream, error)
        if entry is not None:
            entry.stats.rejected_calls += 1
        if session.queue is not None:
            session.queue_failed = True
        if entry is not None and entry.name == "exec":
            self._server.watches.forget(session)
            session.forget_transaction()
            if not error.startswith(_ROUTING_ERRORS):
                reason = error.removeprefix(b"ERR ")
                error = ErrorReply(b"EXECABORT Transaction discarded because of: " + reason)
        self._server.statistics.count_error(error)
        session.rejection = error
        return error

    # Postponed requests

    def _postpone(self, session: Session, argv: list[bytes], reason: WaitReason) -> Reply:
        self._postponed[session] = session.context.argv = argv
        session.waiting = Wait(reason)
        return LATER

    def retry_postponed(self) -> None:
        """Retries the requests that were postponed by a client pause, a running MIGRATE, a long script or a
        wait for replicas. A request whose obstacle remains is postponed again.
        """
        if self._propagation.depth:  # They must not become part of a request such as FAILOVER ABORT.
            self.retry_soon()
            return
        postponed, self._postponed = self._postponed, {}
        for session in postponed:
            session.waiting = None
        for session, argv in postponed.items():
            # An earlier one of these requests may have killed this client.
            reply = NO_REPLY if session.close_after_reply else self.serve(session, argv)
            if reply is LATER:
                session.connection.wait_changed()
            else:
                session.finish(reply)

    def retry_soon(self) -> None:
        """Schedules retry_postponed() for the next event loop iteration."""
        if self._postponed:
            self._server.host.soon(self.retry_postponed)

    def cancel_wait(self, session: Session) -> None:
        """Drops a client's blocked or postponed request, if it has one."""
        if session.waiting is not None:
            self._unblocker.forget(session)
        self._postponed.pop(session, None)

    # Topology changes

    def serving_changed(self) -> None:
        """Called when the set of slots that this node serves has changed. Unsubscribes clients from the shard
        channels of lost slots, invalidates their cached keys, and retries postponed requests, which may now
        need a redirect.
        """
        if self._lost_slots is not None:
            self._lost_slots.update()
        core, pubsub = self._core, self._server.pubsub
        if core is not None and pubsub.shard_channel_count:
            pubsub.drop_shard_channels(lambda channel: not _shard_owns(core, key_slot(channel)))
        self.retry_postponed()

    def role_changed(self) -> None:
        """Called when this node becomes a primary or starts to replicate a new primary. A replica disconnects
        its blocked clients and, if its primary has changed, ends all shard channel subscriptions.

        This may be called during a request, so requests postponed by a pause are not retried until the next
        cron tick.
        """
        self._server.refresh()
        if self._replication.primary is not None:
            self._unblocker.role_changed()
            if self._core is not None and self._core.me.primary_id != self._primary_id:
                # As in Redis, make the subscribers of shard channels resubscribe at the new primary.
                self._server.pubsub.drop_shard_channels(lambda _channel: True)
        self._primary_id = self._core.me.primary_id if self._core is not None else None

    # The rest of the Runner interface

    def lookup(self, argv: Sequence[bytes]) -> CommandSpec | None:
        """Returns the command or subcommand that a request names, or None if it is unknown."""
        entry = self._table.find(argv)
        return entry.spec if entry is not None else None

    def lookup_propagated(self, argv: Sequence[bytes]) -> CommandSpec | None:
        """Like lookup(), for a command of the replication stream or the AOF."""
        entry = self._table.find_propagated(argv)
        return entry.spec if entry is not None else None

    @property
    def command_table(self) -> CommandTable:
        """The node's commands, for callers that look up many."""
        return self._table

    def specs(self) -> dict[bytes, CommandSpec]:
        """Returns every command's CommandSpec (arity, flags and key positions), by its name after
        `rename-command`.
        """
        return self._table.specs

    def run_due_work(self) -> None:
        self._cron.run_due_work()

    def end_wait(self, waiter: Waiter) -> None:
        """Unblocks a client that waits for something other than a key, as in WAIT. Its reply is the current
        result of `waiter.timeout_reply()`.
        """
        self._unblocker.end(waiter, waiter.timeout_reply())

    # Slot migration

    def observe_writes(self, observer: WriteObserver | None) -> None:
        """Passes the propagated writes of each request to `observer`, before the request's reply is sent.
        None stops that.
        """
        self._propagation.observer = observer
        self._server.exports_slots = observer is not None

    def slot_of(self, argv: list[bytes]) -> int:
        """Returns a propagated command's slot, SEVERAL_SLOTS, or NO_KEYS if it has none or is invalid."""
        entry = self._table.find_propagated(argv)
        return entry.slot(argv) if entry is not None and entry.can_run(len(argv)) else NO_KEYS

    # Writes that do not come from clients

    def propagate(self, database: int, argv: list[bytes]) -> None:
        """Sends a write command that the node generated itself, not on a client's request, to the replicas
        and the AOF. During a request, it goes out with that request's writes.
        """
        self._propagation.add(database, argv)
        if not self._propagation.depth:
            self._propagation.flush(together=False)

    def has_queued_writes(self) -> bool:
        """Returns whether the running request has made writes that it has yet to propagate."""
        return bool(self._propagation.pending)

    def apply(self, argv: list[bytes], encoded: bytes = b"") -> None:
        """Applies a command from the primary's stream, without checks or a reply.

        The write is appended to our AOF here, as the bytes `encoded` if those are given. Our own replicas
        have got the primary's bytes already.
        """
        self._applier.apply(argv)
        self._replication.database = self._applier.database()
        if self._propagation.pending:
            self._propagation.flush_applied(argv, encoded)
        if self._server.waiters.ready:
            self._unblocker.serve_ready()

    @property
    def applied_database(self) -> int:
        """The index of the database selected by the last SELECT in the primary's replication stream."""
        return self._applier.database()

    def restart_stream(self) -> None:
        """Discards any MULTI from the primary whose EXEC has not arrived, and selects database 0. Called
        after a full sync and when replication stops.
        """
        self._applier.restart()

    def replay(self, *commands: list[bytes]) -> None:
        """Applies commands from the AOF, without checks, replies, propagation or statistics."""
        self._replayer.session.context.prefetch_keys(list(commands))
        for argv in commands:
            self._replayer.apply(argv)

    def restart_replay(self) -> None:
        """Prepares for the next AOF file, which starts in database 0 and outside a transaction."""
        self._replayer.restart()

    def _exit_unpropagated(self) -> None:
        """Exits the process because memory ran out while an executed write was being propagated.

        The write is in this node's data, but may be missing from the replication stream and the AOF. Those
        may also end in a MULTI without its EXEC. If the node kept running, it would acknowledge later writes
        on top of that inconsistent state.
        """
        try:
            self._server.host.log("warning", "Out of memory propagating a write. Exiting.")
        finally:
            self._server.host.crash(1)


def _shard_owns(core: Core, slot: int) -> bool:
    """Returns whether this node or its primary owns the slot. Replicas serve shard channels too."""
    owner = core.owners[slot]
    return owner is not None and owner.node_id in (core.me.node_id, core.me.primary_id)
