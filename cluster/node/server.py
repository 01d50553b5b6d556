"""Builds a node from its components, and starts and stops it.

The same class runs in the real process (process.py) and in the simulator (tools/sim). Command handlers call
into the node through engine_host.py, and the gossip and failover state machine does so through core/host.py.

ServerNode builds its parts in order, and passes each its collaborators in the constructor. Two groups build
their own: Persistence, and in cluster mode ClusterParts. Other packages change these parts only through their
methods.

A part calls one that is built later through the object that owns both, and never from its constructor. The
World and the layers below cluster/node cannot know the parts, so they have hooks, such as `World.on_error`.
tests/cluster/node/test_ownership.py lists the permitted calls of both kinds.
"""

from __future__ import annotations

__lazy_modules__ = ["starling.cluster.node.cluster_parts", "starling.cluster.node.monitoring.http"]

from collections.abc import Callable, Iterator
from functools import cached_property, partial

from starling.cluster.core.data.saved_data import DAMAGED_FILES
from starling.cluster.engine.engine import Engine
from starling.cluster.engine.reply_rules import ReplyRules
from starling.cluster.engine.write_acks import WriteAcks
from starling.cluster.node.access.saving import ConfigSaver
from starling.cluster.node.access.stored_changes import StoredChanges
from starling.cluster.node.clients.connections import ClientConnection
from starling.cluster.node.clients.ports import ClientPorts, PortService, StartError
from starling.cluster.node.clients.registry import Clients
from starling.cluster.node.cluster_parts import ClusterParts, StoredCluster, load_cluster
from starling.cluster.node.config.acl_file import load_users
from starling.cluster.node.config.aof_default import keep_existing_aof
from starling.cluster.node.config.changes import ConfigChanges
from starling.cluster.node.config.file_check import FileCheck
from starling.cluster.node.config.sources import Configuration
from starling.cluster.node.engine_host import NodeEngineHost, ProcessInfo
from starling.cluster.node.idleness import IDLE_TICKS, Idleness
from starling.cluster.node.lifecycle import last_replies
from starling.cluster.node.lifecycle.health import HealthCheck
from starling.cluster.node.lifecycle.shutdown import Shutdown
from starling.cluster.node.lifecycle.stuck_scripts import StuckScripts
from starling.cluster.node.migration.keys.migrate import Transfers
from starling.cluster.node.monitoring.http import MetricsServer
from starling.cluster.node.monitoring.info import NodeInfo
from starling.cluster.node.os.cgroup import fits_cgroup
from starling.cluster.node.os.permission_advice import with_permission_advice
from starling.cluster.node.persistence.directory.aof_folder import AofFolder
from starling.cluster.node.persistence.directory.claims import FileClaims
from starling.cluster.node.persistence.loading import LoadError
from starling.cluster.node.persistence.parts import Persistence
from starling.cluster.node.replication.archive_expectation import ClusterExpectation, ServerExpectation
from starling.cluster.node.replication.failover import CoordinatedFailover
from starling.cluster.node.replication.replicas import ReplicaLinks
from starling.cluster.node.request_hooks import NodeRequestHooks
from starling.cluster.node.runtime.background import Background
from starling.cluster.node.runtime.cron import TICKS_PER_SECOND, Cron, Steps
from starling.cluster.node.runtime.defrag import ActiveDefrag
from starling.cluster.node.runtime.errors import ErrorLog, error_text
from starling.cluster.node.runtime.log import Log
from starling.cluster.node.runtime.service import Service
from starling.cluster.node.world import Endpoint, World
from starling.cluster.replication.replication import Replication
from starling.cluster.server.server import Server
from starling.cluster.spec.client_origin import ClientOrigin
from starling.cluster.spec.options import ServerOptions
from starling.cluster.store.clock import Clock
from starling.cluster.store.keyspace import Keyspace
from starling.protocol.data_state import DataEvent


