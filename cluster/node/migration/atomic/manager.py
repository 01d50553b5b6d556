"""Starts, tracks and cancels a node's atomic slot migrations.

The data path is in exporting.py and importing.py. The cluster core takes over when the target has all data,
and reports the outcome.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import suppress
from functools import partial

from starling.cluster.core.admin_commands import CommandRefused
from starling.cluster.core.core import Core
from starling.cluster.core.data.migration_records import UNDECIDED, Phase
from starling.cluster.core.migration.atomic.admission import check_home_slot
from starling.cluster.core.peers import Peer
from starling.cluster.engine.engine import Engine
from starling.cluster.engine.write_acks import WriteAcks
from starling.cluster.node.clients.connections import ClientConnection
from starling.cluster.node.clients.registry import Clients
from starling.cluster.node.migration.atomic import handshake
from starling.cluster.node.migration.atomic.admission import check_writable
from starling.cluster.node.migration.atomic.bandwidth import Bandwidth
from starling.cluster.node.migration.atomic.exporting import ExportJob
from starling.cluster.node.migration.atomic.importing import ImportJob
from starling.cluster.node.migration.atomic.job import CANCELED, TRANSIENT, Job, JobContext
from starling.cluster.node.migration.atomic.records import MigrationRecords
from starling.cluster.node.migration.atomic.trimming import Trimmer
from starling.cluster.node.migration.atomic.visibility import Visibility
from starling.cluster.node.migration.atomic.write_router import WriteRouter
from starling.cluster.node.migration.keys.late_asking import LateAsking
from starling.cluster.node.migration.saving import ImportSaver
from starling.cluster.node.persistence.parts import Persistence
from starling.cluster.node.runtime.background import Background
from starling.cluster.node.runtime.hooks import RequestHooks
from starling.cluster.node.runtime.log import Log
from starling.cluster.node.world import World
from starling.cluster.server.migration.tasks import MigrationTask, TaskState
from starling.cluster.server.server import Server
from starling.cluster.session.session import Kind, Session
from starling.cluster.spec.errors import SYNTAX
from starling.protocol.resp.types import NO_REPLY, OK, ErrorReply, Reply
from starling.protocol.slot_records import DatabaseKey

UNVERIFIED_JOBS_MAX = 256
"""The most handshakes that requests from outside may have started, each of which opens a connection."""
OVERDUE_NODE_TIMEOUTS = 2
"""Requests wait for a hand-over for this many node timeouts, which is enough for a failover."""
_UNKNOWN = "ERR Unknown slot migration"


class Migrations:
    """Implements the Migrator interface of server/migration/tasks.py."""

    def __init__(
        self,
        world: World,
        log: Log,
        server: Server,
        core: Core,
        engine: Engine,
        write_acks: WriteAcks,
        clients: Clients,
        persistence: Persistence,
        background: Background,
        hooks: RequestHooks,
    ) -> None:
        self._world = world
        self._log = log
        self._server = server
        self._core = core
        self._engine = engine
        self._clients = clients
        self._data_set = persistence.data_set
        self._rdb = persistence.rdb
        self._aof = persistence.aof
        self._hooks = hooks
        self._context = JobContext(world, server, core, engine, hooks, self)
        self._records = MigrationRecords(world, server, core, write_acks, self._aof.sync_soon)
        self.saver = ImportSaver(world, server, core, engine, persistence)
        self._late_asking = LateAsking(world, server, core, engine, self._ask_source)
        self._bandwidth = Bandwidth(self._max_bandwidth, world.now_ms)
        self._visibility = Visibility(server, core)
        self._trimmer = Trimmer(world, server, core, background)
        self._router = WriteRouter(server, engine)
        self._jobs: dict[str, Job] = {}
        self._tasks: dict[str, MigrationTask] = {}
        """The migrations that clients see, oldest first."""
        self._undecided_since_ms: dict[str, int] = {}
        self._ended_bytes = {True: 0, False: 0}
        """The bytes that the ended exports (True) and imports (False) have transferred."""
        server.slot_state.on_migrations_changed = self._visibility.update
        server.slot_state.on_loaded = partial(self._abort_all, "The data was replaced")

    # The interface for commands

    def check(self, slots: int, source_id: str, target_id: str) -> None:
        if any(task.is_running and task.slots & slots for task in self._tasks.values()):
            raise CommandRefused("ERR Some of the slots are already being migrated")
        check_home_slot(self._core.management, self._core.slot_map, slots)
        try:
            self._core.queries.check_migration(slots, source_id, target_id)
        except CommandRefused as refusal:
            if not str(refusal).startswith(TRANSIENT):
                raise

    def start_export(self, slots: int, target_id: str, max_bandwidth: int = 0) -> MigrationTask:
        self.check(slots, self._core.me.node_id, target_id)
        task = self._new_task(self._new_id(), slots, target_id, is_export=True)
        task.max_bandwidth = max_bandwidth
        return self._add(ExportJob(self._context, task, self._rdb, self._bandwidth)).task

    def start_import(self, slots: int, source_id: str, max_bandwidth: int = 0) -> MigrationTask:
        self.check(slots, source_id, self._core.me.node_id)
        task = self._new_task(self._new_id(), slots, source_id, is_export=False)
        task.max_bandwidth = max_bandwidth
        return self._add(self._new_import(task, is_verified=True)).task

    def save_imports(self) -> int:
        return self.saver.request()

    def has_saved(self, save_id: int) -> bool:
        return self.saver.is_saved(save_id)

    def is_redirected(self, session: Session, keys: list[DatabaseKey]) -> bool | None:
        return self._late_asking.is_redirected(session, keys)

    def _ask_source(
        self, source: Peer, keys: list[DatabaseKey], done: Callable[[str], None]
    ) -> Callable[[], None]:
        request = handshake.missing_request(self._core.me.node_id, keys)
        return handshake.PeerConnection(self._world, self._server, source, request, done).close

    def cancel(self, migration_id: str) -> bool:
        job = self._jobs.get(migration_id)
        return job is not None and job.abort(CANCELED)

    def tasks(self) -> list[MigrationTask]:
        return list(reversed((self._tasks | self._inherited_tasks()).values()))

    def _inherited_tasks(self) -> dict[str, MigrationTask]:
        """Describes the hand-overs that this primary continues after a restart or failover. They have no job,
        and a tool that missed them could remove a node or assign a slot that they still need.
        """
        tasks = {}
        for key, record in self._core.slot_map.own_migrations.items():
            if record.phase in UNDECIDED and key not in self._jobs:
                task = self._new_task(key, record.slots, record.peer_id, is_export=record.is_export)
                task.state = TaskState.COMMITTED if record.is_export else TaskState.HANDOFF
                task.created_ms = -1
                tasks[key] = task
        return tasks

    @property
    def is_migrating(self) -> bool:
        """Whether a migration that began in this process is running."""
        return bool(self._jobs) and any(job.is_verified for job in self._jobs.values())

    def imports_since(self, since_ms: int) -> Iterator[MigrationTask]:
        """Yields the imports that are running or have completed since then, newest first."""
        for task in reversed(self._tasks.values()):
            if not task.is_export and not task.error and (task.is_running or task.entered_ms >= since_ms):
                yield task

    @property
    def is_hand_over_overdue(self) -> bool:
        now_ms = self._world.now_ms()
        waited_ms = now_ms - min(self._undecided_since_ms.values(), default=now_ms)
        return waited_ms > OVERDUE_NODE_TIMEOUTS * self._server.options.cluster_node_timeout

    def _max_bandwidth(self) -> int:
        return self._server.options.cluster_slot_migration_max_bandwidth

    def _new_id(self) -> str:
        return self._world.secret(20).hex()

    def _new_task(self, migration_id: str, slots: int, peer_id: str, *, is_export: bool) -> MigrationTask:
        my_id = self._core.me.node_id
        source_id, target_id = (my_id, peer_id) if is_export else (peer_id, my_id)
        return MigrationTask(migration_id, slots, source_id, target_id, is_export, self._world.unix_ms())

    def _new_import(self, task: MigrationTask, *, is_verified: bool) -> ImportJob:
        return ImportJob(self._context, task, self._aof, self._records, self.saver, is_verified=is_verified)

    def _add(self, job: Job) -> Job:
        self._jobs[job.task.id] = job
        if job.is_verified:
            self._tasks[job.task.id] = job.task
        job.wake()
        return job

    # The beginning and the end of a migration

    def job_started(self, job: Job) -> None:
        job.is_verified = True
        self._tasks[job.task.id] = job.task
        self._router.add(job)
        if job.task.is_export:
            self._server.maintenance.export_started(job.task.id, job.task.slots)

    def job_ended(self, job: Job) -> None:
        task = job.task
        del self._jobs[task.id]
        self._router.remove(job)
        if job.is_verified:
            self._tasks[task.id] = task
        self._ended_bytes[task.is_export] += task.sent_bytes
        if task.started_ms >= 0 and task.is_export:
            self._server.maintenance.export_ended(task.id)
        elif task.started_ms < 0 and job.is_verified:
            self._log("warning", f"Slot migration {task.id} did not start: {task.error}")
        self._forget_old_tasks()

    def _forget_old_tasks(self) -> None:
        options = self._server.options
        kept = max(
            options.cluster_slot_migration_max_archived_tasks, options.cluster_slot_migration_log_max_len
        )
        ended = [task.id for task in self._tasks.values() if not task.is_running]
        for migration_id in ended[: max(len(ended) - kept, 0)]:
            del self._tasks[migration_id]

    # Requests from the other primary

    def handle(self, session: Session, argv: list[bytes]) -> Reply:
        """Executes `REPLCONF slot-migration ...`, which handshake.py describes."""
        if session.kind is Kind.REPLICA and argv[2] == handshake.UNSAVED:
            with suppress(ValueError):
                self.saver.replica_reported(session.id, handshake.parse_count(argv[3]))
                self.replication_advanced()
            return NO_REPLY
        connection = self._clients.of(session)
        if (
            not isinstance(connection, ClientConnection)
            or session.kind not in (Kind.NORMAL, Kind.MIGRATION)
            or self._engine.is_nested()
        ):
            return ErrorReply(b"ERR REPLCONF slot-migration is not allowed in this context")
        try:
            if argv[2] in (handshake.MISSING, handshake.MISSING_IN) and len(argv) > 4:
                keys = handshake.parse_missing(argv[2], argv[4:])
                return self._late_asking.answer(session, handshake.parse_id(argv[3]), keys)
            return self._dispatch(connection, argv[2], handshake.parse_id(argv[3]), argv[4:])
        except ValueError:
            return ErrorReply(SYNTAX.encode())
        except CommandRefused as refusal:
            if not str(refusal).startswith(TRANSIENT):
                self._log("notice", f"Refused slot migration {argv[3].decode()}: {refusal}")
            return ErrorReply(str(refusal).encode())

    def _dispatch(
        self, connection: ClientConnection, name: bytes, migration_id: str, args: list[bytes]
    ) -> Reply:
        job = self._jobs.get(migration_id)
        export = job if isinstance(job, ExportJob) else None
        match name, args:
            case handshake.REQUEST, [target_id, slots, max_bandwidth]:
                self._check_unverified(migration_id)
                task = self._parse_task(migration_id, slots, target_id, is_export=True)
                task.max_bandwidth = handshake.parse_count(max_bandwidth)
                self.check(task.slots, task.source_id, task.target_id)
                self._add(ExportJob(self._context, task, self._rdb, self._bandwidth, connection))
            case handshake.OFFER, [source_id, slots, token, is_requested]:
                task = self._parse_task(migration_id, slots, source_id, is_export=False)
                importer = self._import_for(task, is_requested=is_requested != b"0")
                importer.offered(handshake.parse_id(token).encode(), connection)
            case handshake.PULL, [token, has_limit]:
                if export is None or not export.accepts(token):
                    raise CommandRefused(self._why_unknown(migration_id))
                export.pull(connection, has_memory_limit=has_limit != b"0")
                return OK
            case handshake.ACK, [applied, replicated, *flags]:
                # A late ack gets no error, which the target would take for a frame.
                if export is not None and export.connection is connection:
                    counts = handshake.parse_count(applied), handshake.parse_count(replicated)
                    if flags[-2:-1] == [handshake.BUFFER]:
                        export.target_buffer_bytes = handshake.parse_count(flags[-1])
                    export.acked(*counts, is_saving=handshake.SAVING in flags)
            case handshake.ABORT, [reason]:
                if export is not None and export.connection is connection:
                    export.abort(handshake.parse_reason(reason) or "The target gave up")
            case _:
                raise ValueError("unknown request")
        return NO_REPLY

    def _parse_task(
        self, migration_id: str, slots: bytes, peer_id: bytes, *, is_export: bool
    ) -> MigrationTask:
        parsed = handshake.parse_slots(slots), handshake.parse_id(peer_id)
        return self._new_task(migration_id, *parsed, is_export=is_export)

    def _check_unverified(self, migration_id: str) -> None:
        if (
            migration_id in self._jobs
            or migration_id in self._tasks
            or migration_id in self._core.slot_map.migrations
        ):
            raise CommandRefused("ERR This slot migration exists already")
        if not self._data_set.is_loaded or self._server.loading:
            raise CommandRefused("LOADING The node is loading its data")
        if sum(not job.is_verified for job in self._jobs.values()) >= UNVERIFIED_JOBS_MAX:
            raise CommandRefused(f"{TRANSIENT}Too many slot migrations are starting")

    def _why_unknown(self, migration_id: str) -> str:
        task = self._tasks.get(migration_id)
        return f"ERR {CANCELED}" if task is not None and task.state is TaskState.CANCELED else _UNKNOWN

    def _import_for(self, offer: MigrationTask, *, is_requested: bool) -> ImportJob:
        """Returns the job that takes an offer: a new one, or the one that has requested the offer."""
        job = self._jobs.get(offer.id)
        if not is_requested:
            self._check_unverified(offer.id)
            job = self._new_import(offer, is_verified=False)
        elif not (
            isinstance(job, ImportJob)
            and job.awaits_offer
            and (job.task.slots, job.task.source_id) == (offer.slots, offer.source_id)
        ):
            raise CommandRefused(self._why_unknown(offer.id))
        self._core.queries.check_migration(offer.slots, offer.source_id, offer.target_id)
        try:
            check_writable(self._server)
        except CommandRefused as refusal:
            if not str(refusal).startswith(TRANSIENT):
                job.is_verified = True  # The refusal is to show in this node's status and log too.
                self._add(job).abort(str(refusal))
            raise
        self._add(job)
        return job

    # Events of the node

    def update(self) -> None:
        """Applies the cluster core's state of the migrations. Called whenever it may have changed."""
        core = self._core
        self._records.update()
        self._visibility.update()
        self._server.slot_state.holds_writes = bool(core.slot_map.undecided_slots)
        now_ms, before = self._world.now_ms(), self._undecided_since_ms
        undecided = [
            each for each in core.slot_map.migrations.values() if each.slots & core.slot_map.undecided_slots
        ]
        self._undecided_since_ms = {
            each.migration_id: before.get(each.migration_id, now_ms) for each in undecided
        }
        for migration in undecided:
            if (task := self._tasks.get(migration.migration_id)) is not None:
                self._follow_phase(task, migration.phase)
        self._trimmer.update()

    def _follow_phase(self, task: MigrationTask, phase: Phase) -> None:
        if phase is Phase.COMMITTED and task.state is TaskState.HANDOFF:
            task.enter(TaskState.COMMITTED, self._world.unix_ms(), self._world.now_ms())
        elif phase is Phase.RELEASED and task.resumed_ms < 0:
            task.resumed_ms = self._world.now_ms()

    def ended(self, migration_id: str, error: str) -> None:
        """Takes the outcome of a migration from the cluster core. `error` is "" if the slots have moved."""
        job = self._jobs.get(migration_id)
        if job is not None:
            job.finish(error)
        if not error:
            self._engine.when_idle(self._engine.executor.unblocker.redirect)

    @property
    def awaits_acks(self) -> bool:
        return bool(self._core.slot_map.migrations or self._jobs) or not self._records.are_reported

    def replication_advanced(self) -> None:
        """Called when replicas have acknowledged more of the stream, and by the cron."""
        if self._core.slot_map.migrations:
            self.update()
        else:
            self._records.update()
        for job in self._jobs.values():
            if isinstance(job, ImportJob):
                job.replication_advanced()

    def aof_synced(self) -> None:
        self.saver.update()
        # The removal of the last record must be durable too, before the source learns of it.
        if self._core.slot_map.migrations or not self._records.are_reported:
            self.replication_advanced()
            self._hooks.after_requests()

    def tick(self) -> None:
        self._late_asking.tick()
        self.saver.update()
        if self._jobs:
            for job in list(self._jobs.values()):
                job.tick()

    def role_changed(self) -> None:
        if self._core.me.is_replica:
            self._abort_all("The node has become a replica")
        self.update()

    def _abort_all(self, reason: str) -> None:
        """Aborts the migrations that can still be undone, because the data or the role has changed."""
        for job in list(self._jobs.values()):
            job.abort(reason)

    def stop(self) -> None:
        """Kills the snapshot processes and closes the connections, at shutdown."""
        for job in list(self._jobs.values()):
            job.stop("The node is shutting down")

    # INFO

    def reset_statistics(self) -> None:
        self._ended_bytes = {True: 0, False: 0}

    def info_fields(self, section: str) -> dict[str, str | int]:
        """Returns Redis's and Valkey's fields about migrations for an INFO section, or for CLUSTER INFO."""
        # The totals of the running tasks, for imports and then for exports.
        tasks, queued_bytes, sent_bytes = 0, [0, 0], [self._ended_bytes[False], self._ended_bytes[True]]
        is_forked = False
        for job in self._jobs.values():
            is_forked |= isinstance(job, ExportJob) and job.is_forked
            if job.is_verified:
                tasks += 1
                queued_bytes[job.task.is_export] += job.task.queued_bytes
                sent_bytes[job.task.is_export] += job.task.sent_bytes
        if section == "cluster":
            tasks += len(self._inherited_tasks())
            return {"cluster_slot_migration_active_tasks": tasks, **self._trimmer.info_fields()}
        if section == "persistence":
            return {"slot_migration_fork_in_progress": int(is_forked)}
        if section == "stats":
            return {
                "total_net_cluster_slot_import_bytes": sent_bytes[0],
                "total_net_cluster_slot_export_bytes": sent_bytes[1],
            }
        if section != "memory":
            return {}
        peak_bytes = 0
        for task in self._tasks.values():
            peak_bytes = max(peak_bytes, task.queued_peak_bytes)
        return {
            "mem_cluster_slot_import": queued_bytes[0],
            "mem_cluster_slot_migration_input_buffer": queued_bytes[0],
            "mem_cluster_slot_export": queued_bytes[1],
            "mem_cluster_slot_migration_output_buffer": queued_bytes[1],
            "mem_cluster_slot_migration_input_buffer_peak": peak_bytes,
        }
