"""The interface through which the engine and command handlers use the process: files, links and logging."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Protocol

from starling.cluster.server.memory_accounting import Allocated
from starling.cluster.session.session import Session
from starling.protocol.resp.types import Reply


@dataclass(frozen=True, slots=True)
class Usage:
    """The process's resource usage as reported by the operating system, for INFO memory, cpu and stats."""

    rss_bytes: int
    rss_peak_bytes: int
    system_memory_bytes: int
    cpu_system_s: float
    cpu_user_s: float
    cpu_system_children_s: float
    cpu_user_children_s: float
    forks: int
    last_fork_us: int


@dataclass(frozen=True, slots=True)
class Migration:
    """The validated arguments of a MIGRATE command: the keys to copy or move, and the target node."""

    host: str
    port: int
    database: int
    timeout_ms: int
    keys: tuple[bytes, ...]
    copy: bool
    replace: bool
    user: bytes | None
    password: bytes | None


@dataclass(frozen=True, slots=True)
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


class Host(Protocol):
    """The services that the process provides to the engine, which does no I/O itself. cluster.node implements
    it.
    """

    run_id: str
    pid: int
    executable: str
    config_path: str
    os_name: str

    def log(self, level: str, text: str) -> None:
        """Writes a log line. `level` is debug, verbose, notice or warning."""

    def usage(self) -> Usage: ...

    def reset_statistics(self) -> None:
        """Resets the counters that the process keeps, for CONFIG RESETSTAT."""

    def allocated(self, *, force: bool = False) -> Allocated:
        """Returns the allocators' usage for MemoryAccounting. The result may be cached unless `force`
        is set.
        """

    def release_memory(self) -> None:
        """Returns freed memory to the operating system."""

    def unix_us(self) -> int:
        """Returns the wall-clock time in microseconds, for TIME."""

    def stall(self, duration_us: int) -> None:
        """Blocks the whole process for the given duration."""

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
        """Starts a BGSAVE, or schedules it if it cannot start now and `may_wait` is set.

        Returns the reply text, which is an error if it starts with ERR.
        """

    def all_flushed(self, *, from_stream: bool) -> None:
        """Updates the files after FLUSHALL, so that a restart cannot bring the data back.

        `from_stream` is true if the command came from the primary or from the AOF.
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

    def setslot_done(self, session: Session, slot: int) -> Reply:
        """Replicates the change made by CLUSTER SETSLOT. Returns the command's reply, which may be LATER."""

    def replicate_from(self, primary: tuple[str, int] | None) -> None:
        """Makes this node a replica of (host, port), or a primary if `primary` is None."""

    def begin_failover(self, target: tuple[str, int] | None, *, timeout_ms: int, forces: bool) -> None:
        """Starts a FAILOVER to `target`, or to the first replica that catches up if `target` is None.

        After `timeout_ms` (0 for no timeout) the failover is aborted, or proceeds anyway if `forces` is set.
        """

    def abort_failover(self) -> None:
        """Aborts the FAILOVER in progress."""

    def handle_sync_command(self, session: Session, kind: str, argv: list[bytes]) -> Reply:
        """Handles REPLCONF, PSYNC or SYNC on a client connection."""

    def soon(self, call: Callable[[], None]) -> None:
        """Schedules a callback for the next event loop iteration."""

    def in_background(self, job: Iterator[object]) -> None:
        """Runs `job` one short step at a time, between client requests. No step runs before this method
        returns.
        """

    def option_changed(self, name: str) -> None:
        """Applies a CONFIG SET of an option that the process handles, such as port, maxclients or a
        timeout.
        """

    def rewrite_config(self, *, include_defaults: bool = False) -> str | None:
        """Rewrites the config file, including default values if `include_defaults` is set. Returns an error
        message on failure.
        """

    def read_users(self) -> str:
        """Returns the contents of the ACL file. Raises OSError."""

    def write_users(self, text: str) -> None:
        """Replaces the contents of the ACL file. Raises OSError."""

    def secret(self, size_bytes: int) -> bytes:
        """Returns cryptographically secure random bytes."""

    def crash(self, exit_code: int) -> None:
        """Terminates the process immediately. A negative code is the number of the signal that kills it."""

    def restart(self, delay_ms: int, *, gracefully: bool) -> bool:
        """Restarts the process after `delay_ms`, saving its data first if `gracefully` is set. Returns
        whether it will restart.
        """

    def close_bus_links(self, host: str, bus_port: int, *, to: bool, from_: bool) -> None:
        """Closes the cluster bus links to a node (`to`) and from it (`from_`), if any are open."""

    def bus_links(self) -> list[BusLink]:
        """Returns the open bus links, for CLUSTER LINKS. There may be none, since small messages use UDP."""

    def info_fields(self, section: str) -> dict[str, str | int]:
        """Returns the fields of an INFO section that only the process knows, such as RDB status and network
        byte counts.
        """