class ServerNode:
    """One running server. It builds its parts in order, and gives each the earlier ones that it uses. A part
    that must also call a later one does so through this object, and never from its constructor.
    """

    after_requests: Callable[[], None]
    is_layout_saved: Callable[[], bool]
    disk_advanced: Callable[[int, int], None]
    flush_stream_soon: Callable[[], None]
    acknowledge_stream: Callable[[], None]
    health: HealthCheck
    _loaded_changes = (0, 0)
    _cron_ticks = _errors_seen = 0
    _is_starting = is_stopped = False

    def __init__(
        self,
        world: World,
        options: ServerOptions,
        *,
        log: Log | None = None,
        service: Service | None = None,
        process: ProcessInfo | None = None,
    ) -> None:
        """Creates the components and loads any nodes.conf, but opens no port yet. Raises StartError."""
        self.world, self.options = world, options
        process, self.service = process or ProcessInfo(), service or Service()
        self.log = log or Log(world.log, world.unix_ms, world.pid)
        self.log.configure(options)
        self.log.role = "M"
        self.errors = ErrorLog(self.log, world.now_ms)
        world.on_error = self.errors.report
        self.clock = Clock(world.unix_ms(), world.stopwatch_ns, world.unix_ms, world.now_ms)
        self.background = Background(world, self.clock, lambda: self.after_requests())
        self.engine_host = NodeEngineHost(world, self.log, options, self.background, process, self)
        self.replication = Replication(options, world.random, self)
        own_options = options.snapshot()
        claims, stored = self._open_folder(process)
        self.core = stored.core if stored else None
        self.server = server = self._build_server()
        world.report_timings(server.statistics.loop, server.record_latency)
        acl_text = load_users(server.users, world.files, options)
        self.engine = Engine(server)
        own = Configuration(own_options, acl_text)
        self.file_check = FileCheck(world, server, own, process.sources, self.engine.when_idle)
        self.stored_changes = StoredChanges(
            world, self.log, server, own, process.sources, claims.may_write_snapshot
        )
        self.config_saver = ConfigSaver(world.files, server, self.stored_changes, process.sources, acl_text)
        self.write_acks = WriteAcks(server, self.engine.executor.unsafe, world.now_ms)
        self.reply_rules = rules = ReplyRules(server, self.engine.executor, self.write_acks)
        self.persistence = Persistence(world, self.log, server, self.engine, claims, self)
        self.transfers = Transfers(self)
        hooks = NodeRequestHooks(
            world, server, self.engine, rules, self.write_acks, self.persistence, self.transfers, self
        )
        # The methods are bound directly, because an interpreted wrapper would cost more than they do.
        self.before_requests, self.after_requests = hooks.before_requests, hooks.after_requests
        self.before_reply = hooks.before_reply
        self.disk_advanced, self.is_layout_saved = hooks.disk_advanced, hooks.is_layout_saved
        self.replica_acked, self.replication_advanced = hooks.replica_acked, hooks.replication_advanced
        self.clients = Clients(self)
        self.failover = CoordinatedFailover(self)
        self.replicas = ReplicaLinks(self)
        self.flush_stream_soon, self.acknowledge_stream = self.replicas.flush_soon, self.replicas.acknowledge
        self.ports = ClientPorts(world, options, self.log, self._acceptor)
        self.config_changes = ConfigChanges(self, lambda: self.health.option_changed())
        self.shutdown_manager = Shutdown(self)
        self.cron = Cron(world, server, self._cron_steps)
        self.defrag = ActiveDefrag(world, self.log, server, self.engine.when_idle)
        self.stuck_scripts = StuckScripts(self.log, server, self.engine)
        self.cluster = ClusterParts(self, stored, hooks.settled_inputs) if stored else None
        self.health = self._build_health_check()
        self.info = self._build_info(process)
        self._apply_stored_state(acl_text)

    def _apply_stored_state(self, acl_text: str) -> None:
        if self.cluster is not None:
            self.cluster.shared.start(acl_text)
        self.stored_changes.start()
        self.server.primary_side.archive.keep_in(
            ServerExpectation(self.world, self.log, self.options, self.stored_changes.paths_with)
            if self.core is None
            else ClusterExpectation(self.core)
        )
        self._offset_clock()

    def _open_folder(self, process: ProcessInfo) -> tuple[FileClaims, StoredCluster | None]:
        """Finds and reserves the data files. In between, nodes.conf may decide which of them are needed."""
        world, options = self.world, self.options
        folder = AofFolder(world.files, self.log, options)
        claims = FileClaims(world, self.log, options, folder)
        try:
            claims.find_aof()
            stored = None
            if options.cluster_enabled:
                stored = load_cluster(world, self.log, options, self.replication, folder, process.sources)
            else:
                keep_existing_aof(options, folder, self.log)
            claims.update()
        except OSError as error:
            raise StartError(f"Can't use the data files: {error_text(error)}") from error
        return claims, stored

    def _offset_clock(self) -> None:
        if self.options.debug_clock_offset_ms:
            if self.options.enable_debug_command == "no":
                raise StartError("debug-clock-offset-ms needs enable-debug-command")
            self.engine_host.set_clock_offset(self.options.debug_clock_offset_ms)
        self.server.active_expiry = not self.options.archive_replay

    def _build_server(self) -> Server:
        return Server(
            options=self.options,
            clock=self.clock,
            random=self.world.random,
            databases=[Keyspace(self.clock, index) for index in range(self.options.database_count())],
            replication=self.replication,
            core=self.core,
            host=self.engine_host,
            started_ms=self.clock.now_ms,
        )

    def _build_health_check(self) -> HealthCheck:
        driver, copies = self.cluster.driver if self.cluster else None, self.write_acks.copies
        return HealthCheck(
            self.world, self.log, self.server, self.persistence, self.stuck_scripts, driver, copies
        )

    def _build_info(self, process: ProcessInfo) -> NodeInfo:
        return NodeInfo(
            world=self.world,
            multiplexing_api=process.multiplexing_api,
            service=self.service,
            errors=self.errors,
            cron=self.cron,
            defrag=self.defrag,
            clients=self.clients,
            replicas=self.replicas,
            transfers=self.transfers,
            persistence=self.persistence,
            shutdown=self.shutdown_manager,
            cluster=self.cluster,
        )

    # Startup

    @property
    def is_loaded(self) -> bool:
        return self.persistence.data_set.is_loaded

    def _acceptor(self, kind: PortService) -> Callable[[], Endpoint]:
        if kind.protocol == "HTTP":
            return self._metrics_server.accept
        if kind.is_standalone and self.cluster is not None:
            return partial(self.cluster.standalone.accept, by_tls=kind.protocol == "TLS")
        origin = ClientOrigin(
            by_tls=kind.protocol == "TLS",
            by_external_port=kind.is_external,
            is_standalone=kind.is_replica_port,
            by_replica_port=kind.is_replica_port,
            is_sentinel=kind.is_sentinel,
        )
        if kind.is_replica_port and self.cluster is not None:
            return partial(self.cluster.standalone.accept_reader, origin)
        return partial(ClientConnection, self.clients, origin)

    @cached_property
    def _metrics_server(self) -> MetricsServer:
        return MetricsServer(self)

    def start(
        self, on_listening: Callable[[], None] = lambda: None, on_loaded: Callable[[], None] = lambda: None
    ) -> None:
        """Opens the ports, loads the data and starts the cron. `on_listening` is called when all ports are
        open, and `on_loaded` when the data is loaded.

        Raises StartError after closing all ports. A large dataset keeps loading after this method returns; if
        loading fails then, the node stops with exit code 1.
        """
        self._is_starting = True
        self.service.loading()
        try:
            self.config_changes.begin_tls()
            self.ports.open()
            if self.cluster is not None:
                self.cluster.open_bus()
            on_listening()
            self.log("warning", "Server initialized")
            self.config_changes.adjust_oom_score()
            self.persistence.data_set.load(partial(self._started, on_loaded))
        except StartError:
            self.is_stopped = True  # A pending SIGTERM must not save over a file that failed to load.
            self._close_ports()
            raise
        self._is_starting = False
        if not self.is_stopped:
            self.cron.schedule()

    def _started(self, on_loaded: Callable[[], None], error: LoadError | None) -> None:
        """Completes startup after the data has been loaded, or has failed to load."""
        if error is not None and self._is_starting:
            raise StartError(str(error)) from error
        if error is not None:
            self.fatal(with_permission_advice(str(error), error))
            return
        self.persistence.data_set.resume_history()
        if (cluster := self.cluster) is not None:
            cluster.report_loaded_data()
            is_alone = cluster.core.local_copy.acts_as_primary
            if is_alone and (refusal := self.persistence.data_set.refusal_to_serve(is_forced=False)):
                self._started(on_loaded, LoadError(refusal))
                return
            self._loaded_changes = self.server.dirty, self.persistence.rdb.last_save_ms
            cluster.driver.data_loaded()
            cluster.core_host.serving_changed()
            try:
                cluster.data_proof.start()
            except OSError as failure:
                self.fatal(f"Fatal: {failure}")
                return
            self.write_acks.tick(self.world.now_ms())
            cluster.shared.data_loaded()
        elif self.options.replicaof is not None:
            self.replication.data.loaded(self.persistence.data_set.file_state)
            self.replicate_from(self.options.replicaof)
        self.replicas.kept_data.data_loaded()
        self.log("notice", "Ready to accept connections")
        if self.options.unixsocket:
            self.log("notice", f"The server is now ready to accept connections at {self.options.unixsocket}")
        on_loaded()
        self.service.ready(self.options)

    def _close_ports(self) -> None:
        self.ports.close()
        if self.cluster is not None:
            self.cluster.bus.close()

    # Hooks for persistence

    def has_free_memory(self, size_bytes: int) -> bool:
        return fits_cgroup(self.world.files, size_bytes)

    def save_failed(self) -> None:
        """Until the next cron, a node that has failed to save a file would still accept a hand-over."""
        if self.cluster is not None:
            self.health.update()

    def bgsave_ended(self) -> None:
        self.stored_changes.snapshot_written()
        if self.cluster is not None:
            self.cluster.migrations.saver.wake()

    def aof_synced(self) -> None:
        if self.cluster is not None:
            self.cluster.migrations.aof_synced()

    def update_data_proof(self) -> None:
        if self.cluster is not None:
            self.cluster.data_proof.update()

    # Hooks for client and replication connections

    def when_config_saved(self, action: Callable[[], None]) -> None:
        if self.cluster is None:
            action()
        else:
            self.cluster.driver.when_saved(action)

    def primary_link_changed(self) -> None:
        """Notifies the failover logic that this replica has got in or out of sync with its primary.

        A replica may be promoted only if it is known to have been in sync. The notification cannot wait for a
        timer, because the primary may die right after the first full sync.
        """
        self.service.primary_link_changed(is_up=self.server.replica_side.has_reached_primary)
        if self.cluster is not None:
            self.cluster.driver.tick()
            if self.server.replica_side.link_up and self.options.acks_need_disk():
                self.cluster.data_proof.primary_reached()

    def data_replaced(self) -> None:
        """Restarts the AOF after a full sync has replaced the dataset."""
        annotations = self.persistence.aof.annotations
        was_damaged = self.core is not None and self.core.local_copy.saved_data == DAMAGED_FILES
        if annotations.is_frozen or was_damaged:
            annotations.is_frozen = False
            # The files may have been edited on purpose, or have later writes than any other copy.
            folder = self.persistence.aof.folder
            folder.must_keep = bool(folder.manifest.files)
        self.persistence.aof_rewriter.restart_after_sync()
        self.stored_changes.snapshot_written()
        self.update_data_proof()
        self.service.data_replaced()

    def is_unchanged_since_start(self) -> bool:
        """Whether the data is still what was loaded from disk. A save resets the `dirty` counter, so the time
        of the last save is compared too.
        """
        return self._loaded_changes == (self.server.dirty, self.persistence.rdb.last_save_ms)

    # Periodic work

    def _cron_steps(self) -> Iterator[Steps]:
        """Yields the periodic tasks that are due now. It is a generator, so whether a task is due is decided
        only after the earlier ones have run.
        """
        server, cluster = self.server, self.cluster
        always, data, events, forks, checks, last = self._usual_steps
        self.clock.refresh()
        yield always
        if server.faults.pauses_cron:
            return
        self._cron_ticks += 1
        if self.options.watchdog_period:
            yield {"watchdog": partial(self.world.arm_watchdog, self.options.watchdog_period)}
        if self._idleness.tick() and self._cron_ticks % IDLE_TICKS:
            # The next write's wait is dated by the last tick, and INFO's rates cover a number of ticks.
            yield {"write acks": self._tick_write_acks, "rates": self._sample_rates}
            return
        if self.is_loaded:
            yield data
            if self.transfers.running:
                yield {"key transfers": self.transfers.tick}
            if cluster is not None and (cluster.open_slots.needs_check or cluster.migrations.awaits_acks):
                yield {"open slots": self.replication_advanced}
            yield events
            if not server.loading and not server.scripting.is_suspended:
                yield forks
            yield checks
            if self.errors.count != self._errors_seen:
                # A flush of the replication stream is scheduled only when its buffer was empty. If that flush
                # raised an exception, no other would follow, so flush here after any error.
                self._errors_seen = self.errors.count
                yield {"replication stream": self.replicas.flush}
        if self._cron_ticks % TICKS_PER_SECOND == 0:
            yield {"clients": self.clients.tick, "TLS reload": self.config_changes.reload_tls}
            if cluster is not None:
                yield {"cluster bus": cluster.bus.tick, "standalone port": cluster.standalone.tick}
        yield last

    @cached_property
    def _idleness(self) -> Idleness:
        return Idleness(self.server, self.persistence.rdb, self.write_acks)

    @cached_property
    def _usual_steps(self) -> tuple[Steps, ...]:
        """The methods are bound once, because the lookups would be much of an idle node's work."""
        files = self.persistence
        events: Steps = {
            "failover": self.failover.tick,
            "maintenance notifications": self.server.maintenance.flush,
            "Sentinel events": self.server.sentinel.flush,
        }
        checks: Steps = {
            "active defrag": self.defrag.tick,
            "AOF fsync": files.aof.tick,
            "AOF files": files.aof_watch.tick,
            "stuck scripts": self.stuck_scripts.tick,
            "health": self.health.tick,
        }
        if (cluster := self.cluster) is not None:
            events = {
                "slot migrations": cluster.migrations.tick,
                "autopilot": cluster.autopilot.tick,
                "shared state": cluster.shared.tick,
                "join passwords": cluster.join_passwords.tick,
                "bus admission": cluster.bus_admission.tick,
                **events,
            }
            checks["data proof"] = cluster.data_proof.tick
        else:
            checks["AOF end"] = files.synced_end.tick
        return (
            {
                "stalls": self.clients.stalls.tick,
                "descriptors and memory": self.world.maintain,
                "stored changes": self.stored_changes.tick,
            },
            {
                "keyspace": self.engine.tick,
                "replication": self.replicas.tick,
                "write acks": self._tick_write_acks,
            },
            events,
            # If both are scheduled, the AOF rewrite goes first, as in Redis.
            {"AOF rewrite": files.aof_rewriter.tick, "RDB save": files.rdb.tick},
            checks,
            {"pending writes": self.after_requests},
        )

    def _tick_write_acks(self) -> None:
        self.write_acks.tick(self.world.now_ms())

    def _sample_rates(self) -> None:
        self.server.statistics.sample(self.clock.monotonic_ms())

    # Role changes

    def pause_writes(self, until_ms: int) -> None:
        """Pauses writes for a failover until the monotonic time `until_ms`. 0 resumes them."""
        if until_ms:
            # With cluster-write-acks, the read lease prevents stale reads. Pausing them only spares clients
            # an error at the demotion, which is not worth an election that may hang on a sick node's peers.
            everything = self.write_acks.is_on and not self.server.health.is_sick
            self.server.pause("failover", until_ms, everything=everything)
        else:
            self.server.unpause("failover")
            if self.core is not None and self.core.me.is_replica:
                # The demotion follows. Before it, paused requests without keys would run as on a primary.
                self.engine.retry_soon()
            else:
                self.engine.retry_postponed()

    def replicate_from(self, primary: tuple[str, int] | None) -> None:
        """Makes this node a replica of `primary`, or a primary if that is None."""
        self.log.role = "M" if primary is None else "S"
        self.service.primary_link_changed(is_up=False)
        # Keep `replicaof` current for CONFIG GET and CONFIG REWRITE, so that the role can survive a restart.
        self.options.replicaof = primary
        if primary is None:
            self.replicas.stop()
            # Outside cluster mode, Sentinel promotes replicas without an operator.
            if refusal := self.persistence.data_set.refusal_to_serve(is_forced=self.core is not None):
                self.fatal(refusal)
                return
        else:
            if self.core is not None:
                self.server.replica_side.node_id = self.core.me.node_id
                self.server.replica_side.primary_id = self.core.me.primary_id or ""
            elif not self.server.stored_count():
                self.replication.data.apply(DataEvent.CHANGE_SHARD)
            self.replicas.replicate_from(*primary)
            self.transfers.demotions += 1
        self.config_changes.adjust_oom_score()
        self.engine.role_changed()
        self.update_data_proof()
        self.server.slot_state.write_offset = 0
        self.write_acks.role_changed(self.world.now_ms())
        if self.cluster is not None:
            self.cluster.open_slots.role_changed()
            self.cluster.migrations.role_changed()
            self.cluster.shared.role_changed()

    # Shutdown

    def shutdown(self, *, save: bool | None, now: bool, force: bool, failover: bool = False) -> str | None:
        return self.shutdown_manager.begin(save=save, now=now, force=force, failover=failover)

    def close_data_files(self, *, has_snapshot: bool) -> None:
        """Records for the next start whether the files have all data, and closes the AOF."""
        self.persistence.aof.report()  # Closing it forgets an error that some replies await.
        if self.cluster is not None:
            self.cluster.data_proof.stop(has_snapshot=has_snapshot)
        else:
            self.persistence.synced_end.close()
        self.stored_changes.flush()
        self.persistence.aof.stop()
        self.persistence.aof.report()
        self.persistence.claims.close(has_snapshot=has_snapshot)

    def fatal(self, text: str) -> None:
        """Logs the message and stops with exit code 1, because the node cannot continue safely."""
        self.log("warning", text)
        self.stop(1)

    def stop(self, exit_code: int, drain_ms: int = 0) -> None:
        """Saves nodes.conf, delivers the last replies for up to `drain_ms`, and stops the process."""
        if self.is_stopped:
            return
        self.is_stopped = True
        self.cron.stop()
        if self.cluster is not None:
            self.cluster.migrations.stop()
        self.replicas.flush()
        if self.cluster is not None:
            self.cluster.stop(saves=exit_code == 0)
        self.persistence.loading.stop()
        self.persistence.set_aside.stop()
        self.background.stop()
        self.defrag.stop()
        self._close_ports()
        self.replicas.close()
        port = self.cluster.standalone if self.cluster is not None else None
        last_replies.deliver(self.clients, port, drain_ms, partial(self._exit, exit_code))

    def _exit(self, exit_code: int) -> None:
        self._remove_files()
        if exit_code == 0:
            self.log("warning", "Redis is now ready to exit, bye bye...")
        self.world.stop(exit_code)

    def _remove_files(self) -> None:
        for name, kind in ((self.options.pidfile, "pid"), (self.options.unixsocket, "unix socket")):
            if name:
                self.log("notice", f"Removing the {kind} file.")
                try:
                    self.world.files.remove(name)
                except OSError as error:
                    self.log("warning", f"Error removing the {kind} file: {error.strerror}")
