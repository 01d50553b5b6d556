"""Defines Host, the interface through which command execution reaches the I/O of the server process: files,
network connections and the log.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import NamedTuple, Protocol

from starling.cluster.server.memory_accounting import Allocated
from starling.cluster.server.migration.tasks import Migrator
from starling.cluster.server.node_calls import NodeCalls
from starling.cluster.server.shared.files import FileReport
from starling.cluster.server.shared.interface import LocalChanges
from starling.cluster.session.session import Session
from starling.protocol.gossip.autopilot_state import Change
from starling.protocol.resp.types import Reply
from starling.protocol.values import value


class Usage(NamedTuple):
    """The process's resource usage as reported by the operating system, for INFO memory, cpu and stats."""

    rss_bytes: int
    system_memory_bytes: int
    cpu_system_s: float
    cpu_user_s: float
    cpu_system_children_s: float
    cpu_user_children_s: float
    forks: int
    last_fork_us: int
    cpu_system_main_thread_s: float = 0.0
    cpu_user_main_thread_s: float = 0.0


class SocketState(NamedTuple):
    """The state of a client's socket. The defaults are for a client without one."""

    descriptor: int = -1
    unsent_writes: int = 0
    """The number of queued writes that wait for the peer to read."""
    is_reading: bool = False
    retained_bytes: int = 0
    """The part of the first queued buffer that is in memory, but does not wait for the peer to read."""
    has_output: bool = False
    """Whether anything is queued, even if the node has not tried to send it yet."""


@value
class Migration:
    """The validated arguments of a MIGRATE command: the keys to copy or move, and the target node."""

    host: str
    port: int
    source_database: int
    database: int
    timeout_ms: int
    keys: tuple[bytes, ...]
    copy: bool
    replace: bool
    user: bytes | None
    password: bytes | None


@value
class BusLink:
    """An open TCP link of the cluster bus.

    An outbound link (`is_ours`) goes to `host` and `bus_port`. An inbound link comes from the peer that
    identified itself as `node_id`. `opened_ms` is Unix time.
    """

    is_ours: bool
    host: str
    bus_port: int
    opened_ms: int
    unsent_bytes: int
    node_id: str = ""


class Startup(NamedTuple):
    """How a node's process was started. `environment` has only the variables that hold its secrets."""

    arguments: tuple[str, ...]
    directory: str
    environment: dict[str, str]


