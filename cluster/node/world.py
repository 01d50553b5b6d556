"""The World: all that a node has of the outside. The real one is uvloop and the OS; tools.sim simulates one.

Everything is a callback. `unix_ms()` is the wall clock. `now_ms()` is unix time as well as the process saw it
when it started, but it never goes back and does not jump with the wall clock: timers and the core go by it.
"""

from __future__ import annotations

import random
from collections.abc import Callable, Iterable, Iterator
from typing import Final, Literal, NoReturn, Protocol, runtime_checkable

from starling.cluster.server.host import Usage
from starling.cluster.server.memory_accounting import Allocated
from starling.cluster.spec.options import Options

BY_SIGNAL: Final = "terminated by signal "
STOPPED: Final = f"{BY_SIGNAL}10"
"""The reason of a child's end that was asked for, and no failure; 10 is SIGUSR1, with which Redis does it."""


TlsPeerKind = Literal["clients", "members"]
"""Who comes by TLS. `tls-auth-clients` says whether clients show a certificate; members of the cluster always
do."""

PortKind = Literal["clients", "bus", "metrics"]
"""What a listening port is for. When descriptors run short, clients are rejected first."""


TLS_FAILED: Final = "SSL: "
"""Begins the reason why a connection was not made where the two ends did not agree on TLS: on versions, or on
each other's certificates."""


class TlsError(Exception):
    """The tls-* directives can't be followed; str() says which one, and why."""


class Timer(Protocol):
    def cancel(self) -> None: ...


class Link(Protocol):
    """A stream connection."""

    @property
    def peer_address(self) -> tuple[str, int]: ...

    @property
    def local_address(self) -> tuple[str, int]: ...

    def write(self, data: bytes | bytearray, /) -> None:
        """Takes `data` over: a bytearray must not change afterwards."""

    def close(self) -> None:
        """After what has been written is sent."""

    def abort(self) -> None:
        """At once."""

    def pause_reading(self) -> None: ...

    def resume_reading(self) -> None: ...

    def unsent_bytes(self) -> int: ...


class Endpoint(Protocol):
    """What a stream connection reports to. `closed` comes once, also for a connection that was never made:
    a connect that failed, a TLS handshake that came to nothing."""

    def connected(self, link: Link, /) -> None: ...

    def received(self, data: bytes, /) -> None: ...

    def closed(self, reason: str, /) -> None: ...


@runtime_checkable
class HalfCloseEndpoint(Endpoint, Protocol):
    """An endpoint that may have something left to send when its peer has closed its half: it closes the link
    itself. The link of any other is closed then."""

    def peer_closed(self) -> None: ...


class Listener(Protocol):
    @property
    def port(self) -> int: ...

    def close(self) -> None: ...


class DatagramPort(Protocol):
    @property
    def port(self) -> int: ...

    def send(self, data: bytes, host: str, port: int) -> None:
        """May lose it; never raises."""

    def close(self) -> None: ...


class Child(Protocol):
    """A copy of this process at work; its `done` callback comes once, whatever ends it."""

    @property
    def pid(self) -> int: ...

    def pause_reading(self) -> None:
        """Holds its chunks back: the reader's own outlet is full."""

    def resume_reading(self) -> None: ...

    def kill(self) -> None:
        """It is not wanted any more: when this returns it writes nothing, and what it had half written is
        gone. `done` then hears STOPPED, unless it had come to its end before."""


class AppendFile(Protocol):
    """A file that only grows, opened for that."""

    @property
    def size_bytes(self) -> int: ...

    def write(self, data: bytes) -> None:
        """Appends; a kill -9 loses none of it, a power cut may. Raises OSError: nothing of `data` then stays
        in the file.
        """

    def sync(self) -> None:
        """Makes all that was written outlast a power cut. Raises OSError."""

    def sync_soon(self, done: Callable[[str], None]) -> None:
        """The same while the node goes on; done("") in the end, or done(why it failed). Needs no
        descriptor."""

    def close(self) -> None:
        """Without a sync; one that is under way goes on."""


