"""Builds a node from its components, and starts and stops it.

The same class runs in the real process (process.py) and in the simulator (tools/sim). Command handlers call
into the node through engine_host.py, and the gossip and failover state machine does so through core/host.py.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from functools import cached_property, partial
from typing import TYPE_CHECKING

from starling.cluster.core.admin_commands import SaveConfig
from starling.cluster.core.core import Core
from starling.cluster.core.data.saved_data import DAMAGED_FILES
from starling.cluster.core.server_reports import KeysLoaded, MarksLoaded
from starling.cluster.core.settings import Settings
from starling.cluster.engine.engine import Engine
from starling.cluster.engine.write_acks import WriteAcks
from starling.cluster.node.autopilot.host import AutopilotHost
from starling.cluster.node.bus.bus import Bus
from starling.cluster.node.clients.connections import ClientConnection
from starling.cluster.node.clients.ports import ClientPorts, PortService, StartError
from starling.cluster.node.clients.registry import Clients
from starling.cluster.node.config.acl_file import load_users
from starling.cluster.node.config.changes import ConfigChanges
from starling.cluster.node.config.core_settings import update_settings
from starling.cluster.node.core.driver import CoreDriver
from starling.cluster.node.core.host import NodeCoreHost
from starling.cluster.node.core.nodes_conf import load_core
from starling.cluster.node.engine_host import NodeEngineHost, ProcessInfo
from starling.cluster.node.lifecycle.health import HealthCheck
from starling.cluster.node.lifecycle.shutdown import Shutdown
from starling.cluster.node.lifecycle.stuck_scripts import StuckScripts
from starling.cluster.node.migration.atomic.manager import Migrations
from starling.cluster.node.migration.keys.migrate import Transfers
from starling.cluster.node.migration.keys.setslot_replies import OpenSlots
from starling.cluster.node.monitoring.info import NodeInfo
from starling.cluster.node.os.cgroup import fits_cgroup
from starling.cluster.node.persistence.aof import AofWriter
from starling.cluster.node.persistence.aof_folder import AofFolder
from starling.cluster.node.persistence.aof_rewrite import AofRewriter
from starling.cluster.node.persistence.data_proof import DataProof
from starling.cluster.node.persistence.data_set import DataSet
from starling.cluster.node.persistence.loading import LoadError, Loading
from starling.cluster.node.persistence.rdb import RdbPersistence
from starling.cluster.node.persistence.set_aside import DataArchiver
from starling.cluster.node.replication.admission import describe_data
from starling.cluster.node.replication.failover import CoordinatedFailover
from starling.cluster.node.replication.replicas import ReplicaLinks
from starling.cluster.node.request_hooks import NodeRequestHooks
from starling.cluster.node.runtime.background import Background
from starling.cluster.node.runtime.cron import TICKS_PER_SECOND, Cron, Step
from starling.cluster.node.runtime.defrag import ActiveDefrag
from starling.cluster.node.runtime.errors import ErrorLog
from starling.cluster.node.runtime.log import Log
from starling.cluster.node.runtime.service import Service
from starling.cluster.node.shared.directives import preset_directives
from starling.cluster.node.shared.join_passwords import JoinPasswords, password_hashes
from starling.cluster.node.shared.manager import SharedManager
from starling.cluster.node.shared.precedence import Precedence
from starling.cluster.node.standalone.handshake import KEY_BYTES
from starling.cluster.node.standalone.port import StandalonePort
from starling.cluster.node.standalone.relay import RelayPort
from starling.cluster.node.standalone.routing.port import RoutingPort
from starling.cluster.node.world import Endpoint, World
from starling.cluster.replication.replication import Replication
from starling.cluster.server.server import Server
from starling.cluster.spec.client_origin import ClientOrigin
from starling.cluster.spec.options import ServerOptions
from starling.cluster.store.clock import Clock
from starling.cluster.store.keyspace import Keyspace
from starling.protocol.history import TOKEN_FIELD
from starling.protocol.position import AUX_FIELD

if TYPE_CHECKING:
    from starling.cluster.node.monitoring.http import MetricsServer

FINAL_SAVE_MS = 3000
"""How long a shutdown waits for a save of nodes.conf. A restart finds the rest in `nodes.conf.recent`."""


def _uses_tunnels(options: ServerOptions) -> bool:
    return options.cluster_unsharded or options.has_standalone_port()


class ServerNode:
    """One running server. It creates and owns the databases, client connections, persistence, replication and
    cluster bus, and provides the callbacks through which they call each other.
    """

    _loaded_changes = (0, 0)
    _cron_ticks = _errors_seen = 0
    _is_starting = is_stopped = False
    shared: SharedManager | None = None
    _join_passwords: JoinPasswords | None = None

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
        self._bind_hooks()
        self.background = Background(world, self.clock, self.after_requests)
        self.engine_host = NodeEngineHost(world, self.log, options, self.background, process)
        self.replication = Replication(options, world.random)
        self.settings = Settings(relay_key=world.secret(KEY_BYTES) if _uses_tunnels(options) else b"")
        self.bus_port = options.bus_port()
        """The cluster bus port. It stays the same when CONFIG SET changes the client port."""
        update_settings(self.settings, options, self.bus_port)
        self.core: Core | None = None
        if options.cluster_enabled:
            self.core = load_core(world, self.log, options, self.settings, self.replication.data)
        folder = AofFolder(world.files, self.log, options)
        precedence = self._preset_shared(folder, process)
        self.server = self._build_server()
        world.report_timings(self.server.statistics.loop, self.server.record_latency)
        acl_text = load_users(self.server.users, world.files, options)
        self.engine = Engine(self.server)
        self.write_acks = WriteAcks(self.server)
        self.open_slots = OpenSlots(world, self.server, self.core, self.write_acks) if self.core else None
        self.rdb = RdbPersistence(world, self.log, self.server, self._rdb_aux)
        self.rdb.has_free_memory = lambda size_bytes: fits_cgroup(world.files, size_bytes)
        self.loading = Loading(world, self.log, self.server)
        self.aof = AofWriter(world, self.log, self.server, folder)
        self.aof_rewriter = AofRewriter(world, self.log, self.server, self.aof, self.rdb)
        self.data_set = DataSet(self, folder)
        self.clients = Clients(self)
        self.replicas = ReplicaLinks(self)
        self.failover = CoordinatedFailover(self)
        self.transfers = Transfers(self)
        self.shutdown_manager = Shutdown(self)
        self.ports = ClientPorts(world, options, self.log, self._acceptor)
        self.cron = Cron(world, self.server, self._cron_steps)
        self.defrag = ActiveDefrag(world, self.log, self.server, self.engine.when_idle)
        self.stuck_scripts = StuckScripts(self.log, self.server, self.engine)
        self.health = HealthCheck(self)
        self.config_changes = ConfigChanges(self, self.health.option_changed)
        self._build_cluster_parts()
        self._build_bus()
        self._build_standalone_port()
        self._attach_engine_host(process)
        self._build_shared(precedence, folder, acl_text)

    def _bind_hooks(self) -> None:
        """Binds the methods directly, because an interpreted wrapper would cost more than they do."""
        hooks = self._hooks = NodeRequestHooks()
        self.before_requests, self.after_requests = hooks.before_requests, hooks.after_requests
        self.before_reply = hooks.before_reply
        self.replica_acked, self.replication_advanced = hooks.replica_acked, hooks.replication_advanced

    def _preset_shared(self, folder: AofFolder, process: ProcessInfo) -> Precedence | None:
        """Applies the stored shared directives, which decide among other things which file is loaded."""
        if self.core is None:
            return None
        options, content = self.options, self.core.shared.content
        self._configured_hashes = password_hashes(options)
        precedence = Precedence(self.world, self.log, options, content, process.sources)
        preset_directives(options, content, precedence, folder)
        update_settings(self.settings, options, self.bus_port)
        self.log.configure(options)
        self.world.keepalive_s = options.tcp_keepalive
        return precedence

    def _build_shared(self, precedence: Precedence | None, folder: AofFolder, acl_text: str) -> None:
        if self.core is not None and precedence is not None:
            self.settings.passwords = self._join_passwords = JoinPasswords(
                self.log, self.server, self.core, precedence, self._configured_hashes
            )
            self.server.sharing = self.shared = SharedManager(self, self.core, precedence, folder)
            self.core_host.on_shared_effect = self.shared.execute
            self.shared.start(acl_text)

    def _build_server(self) -> Server:
        is_sharded = self.options.cluster_enabled and not self.options.cluster_unsharded
        database_count = 1 if is_sharded else self.options.databases
        return Server(
            options=self.options,
            clock=self.clock,
            random=self.world.random,
            databases=[Keyspace(self.clock, index) for index in range(database_count)],
            replication=self.replication,
            core=self.core,
            host=self.engine_host,
            started_ms=self.clock.now_ms,
        )

    def _build_cluster_parts(self) -> None:
        world, log, server, core, engine = self.world, self.log, self.server, self.core, self.engine
        self.migrations: Migrations | None = None
        self.autopilot: AutopilotHost | None = None
        if core is not None:
            self.migrations = Migrations(
                world=world,
                log=log,
                server=server,
                core=core,
                engine=engine,
                write_acks=self.write_acks,
                clients=self.clients,
                data_set=self.data_set,
                rdb=self.rdb,
                aof=self.aof,
                aof_rewriter=self.aof_rewriter,
                background=self.background,
                hooks=self,
            )
            self.autopilot = AutopilotHost(
                world=world,
                server=server,
                core=core,
                engine=engine,
                data_set=self.data_set,
                rdb=self.rdb,
                aof_rewriter=self.aof_rewriter,
                migrations=self.migrations,
                background=self.background,
                shutdown=self.shutdown_manager,
            )
        archiver = DataArchiver(world, log, server, engine, self.rdb, self.aof, self.aof_rewriter)
        self.core_host = NodeCoreHost(
            world=world,
            log=log,
            server=server,
            engine=engine,
            write_acks=self.write_acks,
            data_set=self.data_set,
            aof=self.aof,
            archiver=archiver,
            open_slots=self.open_slots,
            migrations=self.migrations,
            autopilot=self.autopilot,
            stuck_scripts=self.stuck_scripts,
            control=self,
        )

    def _build_bus(self) -> None:
        world, log, core = self.world, self.log, self.core
        self.bus: Bus | None = None
        self.driver: CoreDriver | None = None
        self.data_proof: DataProof | None = None
        if core is not None:
            self.bus = Bus(world, log, self.core_host.receive)
            self.driver = CoreDriver(world, core, self.bus, self.core_host, self.options.cluster_config_file)
            self.driver.wait_for_data()
            driver = self.core_host.driver = self.driver
            self.health.config_error, self.health.on_changed = lambda: driver.save_error, driver.tick
            self.health.config_pending_ms = lambda: driver.save_pending_ms
            # Until the next cron, a node whose save has failed would still accept a hand-over.
            driver.on_save_failed = self.rdb.on_failed = self.health.update
            self.data_proof = DataProof(world, log, self.server, self.aof, self.aof_rewriter, driver)
        self._hooks.attach(self)

    def _build_standalone_port(self) -> None:
        # Even without the port, a primary serves the clients that other nodes relay.
        self.standalone: StandalonePort | None = None
        if self.core is not None and self.bus is not None:
            self.standalone = (RoutingPort if self.server.is_sharded else RelayPort)(self.clients, self.core)
            self.bus.accept_relay = self.standalone.accept_tunnel
            self.core_host.on_serving_changed = self.standalone.primary_changed

    def _attach_engine_host(self, process: ProcessInfo) -> None:
        info = NodeInfo(
            world=self.world,
            multiplexing_api=process.multiplexing_api,
            service=self.service,
            errors=self.errors,
            cron=self.cron,
            defrag=self.defrag,
            clients=self.clients,
            replicas=self.replicas,
            transfers=self.transfers,
            rdb=self.rdb,
            aof=self.aof,
            aof_rewriter=self.aof_rewriter,
            loading=self.loading,
            shutdown=self.shutdown_manager,
            core=self.core,
            bus=self.bus,
            driver=self.driver,
            migrations=self.migrations,
            standalone=self.standalone,
        )
        self.engine_host.attach(
            server=self.server,
            engine=self.engine,
            data_set=self.data_set,
            rdb=self.rdb,
            aof_rewriter=self.aof_rewriter,
            replicas=self.replicas,
            failover=self.failover,
            transfers=self.transfers,
            shutdown=self.shutdown_manager,
            config_changes=self.config_changes,
            info=info,
            driver=self.driver,
            bus=self.bus,
            open_slots=self.open_slots,
            migrations=self.migrations,
            autopilot=self.autopilot,
            replicate_from=self.replicate_from,
        )

    # Startup

    @property
    def is_loaded(self) -> bool:
        return self.data_set.is_loaded

    def _acceptor(self, kind: PortService) -> Callable[[], Endpoint]:
        if kind.protocol == "HTTP":
            return self._metrics_server.accept
        if kind.is_standalone and self.standalone is not None:
            return partial(self.standalone.accept, by_tls=kind.protocol == "TLS")
        origin = ClientOrigin(
            by_tls=kind.protocol == "TLS",
            by_external_port=kind.is_external,
            is_standalone=kind.is_replica_port,
            by_replica_port=kind.is_replica_port,
            is_sentinel=kind.is_sentinel,
        )
        return partial(ClientConnection, self.clients, origin)

    @cached_property
    def _metrics_server(self) -> MetricsServer:
        # Importing prometheus_client takes 50 ms, which a node without a metrics-port avoids.
        from starling.cluster.node.monitoring.http import MetricsServer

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
            self._open_bus()
            on_listening()
            self.log("warning", "Server initialized")
            self.config_changes.adjust_oom_score()
            self.data_set.load(partial(self._started, on_loaded))
        except StartError:
            self.is_stopped = True  # A pending SIGTERM must not save over a file that failed to load.
            self._close_ports()
            raise
        self._is_starting = False
        if not self.is_stopped:
            self.cron.schedule()

    def _open_bus(self) -> None:
        bus = self.bus
        if bus is None:
            return
        if not self.options.bind:
            raise StartError("No bind is configured, but it is required for the Cluster bus.")
        if self.bus_port > 65535:
            raise StartError(
                "Redis port number too high for cluster mode. Cluster bus port number, which is usually "
                "computed by adding 10000 to the Redis port, exceeds 65535."
            )
        self.server.buffers.bus_link_bytes = bus.unsent_bytes
        bus.sendbuf_limit = self.options.cluster_link_sendbuf_limit
        bus.set_secrets(self.options.cluster_secret, by_tls=self.options.tls_cluster)
        try:
            bus.open(self.options.bind, self.bus_port)
        except OSError as error:
            self.log("warning", f"Could not open cluster bus port {self.bus_port}: {error.strerror}")
            raise StartError(f"Failed listening on port {self.bus_port} (cluster), aborting.") from error

    def _started(self, on_loaded: Callable[[], None], error: LoadError | None) -> None:
        """Completes startup after the data has been loaded, or has failed to load."""
        if error is not None and self._is_starting:
            raise StartError(str(error)) from error
        if error is not None:
            self.fatal(str(error))
            return
        self.data_set.resume_history()
        if self.autopilot is not None:
            self.autopilot.delete_obsolete_data()
        if self.core is not None and self.driver is not None and self.data_proof is not None:
            if self.options.appendonly and self.data_set.is_from_aof:
                self.core.execute(self.world.now_ms(), MarksLoaded())
            if self.server.is_sharded:  # An unsharded node must not claim or import single slots.
                self.core.execute(self.world.now_ms(), KeysLoaded(self.server.filled_slots()))
            loaded = self.data_proof.verify(describe_data(self.server), self.data_set.file_state)
            self.core.execute(self.world.now_ms(), loaded)
            self._loaded_changes = self.server.dirty, self.rdb.last_save_ms
            self.driver.data_loaded()
            self.core_host.serving_changed()
            try:
                self.data_proof.start()
            except OSError as failure:
                self.fatal(f"Fatal: {failure}")
                return
            self.write_acks.tick(self.world.now_ms())
            if self.shared is not None:
                self.shared.data_loaded()
        elif self.options.replicaof is not None:
            self.replication.data.loaded(self.data_set.file_state)
            self.replicate_from(self.options.replicaof)
        self.log("notice", "Ready to accept connections")
        if self.options.unixsocket:
            self.log("notice", f"The server is now ready to accept connections at {self.options.unixsocket}")
        on_loaded()
        self.service.ready(self.options)

    def _close_ports(self) -> None:
        self.ports.close()
        if self.bus is not None:
            self.bus.close()

    # Hooks for client and replication connections

    def _update_data_proof(self) -> None:
        if self.data_proof is not None:
            self.data_proof.update()

    def primary_link_changed(self) -> None:
        """Notifies the failover logic that this replica has got in or out of sync with its primary.

        A replica may be promoted only if it is known to have been in sync. The notification cannot wait for a
        timer, because the primary may die right after the first full sync.
        """
        self.service.primary_link_changed(is_up=self.replication.has_reached_primary)
        if self.driver is not None:
            self.driver.tick()
            if self.replication.link_up and self.options.appendonly and self.aof.holds_up_acks:
                # After a restart, data from any other source than the primary that lists us is not electable.
                self._update_data_proof()
                self.driver.wait_for_data_layout()

    def data_replaced(self) -> None:
        """Restarts the AOF after a full sync has replaced the dataset."""
        if self.core is not None and self.core.replication.saved_data == DAMAGED_FILES:
            # The files may have been edited on purpose, or have later writes than any other copy.
            self.aof.folder.must_keep = bool(self.aof.folder.manifest.files)
        self.aof_rewriter.restart_after_sync()
        self._update_data_proof()
        self.service.data_replaced()

    def is_unchanged_since_start(self) -> bool:
        """Whether the data is still what was loaded from disk. A save resets the `dirty` counter, so the time
        of the last save is compared too.
        """
        return self._loaded_changes == (self.server.dirty, self.rdb.last_save_ms)

    # Periodic work

    def _cron_steps(self) -> Iterator[Step]:
        """Yields each periodic task that is due now. It is a generator, so whether a task is due is decided
        only after the earlier ones have run.
        """
        self.clock.refresh()
        if self.server.faults.pauses_cron:
            return
        if self.is_loaded:
            yield from self._data_steps()
        if self.options.watchdog_period:
            yield "watchdog", lambda: self.world.arm_watchdog(self.options.watchdog_period)
        self._cron_ticks += 1
        if self._cron_ticks % TICKS_PER_SECOND == 0:
            yield "clients", self.clients.tick
            yield "TLS reload", self.config_changes.reload_tls
            if self.bus is not None:
                yield "cluster bus", self.bus.tick
            if self.standalone is not None:
                yield "standalone port", self.standalone.tick
        yield "pending writes", self.after_requests

    def _data_steps(self) -> Iterator[Step]:
        yield "keyspace", self.engine.tick
        yield "replication", self.replicas.tick
        yield "write acks", lambda: self.write_acks.tick(self.world.now_ms())
        yield "key transfers", self.transfers.tick
        yield "open slots", self.replication_advanced
        if self.migrations is not None:
            yield "slot migrations", self.migrations.tick
        if self.autopilot is not None:
            yield "autopilot", self.autopilot.tick
        if self.shared is not None:
            yield "shared state", self.shared.tick
        if self._join_passwords is not None:
            yield "open bus", self._join_passwords.tick
        yield "failover", self.failover.tick
        yield "maintenance notifications", self.server.maintenance.flush
        yield "Sentinel events", self.server.sentinel.flush
        if not self.server.loading and not self.server.scripting.is_suspended:
            # If both are scheduled, the AOF rewrite goes first, as in Redis.
            yield "AOF rewrite", self.aof_rewriter.tick
            yield "RDB save", self.rdb.tick
        yield "active defrag", self.defrag.tick
        yield "AOF fsync", self.aof.tick
        yield "stuck scripts", self.stuck_scripts.tick
        yield "health", self.health.tick
        if self.data_proof is not None:
            yield "data proof", self.data_proof.tick
        if self.errors.count != self._errors_seen:
            # A flush of the replication stream is scheduled only when its buffer was empty. If that flush
            # raised an exception, no other would follow, so flush here after any error.
            self._errors_seen = self.errors.count
            yield "replication stream", self.replicas.flush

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
            self.engine.retry_postponed()

    def replicate_from(self, primary: tuple[str, int] | None) -> None:
        """Makes this node a replica of `primary`, or a primary if that is None."""
        self.log.role = "M" if primary is None else "S"
        self.service.primary_link_changed(is_up=False)
        # Keep `replicaof` current for CONFIG GET and CONFIG REWRITE, so that the role can survive a restart.
        self.options.replicaof = primary
        if primary is None:
            self.replicas.stop()
        else:
            if self.core is not None:
                self.replication.node_id = self.core.me.node_id
                self.replication.primary_id = self.core.me.primary_id or ""
            self.replicas.replicate_from(*primary)
            self.transfers.demotions += 1
        self.config_changes.adjust_oom_score()
        self.engine.role_changed()
        self._update_data_proof()
        self.server.slot_state.write_offset = 0
        self.write_acks.role_changed(self.world.now_ms())
        if self.open_slots is not None:
            self.open_slots.role_changed()
        if self.migrations is not None:
            self.migrations.role_changed()
        if self.shared is not None:
            self.shared.role_changed()

    def _rdb_aux(self) -> dict[bytes, bytes]:
        """Returns the replication fields for an RDB file.

        They include the database that is currently selected in the replication stream. A replica that
        continues from this file needs that number, because the stream does not repeat the SELECT.
        """
        replication = self.replication
        is_replica = replication.primary is not None
        database = self.engine.applied_database if is_replica else replication.database
        position = {AUX_FIELD: replication.position().encode()} if self.core is not None else {}
        if replication.divergence.error or replication.backlog is None:
            return position  # Without repl-id, a restart from this file leads to a full sync.
        return position | {
            b"repl-stream-db": b"%d" % database,
            b"repl-id": replication.id.encode(),
            b"repl-offset": b"%d" % replication.offset,
            TOKEN_FIELD: replication.token,
        }

    # Shutdown

    def shutdown(self, *, save: bool | None, now: bool, force: bool, failover: bool = False) -> str | None:
        return self.shutdown_manager.begin(save=save, now=now, force=force, failover=failover)

    def fatal(self, text: str) -> None:
        """Logs the message and stops with exit code 1, because the node cannot continue safely."""
        self.log("warning", text)
        self.stop(1)

    def stop(self, exit_code: int) -> None:
        """Saves nodes.conf, closes all connections and stops the process."""
        if self.is_stopped:
            return
        self.is_stopped = True
        self.cron.stop()
        if self.migrations is not None:
            self.migrations.stop()
        self.replicas.flush()
        if self.core is not None and self.driver is not None and exit_code == 0:
            self.core.execute(self.world.now_ms(), SaveConfig())
            self.driver.wait_until_saved(FINAL_SAVE_MS)
        if self.shared is not None and exit_code == 0:
            self.shared.stop()
        if self.driver is not None:
            self.driver.stop()
        self.loading.stop()
        self.background.stop()
        self.defrag.stop()
        self._remove_files()
        self._close_ports()
        self.replicas.close()
        self.clients.close_all()
        if self.standalone is not None:
            self.standalone.close()
        self.world.stop(exit_code)

    def _remove_files(self) -> None:
        for name, kind in ((self.options.pidfile, "pid"), (self.options.unixsocket, "unix socket")):
            if name:
                self.log("notice", f"Removing the {kind} file.")
                try:
                    self.world.files.remove(name)
                except OSError as error:
                    self.log("warning", f"Error removing the {kind} file: {error.strerror}")
