"""The facade through which command handlers use files, connections, replication and shutdown, since they do
no I/O themselves.
"""

from __future__ import annotations

__lazy_modules__ = ["starling.cluster.node.cluster_parts"]

from collections.abc import Callable, Iterator
from typing import NamedTuple, Protocol

from starling.cluster.engine.engine import Engine
from starling.cluster.node.access.saving import ConfigSaver
from starling.cluster.node.access.stored_changes import StoredChanges
from starling.cluster.node.clients.registry import Clients
from starling.cluster.node.cluster_parts import ClusterParts
from starling.cluster.node.config.acl_file import read_users
from starling.cluster.node.config.changes import ConfigChanges
from starling.cluster.node.config.file_check import FileCheck
from starling.cluster.node.config.sources import ConfigSources
from starling.cluster.node.lifecycle.shutdown import Shutdown
from starling.cluster.node.migration.atomic import handshake
from starling.cluster.node.migration.keys.migrate import Transfers
from starling.cluster.node.monitoring.info import NodeInfo
from starling.cluster.node.os.cgroup import fits_cgroup
from starling.cluster.node.persistence.parts import Persistence
from starling.cluster.node.replication.failover import CoordinatedFailover
from starling.cluster.node.replication.replicas import ReplicaLinks
from starling.cluster.node.runtime.background import Background
from starling.cluster.node.runtime.log import Log
from starling.cluster.node.world import World
from starling.cluster.server.host import BusLink, Migration, SocketState, Startup, Usage
from starling.cluster.server.memory_accounting import Allocated
from starling.cluster.server.migration.tasks import Migrator
from starling.cluster.server.node_calls import NodeCalls
from starling.cluster.server.server import Server
from starling.cluster.server.shared.files import FileReport
from starling.cluster.session.session import Session
from starling.cluster.spec.options import ServerOptions
from starling.protocol.gossip.autopilot_state import Change
from starling.protocol.resp.types import Reply


class ProcessInfo(NamedTuple):
    """How the process was started, also for INFO and CONFIG STARTUP. A simulated node has the defaults."""

    executable: str = ""
    config_path: str = ""
    os_name: str = ""
    multiplexing_api: str = "simulated"
    startup: Startup = Startup((), "", {})
    sources: ConfigSources | None = None
    restart: Callable[[int], None] = lambda _delay_ms: None
    """Restarts the process without a shutdown, after a delay in milliseconds."""


class Node(Protocol):
    """The parts of ServerNode that are built on the Server, which in turn is built with its host."""

    server: Server
    engine: Engine
    persistence: Persistence
    clients: Clients
    replicas: ReplicaLinks
    failover: CoordinatedFailover
    transfers: Transfers
    shutdown_manager: Shutdown
    config_changes: ConfigChanges
    config_saver: ConfigSaver
    stored_changes: StoredChanges
    file_check: FileCheck
    info: NodeInfo
    cluster: ClusterParts | None

    def replicate_from(self, primary: tuple[str, int] | None) -> None: ...