SYNCED: Final = ".synced"


class Files(Protocol):
    """Files in and below the node's folder, by name; absolute paths are taken as they are."""

    def read(self, name: str) -> bytes | None:
        """The whole file; None when there is none. Raises OSError."""

    def write_atomically(self, name: str, chunks: bytes | Iterable[bytes]) -> None:
        """Temporary file, fsync, rename, fsync of the folder. Raises OSError: the old file stays, unless
        only the last step failed."""

    def replace(self, name: str, data: bytes, *, durable: bool) -> None:
        """As write_atomically(), and quick where it need not be `durable`: then a killed process leaves a
        whole file, but a power cut may leave one that can't be read. What the disk had last is there in any
        case, at `name` + SYNCED. Raises OSError: the old file stays."""

    def sync_soon(self, name: str) -> None:
        """Makes a file, as it is now, outlast a power cut while the node goes on. A failure goes to
        World.report_error()."""

    def append(self, name: str, data: bytes) -> None:
        """Appends and fsyncs. Raises OSError."""

    def read_parts(self, name: str, part_bytes: int) -> Iterator[bytes]:
        """The file, so much at a time. Raises OSError, FileNotFoundError where there is none."""

    def size_bytes(self, name: str) -> int | None:
        """None when there is no such file. Raises OSError."""

    def truncate(self, name: str, size_bytes: int) -> None:
        """Cuts the end of a file away, and fsyncs. Raises OSError."""

    def rename(self, old: str, new: str) -> None:
        """What has the new name is replaced; lasts through a power cut. Raises OSError."""

    def make_folder(self, name: str) -> None:
        """Also where it is there already. Raises OSError."""

    def remove(self, name: str) -> None:
        """Also where there is none. Raises OSError."""

    def enter(self, folder: str) -> str:
        """Names are looked up in this folder from now on; its absolute path. Raises OSError."""

    def lock(self, name: str) -> bool:
        """Takes an exclusive lock for the life of the node; False when another process has it. Raises
        OSError.
        """


class ProgressCounter(Protocol):
    """What a forked child counts in its copy of memory, and tells its parent of."""

    keys_done: int

    def record_report(self, keys_done: int, cow_bytes: int) -> None:
        """`cow_bytes` is memory that the child does not share with its parent any more."""


