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
    """What the operating system says of the process: for INFO memory, cpu and stats."""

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
    """A MIGRATE that has been checked: keys to copy or move to another node."""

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
    """A TCP link of the cluster bus that is open now: to the node at that host and bus port, or from the one
    that calls itself `node_id`. `opened_ms` is unix time."""

    is_ours: bool
    host: str
    bus_port: int
    opened_ms: int
    unsent_bytes: int
    node_id: str = ""


class Host(Protocol):
    """The process around the engine: cluster.node in production."""

    run_id: str
    pid: int
    executable: str
    config_path: str
    os_name: str

    def log(self, level: str, text: str) -> None:
        """Writes a log line; level is debug, verbose, notice or warning."""

    def usage(self) -> Usage: ...

    def reset_statistics(self) -> None:
        """CONFIG RESETSTAT: what the process itself counts begins at 0 again."""

    def allocated(self, *, force: bool = False) -> Allocated:
        """For the gauge of our own memory: see there."""

    def release_memory(self) -> None:
        """Gives freed memory back to the system."""

    def unix_us(self) -> int:
        """The wall clock in microseconds, for TIME."""

    def stall(self, duration_us: int) -> None:
        """Lets the whole process stand still for so long."""

    def shutdown(self, *, save: bool | None, now: bool, force: bool, failover: bool) -> str | None:
        """Ends the process, now or when replicas have caught up (`is_shutting_down` until then); the reason
        when it can't. `save` None follows the save points. `failover`: a replica takes over first."""

    @property
    def is_shutting_down(self) -> bool:
        """Whether a shutdown waits for replicas."""

    def on_shutdown_aborted(self, call: Callable[[], None]) -> None:
        """Calls back if the shutdown that waits comes to nothing."""

    def abort_shutdown(self) -> bool:
        """Calls off a shutdown that waits for replicas; whether there was one."""

    def save(self) -> str | None:
        """Writes the RDB file now; the reason when it can't."""

    def save_in_background(self, *, may_wait: bool) -> str:
        """Begins to, or schedules it where it `may_wait`; what the client is told, an error if it begins with
        ERR."""

    def all_flushed(self, *, by_stream: bool) -> None:
        """FLUSHALL has removed all data: no file may bring it back. `by_stream`: it came with the primary's
        stream, or from a file."""

    def rewrite_append_only_file(self) -> str:
        """Begins to; what the client is told, an error if it begins with ERR."""

    def load_append_only_file(self) -> str | None:
        """Loads all data anew from it; the reason when it can't."""

    def reload(self, *, saves: bool, flushes: bool) -> str | None:
        """Loads all data anew from the RDB file, saved before if `saves`; the reason when it can't. Without
        `flushes` what is here stays, where the file has nothing for its key."""

    def migrate(self, session: Session, request: Migration) -> None:
        """Starts a transfer; gives the session its reply when done."""

    def setslot_done(self, session: Session, slot: int) -> Reply:
        """Replicates what CLUSTER SETSLOT has changed; its reply, which may be LATER."""

    def replicate_from(self, primary: tuple[str, int] | None) -> None:
        """Replicate from host and port, or (None) from nobody."""

    def begin_failover(self, target: tuple[str, int] | None, *, timeout_ms: int, forces: bool) -> None:
        """Hands our role to that replica, or to the first that has caught up; gives up after `timeout_ms` (0
        for never), or goes on all the same where it `forces`."""

    def abort_failover(self) -> None:
        """Calls off the failover under way."""

    def become_replica_link(self, session: Session, kind: str, argv: list[bytes]) -> Reply:
        """REPLCONF, PSYNC and SYNC arriving on a client's connection."""

    def soon(self, call: Callable[[], None]) -> None:
        """Calls back with the event loop's next turn."""

    def in_background(self, job: Iterator[object]) -> None:
        """Goes through the job, whose steps are short, while clients are served. Not before this returns."""

    def option_changed(self, name: str) -> None:
        """CONFIG SET has changed an option that the process acts on (port, maxclients, timeouts...)."""

    def rewrite_config(self, *, has_defaults: bool = False) -> str | None:
        """Saves the configuration, with all that has its default where it `has_defaults`; the reason when it
        can't."""

    def read_users(self) -> str:
        """The text of the ACL file. Raises OSError."""

    def write_users(self, text: str) -> None:
        """Raises OSError."""

    def secret(self, size_bytes: int) -> bytes:
        """Random bytes that nobody can guess."""

    def crash(self, exit_code: int) -> None:
        """Ends the process at once; a negative code is the signal by which it ends."""

    def restart(self, delay_ms: int, *, gracefully: bool) -> bool:
        """Starts the process anew after that time, `gracefully` with all saved before; whether it will."""

    def close_bus_links(self, host: str, bus_port: int, *, to: bool, from_: bool) -> None:
        """Ends the links of the cluster bus to a node and from it, where there are any."""

    def bus_links(self) -> list[BusLink]:
        """For CLUSTER LINKS. What fits into datagrams needs none, so there may be none at all."""

    def info_fields(self, section: str) -> dict[str, str | int]:
        """What only the process knows of an INFO section ("server": how long a shutdown still waits;
        "persistence": the RDB fields; "stats": bytes in and out)."""