class NodeEngineHost:
    """Gives command handlers access to I/O, such as saving, replication and shutdown, by delegating to the
    node's components. The `Host` protocol in server/host.py documents the methods.
    """

    restart_delay_ms: int | None = None
    """If set, the process restarts this many milliseconds after the node has stopped (DEBUG RESTART)."""

    def __init__(
        self,
        world: World,
        log: Log,
        options: ServerOptions,
        background: Background,
        process: ProcessInfo,
        node: Node,
    ) -> None:
        self._node = node
        self._world = world
        self._log = log
        self._options = options
        self._background = background
        self._converted_ns = self._converted_us = -1
        self.clock_offset_ms = 0
        self._restart = process.restart
        self.executable = process.executable
        self.config_path = process.config_path
        self.os_name = process.os_name
        self.startup = process.startup
        self.pid = world.pid
        self.run_id = f"{world.random.getrandbits(160):040x}"

    @property
    def _cluster(self) -> ClusterParts:
        assert self._node.cluster is not None
        return self._node.cluster

    def log(self, level: str, text: str) -> None:
        self._log(level, text)

    def replicate_from(self, primary: tuple[str, int] | None) -> None:
        has_written, dirty = self._node.engine.has_queued_writes(), self._node.server.dirty

        def check_writes() -> None:
            # A replica does not add its own writes to the stream, so its offset would conceal them.
            if has_written or self._node.server.dirty != dirty:
                self._force_full_syncs()

        self._node.replicate_from(primary)
        if primary is not None:
            self._node.engine.after_request(check_writes)

    def rebuild_copies(self) -> None:
        self._log("warning", "A partial write could not be propagated. Rebuilding the replicas and the AOF.")
        self._node.server.aof_buffer.gaps += 1
        # A replica that fails to apply a command asks for a full sync by itself.
        if self._node.server.replication.primary is None:
            self._node.engine.after_request(self._force_full_syncs)
            self._node.engine.after_request(self._node.server.slot_state.on_loaded)

    def _force_full_syncs(self) -> None:
        self._node.server.replication.change_replication_id()
        self._node.replicas.drop_replicas()

    def shutdown(self, *, save: bool | None, now: bool, force: bool, failover: bool) -> str | None:
        return self._node.shutdown_manager.begin(save=save, now=now, force=force, failover=failover)

    def usage(self) -> Usage:
        return self._world.usage()

    def reset_statistics(self) -> None:
        self._node.info.reset_statistics()

    def allocated(self, *, force: bool = False) -> Allocated:
        return self._world.allocated(force=force)

    def has_free_memory(self, size_bytes: int) -> bool:
        return fits_cgroup(self._world.files, size_bytes)

    def release_memory(self) -> None:
        self._world.release_memory()

    def stall(self, duration_us: int) -> None:
        self._world.stall(duration_us)

    def set_clock_offset(self, offset_ms: int) -> None:
        self.clock_offset_ms, clock = offset_ms, self._node.server.clock
        clock.follow(lambda: self._world.unix_ms() + offset_ms)
        clock.refresh()

    def unix_us(self) -> int:
        return self._world.unix_us() + 1000 * self.clock_offset_ms

    def unix_us_at(self, stopwatch_ns: int) -> int:
        if stopwatch_ns != self._converted_ns:
            elapsed_us = (self._world.stopwatch_ns() - stopwatch_ns) // 1000
            self._converted_ns, self._converted_us = stopwatch_ns, self.unix_us() - elapsed_us
        return self._converted_us

    def abort_shutdown(self) -> bool:
        return self._node.shutdown_manager.abort()

    @property
    def is_shutting_down(self) -> bool:
        return self._node.shutdown_manager.is_waiting

    def on_shutdown_aborted(self, call: Callable[[], None]) -> None:
        self._node.shutdown_manager.on_abort(call)

    def save(self) -> str | None:
        error = self._node.persistence.rdb.save()
        self._node.stored_changes.flush()
        return error

    def save_in_background(self, *, may_wait: bool) -> str:
        return self._node.persistence.rdb.request_bgsave(
            may_wait=may_wait, is_nested=self._node.engine.is_nested()
        )

    def cancel_background_save(self) -> str:
        return self._node.persistence.rdb.cancel_bgsave()

    def all_flushed(self, *, from_stream: bool) -> None:
        self._node.persistence.rdb.flushed(saves_now=not from_stream)

    def rewrite_append_only_file(self) -> str:
        return self._node.persistence.aof_rewriter.request_rewrite(is_nested=self._node.engine.is_nested())

    def load_append_only_file(self) -> str | None:
        return self._node.persistence.data_set.load_append_only_file()

    def reload(self, *, saves: bool, flushes: bool) -> str | None:
        return self._node.persistence.data_set.reload(saves=saves, flushes=flushes)

    def soon(self, call: Callable[[], None]) -> None:
        self._world.call_at(self._world.now_ms(), call)

    def in_background(self, job: Iterator[object]) -> None:
        self._background.add(job)

    def in_foreground(self, job: Iterator[object]) -> None:
        self._background.add(job, is_awaited=True)

    def migrate(self, session: Session, request: Migration) -> None:
        self._node.transfers.start(session, request)

    @property
    def migrations(self) -> Migrator:
        return self._cluster.migrations

    def call_nodes(self, session: Session, calls: NodeCalls, done: Callable[[], None]) -> None:
        self._cluster.standalone.call_nodes(session, calls, done)

    def change_cluster_config(self, change: Change, done: Callable[[str, int], None]) -> None:
        self._cluster.autopilot.change(change, done)

    def when_config_saved(self, done: Callable[[str], None]) -> None:
        driver = self._cluster.driver
        # The core's effects must not run in the middle of a request.
        self._world.call_at(self._world.now_ms(), lambda: driver.when_saved(lambda: done(driver.save_error)))

    def setslot_done(self, session: Session, slots: tuple[int, ...], wait_ms: int | None) -> Reply:
        return self._cluster.open_slots.setslot_done(
            session, slots, wait_ms, may_wait=not self._node.engine.is_nested()
        )

    def begin_failover(self, target: tuple[str, int] | None, *, timeout_ms: int, forces: bool) -> None:
        self._node.failover.begin(target, timeout_ms=timeout_ms, forces=forces)

    def abort_failover(self) -> None:
        self._node.failover.abort("Failover manually aborted")

    def handle_sync_command(self, session: Session, kind: str, argv: list[bytes]) -> Reply:
        if self._node.cluster is not None and kind == "REPLCONF" and handshake.is_request(argv):
            return self._cluster.migrations.handle(session, argv)
        return self._node.replicas.attach(session, kind, argv)

    def option_changed(self, name: str) -> None:
        self._node.config_changes.apply(name)

    def compare_files(self, done: Callable[[FileReport], None]) -> None:
        self._node.file_check.request(done)

    def read_users(self) -> str:
        return read_users(self._world.files, self._options.aclfile)

    def users_loaded(self, text: str) -> None:
        self._node.config_saver.users_loaded(text)

    def save_users(self) -> None:
        self._node.config_saver.save_users()

    @property
    def local_changes(self) -> StoredChanges:
        return self._node.stored_changes

    def secret(self, size_bytes: int) -> bytes:
        return self._world.secret(size_bytes)

    def rewrite_config(self, *, include_defaults: bool = False) -> str | None:
        return self._node.config_saver.rewrite_config(include_defaults=include_defaults)

    def crash(self, exit_code: int) -> None:
        self._world.abort(exit_code)

    def restart(self, delay_ms: int, *, gracefully: bool) -> bool:
        if not gracefully:
            self._restart(delay_ms)
            return False
        if self._node.engine.is_nested():
            self._log("warning", "Can't restart inside a transaction, which would be saved only in part")
            return False
        self.rewrite_config()  # This does nothing if there is no config file.
        self.restart_delay_ms = delay_ms
        if self.shutdown(save=None, now=True, force=False, failover=False) is not None:
            self.restart_delay_ms = None
        return self.restart_delay_ms is not None

    def close_bus_links(self, host: str, bus_port: int, *, to: bool, from_: bool) -> None:
        if self._node.cluster is not None:
            self._cluster.bus.close_links(host, bus_port, to=to, from_=from_)

    def bus_link_count(self) -> int:
        return self._cluster.bus.link_count() if self._node.cluster is not None else 0

    def bus_links(self) -> list[BusLink]:
        return self._cluster.bus.describe() if self._node.cluster is not None else []

    def socket_state(self, session: Session) -> SocketState:
        return self._node.info.socket_state(session)

    def info_fields(self, section: str) -> dict[str, str | int]:
        return self._node.info.fields(section)