class World(Protocol):
    """`keepalive_s`: new connections are probed when they have been silent for so long; 0 for never.
    `source_host`: our own connections leave from this address where they can; "" from any.

    An exception that leaves a callback goes to report_error(), and the World carries on. If the callback was
    an Endpoint's, its connection is aborted; if it took a child's chunk, the child fails.
    """

    random: random.Random
    keepalive_s: int
    source_host: str
    on_error: Callable[[str, Exception], None]
    on_rejected: Callable[[PortKind], bytes]
    """Called for a connection that is closed at once for lack of descriptors; returns what to send it."""

    def report_error(self, where: str, error: Exception) -> None:
        """Passes a caught exception to `on_error`. The simulator re-raises any that it did not inject, so
        that surviving errors hides no bugs."""

    @property
    def files(self) -> Files: ...

    @property
    def pid(self) -> int: ...

    def allow_descriptors(self, count: int) -> int:
        """Has the system allow so many open files and connections, or as many as it will: how many that
        is."""

    def now_ms(self) -> int: ...

    def unix_ms(self) -> int: ...

    def unix_us(self) -> int: ...

    def stopwatch_ns(self) -> int:
        """Nanoseconds since some moment or other; never goes back. For how long a command takes."""

    def secret(self, size_bytes: int) -> bytes:
        """Random bytes that nobody can guess."""

    def call_at(self, when_ms: int, callback: Callable[[], None]) -> Timer:
        """Calls back at now_ms() >= when_ms. Never raises: a process that has no memory left for a timer
        exits, because whatever relied on that timer would hang."""

    def use_tls(self, options: Options) -> None:
        """Has new connections by TLS go by the tls-* directives as they are now; those that stand stay.
        Raises TlsError: then all is as before."""

    def listen(
        self,
        host: str,
        port: int,
        accept: Callable[[], Endpoint],
        *,
        backlog: int = 511,
        tls: TlsPeerKind | None = None,
        kind: PortKind = "bus",
    ) -> Listener:
        """`host` "*" is every IPv4 address, "::*" every IPv6 one. Raises OSError (port in use)."""

    def around_reads(self, before: Callable[[], None], after: Callable[[], None]) -> None:
        """Has a world that reads from several connections in one go call these around that: `after`
        when nothing of what was written meanwhile has left yet. Others read from one at a time, and call
        neither."""

    def listen_unix(self, path: str, mode: int, accept: Callable[[], Endpoint]) -> Listener:
        """`mode` 0 leaves the permissions as the umask gives them. Raises OSError."""

    def connect(
        self,
        host: str,
        port: int,
        endpoint: Endpoint,
        *,
        timeout_ms: int = 5000,
        stall_ms: int = 0,
        by_tls: bool = False,
    ) -> None:
        """`stall_ms`: the connection ends when nothing of what was written arrives for so long (0: when the
        system gives it up)."""

    def read_soon(self, link: Link, /) -> bytes:
        """What comes by a connection within a millisecond, while all else waits; b"" when nothing does,
        or it cannot be waited for. Its endpoint is not told of it."""

    def address_towards(self, host: str, /) -> str:
        """Which of this machine's addresses it sends from to that one; "" where there is no way."""

    def resolve(self, name: str, done: Callable[[tuple[str, ...]], None]) -> None:
        """Looks a host's name up; done(its addresses) later, or done(()) where it has none."""

    def datagram(self, host: str, port: int, received: Callable[[bytes, str, int], None]) -> DatagramPort:
        """`host` as with listen. Raises OSError (port in use)."""

    def fork_stream(
        self,
        produce: Callable[[], Iterable[bytes]],
        chunk: Callable[[bytes], None],
        done: Callable[[str], None],
        account: ProgressCounter | None = None,
    ) -> Child:
        """Runs `produce` on a copy of this moment's memory (a forked child); hands over its chunks.

        `done("")` at the end, or done(why it failed). `account` is told about once a second, and at the end,
        how far the child is. Raises OSError where no child can be had.
        """

    def fork_save(
        self,
        name: str,
        produce: Callable[[], Iterable[bytes]],
        done: Callable[[str], None],
        account: ProgressCounter | None = None,
    ) -> Child:
        """The same into a file, written as `Files.write_atomically` does."""

    def open_append(self, name: str) -> AppendFile:
        """Opens a file at its end; made where there is none, which lasts through a power cut. Raises
        OSError.
        """

    def log(self, line: str) -> None: ...

    def usage(self) -> Usage: ...

    def set_oom_score(self, own: int, children: int, *, is_relative: bool) -> None:
        """How soon the system ends this process, and children yet to come, when memory runs out;
        `is_relative` to how it was before. Raises OSError."""

    def restore_oom_score(self) -> None:
        """As it was before. Raises OSError."""

    def reset_fork_stats(self) -> None:
        """Has usage() count them from 0 again."""

    def allocated(self, *, force: bool = False) -> Allocated:
        """What the process holds in memory, for used_memory; not always counted `force`, unless that is
        asked for."""

    def release_memory(self) -> None:
        """Gives freed memory back to the system."""

    def arm_watchdog(self, period_ms: int) -> None:
        """Has it logged where the process is, should this not be called again within so long. 0: not any
        more."""

    def stall(self, duration_us: int) -> None:
        """Lets the whole process stand still for so long, as DEBUG SLEEP asks for."""

    def stop(self, exit_code: int) -> None:
        """Ends the process (the real one: after its loop has written what is queued)."""

    def abort(self, exit_code: int) -> NoReturn:
        """Ends the process at once: nothing that is queued leaves it."""