class Host(Protocol):
    """The I/O and process services (saving, replication, shutdown, logging) that command handlers use, since
    they do no I/O themselves. The cluster.node package implements this interface.
    """

    run_id: str
    pid: int
    executable: str
    config_path: str
    os_name: str
    startup: Startup
    clock_offset_ms: int
    """How far the clock that commands see is ahead of the real time."""

    def log(self, level: str, text: str) -> None:
        """Writes a log line. `level` is debug, verbose, notice or warning."""

    def usage(self) -> Usage: ...

    def reset_statistics(self) -> None:
        """Resets the statistics kept by the I/O layer, such as network byte counts, for CONFIG RESETSTAT."""

    def allocated(self, *, force: bool = False) -> Allocated:
        """Measures Python's and malloc's memory for `used_memory`, possibly cached unless `force` is set."""

    def has_free_memory(self, size_bytes: int) -> bool:
        """Returns whether this much more memory would stay within the limit of the process's cgroup."""

    def release_memory(self) -> None:
        """Returns freed memory to the operating system."""

    def set_clock_offset(self, offset_ms: int) -> None: ...

    def unix_us(self) -> int:
        """Returns the wall-clock time in microseconds, for TIME."""

    def unix_us_at(self, stopwatch_ns: int) -> int:
        """Converts a reading of the stopwatch. Asking again gives the same time, even if the clock jumps."""

    def stall(self, duration_us: int) -> None:
        """Blocks the whole process for `duration_us` microseconds, for DEBUG SLEEP."""

    def shutdown(self, *, save: bool | None, now: bool, force: bool, failover: bool) -> str | None:
        """Shuts the process down, either now or once the replicas have caught up. Returns an error message on
        failure.

        If `save` is None, a snapshot is saved only if save points are configured. With `failover`, a replica
        takes over first.
        """

    @property
    def is_shutting_down(self) -> bool:
        """Whether a shutdown is waiting for replicas to catch up."""

    def on_shutdown_aborted(self, call: Callable[[], None]) -> None:
        """Registers a callback that runs if the pending shutdown is aborted or fails."""

    def abort_shutdown(self) -> bool:
        """Aborts a shutdown that is waiting for replicas. Returns whether there was one."""

    def save(self) -> str | None:
        """Writes the RDB file synchronously. Returns an error message on failure."""

    def save_in_background(self, *, may_wait: bool) -> str:
        """Starts a BGSAVE, or with `may_wait` schedules it. Returns the reply; an error starts with ERR."""

    def cancel_background_save(self) -> str:
        """Stops a running or scheduled BGSAVE. Returns the reply text, an error if it starts with ERR."""

    def rebuild_copies(self) -> None:
        """Resyncs the replicas, rewrites the AOF and aborts slot migrations, because they miss a change."""

    def all_flushed(self, *, from_stream: bool) -> None:
        """Called after FLUSHALL. Stops any running BGSAVE and, if save points are configured, rewrites the
        RDB file, so that a restart cannot bring the data back.

        `from_stream` is true if the command came from the primary or from the AOF rather than from a client.
        """

    def rewrite_append_only_file(self) -> str:
        """Starts an AOF rewrite. Returns the reply text, which is an error if it starts with ERR."""

    def load_append_only_file(self) -> str | None:
        """Reloads all data from the AOF. Returns an error message on failure."""

    def reload(self, *, saves: bool, flushes: bool) -> str | None:
        """Reloads all data from the RDB file, saving it first if `saves` is set. Returns an error message on
        failure.

        Without `flushes`, existing keys that are not in the file are kept.
        """

    def migrate(self, session: Session, request: Migration) -> None:
        """Starts the key transfer of a MIGRATE. The session gets its reply when the transfer ends."""

    @property
    def migrations(self) -> Migrator:
        """The node's atomic slot migrations. Available only in cluster mode."""

    def call_nodes(self, session: Session, calls: NodeCalls, done: Callable[[], None]) -> None:
        """Runs requests as a blocked client's user. Calls `done` once each has a reply or an obstacle."""

    def change_cluster_config(self, change: Change, done: Callable[[str, int], None]) -> None:
        """Asks the coordinator of a self-managing cluster for a change. Within 5 s, `done` receives an error
        reply or "", and the revision of the settings.
        """

    def when_config_saved(self, done: Callable[[str], None]) -> None:
        """Calls `done` with "" once the durable changes of nodes.conf are on disk, or with an error."""

    def setslot_done(self, session: Session, slots: tuple[int, ...], wait_ms: int | None) -> Reply:
        """Sends the slot state changed by CLUSTER SETSLOT to the replicas. Returns OK, or the sentinel LATER
        if the reply must wait for their acknowledgement, for at most `wait_ms` if that is given.
        """

    def replicate_from(self, primary: tuple[str, int] | None) -> None:
        """Makes this node a replica of (host, port), or a primary if `primary` is None."""

    def begin_failover(self, target: tuple[str, int] | None, *, timeout_ms: int, forces: bool) -> None:
        """Starts a FAILOVER to `target`, or to the first replica that catches up if `target` is None.

        After `timeout_ms` (0 for no timeout) the failover is aborted, or proceeds anyway if `forces` is set.
        """

    def abort_failover(self) -> None:
        """Aborts the FAILOVER in progress."""

    def handle_sync_command(self, session: Session, kind: str, argv: list[bytes]) -> Reply:
        """Executes a replica's REPLCONF, PSYNC or SYNC request (named by `kind`) and returns the reply, if
        any. PSYNC and SYNC turn the client's connection into a replication link.
        """

    def soon(self, call: Callable[[], None]) -> None:
        """Schedules a callback for the next event loop iteration."""

    def in_background(self, job: Iterator[object]) -> None:
        """Advances `job` to its end, one item at a time between requests, starting after this returns."""

    def in_foreground(self, job: Iterator[object]) -> None:
        """Like in_background(), for a job that a client waits for. It gets all the time that is left."""

    def option_changed(self, name: str) -> None:
        """Applies CONFIG SET of an option that affects the I/O layer, such as port or maxclients."""

    def rewrite_config(self, *, include_defaults: bool = False) -> str | None:
        """Rewrites the config file, with defaults if `include_defaults`. Returns any error message."""

    def compare_files(self, done: Callable[[FileReport], None]) -> None:
        """Compares the files on disk with what is in force, and calls `done` at once or soon."""

    def read_users(self) -> str:
        """Returns the contents of the ACL file. Raises OSError."""

    def users_loaded(self, text: str) -> None:
        """Called when ACL LOAD has replaced the users with those of this text."""

    def save_users(self) -> None:
        """Writes the users to the ACL file. Raises OSError, which may be an EditedError."""

    @property
    def local_changes(self) -> LocalChanges:
        """The changes of users and passwords that this node stores for itself."""

    def secret(self, size_bytes: int) -> bytes:
        """Returns cryptographically secure random bytes."""

    def crash(self, exit_code: int) -> None:
        """Exits immediately with `exit_code`. A negative value -N kills the process with signal N."""

    def restart(self, delay_ms: int, *, gracefully: bool) -> bool:
        """Restarts after `delay_ms`, saving first if `gracefully` is set. Returns whether it will."""

    def close_bus_links(self, host: str, bus_port: int, *, to: bool, from_: bool) -> None:
        """Closes the bus connection to this address if `to` is set, and the one from it if `from_` is."""

    def bus_links(self) -> list[BusLink]:
        """Returns the bus's TCP connections for CLUSTER LINKS. There may be none: small messages use UDP."""

    def bus_link_count(self) -> int: ...

    def socket_state(self, session: Session) -> SocketState:
        """Returns the socket of a session without a client connection, such as the link to our primary."""

    def info_fields(self, section: str) -> dict[str, str | int]:
        """Returns a new dict of an INFO section's fields from the I/O layer, such as RDB status."""
