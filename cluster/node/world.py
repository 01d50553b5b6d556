"""`World`, the interface through which a node does all I/O. node/os implements it with asyncio and the
operating system, and tools/sim simulates it.

All events arrive as callbacks. `unix_ms()` is the wall clock. `now_ms()` is a monotonic clock that starts at
the Unix time of startup; timers and gossip use it.
"""

from __future__ import annotations

import random
from collections.abc import Callable, Iterable, Iterator
from typing import Any, Final, Literal, NamedTuple, NoReturn, Protocol

from starling.cluster.node.attachment import Attachment
from starling.cluster.server.event_loop import LoopStatistics
from starling.cluster.server.host import SocketState, Usage
from starling.cluster.server.memory_accounting import Allocated
from starling.cluster.server.tls_change import TlsChange
from starling.cluster.spec.options import ServerOptions
from starling.cluster.store.relocator import Relocator

BY_SIGNAL: Final = "terminated by signal "
STOPPED: Final = f"{BY_SIGNAL}10"
"""The exit reason of a child that was killed on purpose, which is not a failure.

Like Redis, Starling uses SIGUSR1 (10) for that.
"""


TlsPeerKind = Literal["clients", "members"]
"""The kind of peer that a TLS listener accepts. Cluster members must always present a certificate; for
clients, `tls-auth-clients` decides.
"""

PortKind = Literal["clients", "sentinel", "bus", "metrics"]
"""The purpose of a listening port. When descriptors run short, clients are rejected first."""


TLS_FAILED: Final = "SSL: "
"""The prefix of a close reason that comes from TLS, such as a version mismatch or a rejected certificate."""

REFUSED: Final = "Connection refused"
"""The close reason if nothing listens at the address."""


Wait = Callable[[int | None], None]
"""Blocks the event loop until background work has ended, for at most so many milliseconds (None: no limit).
If the work has ended, its `done` callback has been called by the time this returns.
"""


class TlsError(Exception):
    """The tls-* directives cannot be applied. The message names the problem."""


class Timer(Protocol):
    def cancel(self) -> None: ...


class IdleTimes(NamedTuple):
    """How long ago the kernel last sent data, received data, and received any packet on a connection."""

    output_ms: int
    input_ms: int
    packet_ms: int


class Link(Protocol):
    """A TCP, TLS or Unix socket connection."""

    @property
    def peer_address(self) -> tuple[str, int]: ...

    @property
    def local_address(self) -> tuple[str, int]: ...

    def write(self, data: bytes | bytearray, /) -> None:
        """Queues `data` for sending. The caller must not modify a bytearray afterwards."""

    def close(self) -> None:
        """Closes the connection after sending the queued data."""

    def abort(self) -> None:
        """Closes the connection immediately and discards the queued data."""

    def pause_reading(self) -> None: ...

    def resume_reading(self) -> None: ...

    def unsent_bytes(self) -> int: ...

    def socket_state(self) -> SocketState: ...

    def is_flushed(self) -> bool:
        """Returns whether all output has left this machine, or never can."""

    def is_broken(self) -> bool:
        """Returns whether the connection is reset or closed. Only a write shows that the peer has closed."""

    def is_closing(self) -> bool:
        """Returns whether either side has ended the connection, even if that has not been read yet."""

    def idle_times(self) -> IdleTimes | None:
        """Returns None if the system does not report them."""


class Endpoint(Protocol):
    """Receives a connection's events. `closed` is called exactly once, even if `connected` never was."""

    def connected(self, link: Link, /) -> None: ...

    def received(self, data: bytes, /) -> None: ...

    def closed(self, reason: str, /) -> None: ...


class HalfCloseEndpoint(Endpoint, Protocol):
    """A connection handler that may still have data to send after the peer shuts down its sending side. It
    gets a peer_closed() call and closes the connection itself; other handlers' connections are closed
    automatically.
    """

    def peer_closed(self) -> None: ...


class Listener(Protocol):
    @property
    def port(self) -> int: ...

    def close(self) -> None: ...


class DatagramPort(Protocol):
    @property
    def port(self) -> int: ...

    def send(self, data: bytes, host: str, port: int) -> None:
        """Sends a datagram without any delivery guarantee. Never raises."""

    def close(self) -> None: ...


class Child(Protocol):
    """A forked child. Its `done` callback is called exactly once, however the child ends."""

    @property
    def pid(self) -> int: ...

    def pause_reading(self) -> None:
        """Stops reading the child's output, to apply backpressure."""

    def resume_reading(self) -> None: ...

    def kill(self) -> None:
        """Kills the child process. When this returns, the child writes nothing more and its partial file is
        removed. Its completion callback then receives the reason STOPPED, unless the child had already
        finished.
        """


class AppendFile(Protocol):
    """A file opened for appending."""

    @property
    def size_bytes(self) -> int: ...

    @property
    def is_syncing(self) -> bool:
        """Whether a background fsync has yet to return. A busy event loop calls `done` later."""

    def read(self, start: int, size_bytes: int) -> bytes:
        """Returns up to so many bytes. Raises OSError."""

    def is_at(self, directory: str, name: str, size_bytes: int) -> bool:
        """Returns whether a process that starts in `directory` would find this file as `name`, with at least
        this size. If `directory` has been moved away, that start fails instead. Raises OSError.
        """

    def hold(self) -> Callable[[], None]:
        """Keeps the file usable for a thread, even after close(), until the returned function is called."""

    def write(self, data: bytes | bytearray) -> None:
        """Appends data, which survives kill -9 but maybe not a power cut. On OSError, none of it remains."""

    def sync(self) -> None:
        """Fsyncs the file, so that its contents survive a power cut. Raises OSError."""

    def sync_soon(self, done: Callable[[str], None]) -> None:
        """Fsyncs in the background without a new descriptor, then calls `done` with "" or an error."""

    def store_soon(
        self,
        data: bytearray,
        attachments: list[Attachment],
        done: Callable[[Exception | None, bool], None],
    ) -> None:
        """Appends data and fsyncs the file, both in the background. `done` gets the error, after
        which none of the data remains, and whether the write itself succeeded. Until then, nothing else may
        be written. Closing the file cancels the call of `done`. Raises OSError if nothing could be started.

        At most two attachments are written after the fsync, if it succeeds and their files are open.
        """

    def await_store(self, timeout_ms: int | None) -> None:
        """The `Wait` for store_soon()."""

    def close(self) -> None:
        """Closes the file without an fsync. A background fsync that is in progress continues."""


class Files(Protocol):
    """File operations. Relative names are resolved against the node's working directory. Only the owner can
    use a file or directory that they create.
    """

    def read(self, name: str) -> bytes | None:
        """Returns a file's contents, or None if it does not exist. Raises OSError."""

    def write_atomically(self, name: str, chunks: bytes | Iterable[bytes], *, private: bool = True) -> None:
        """Writes a temporary file, fsyncs it, renames it to `name` and fsyncs the directory. On OSError the
        old file remains, unless only the last step failed. Without `private`, it keeps the old permissions.
        """

    def replace(self, name: str, data: bytes, *, durable: bool) -> None:
        """Replaces a file's contents atomically, and fsyncs it only if `durable` is set.

        Without the fsync, the write survives a killed process, but a power cut may leave the file missing,
        empty, torn or older. On OSError the old file remains.
        """

    def sync(self, name: str) -> None:
        """Fsyncs a file or directory, and the directory that holds it. Raises OSError."""

    def sync_folder(self, name: str) -> None:
        """Fsyncs a directory, so that the names in it survive a power cut. Raises OSError."""

    def synced_bytes(self, name: str) -> int | None:
        """Returns how much of an appended file was fsynced; a power cut may make it too low. Returns None if
        that is unknown, as for a copy or on a file system without extended attributes.
        """

    def read_parts(self, name: str, part_bytes: int) -> Iterator[bytes]:
        """Reads a file in chunks of `part_bytes`. Raises OSError, including FileNotFoundError."""

    def read_range(self, name: str, start: int, end: int) -> bytes:
        """Returns as much of this part of a file as exists. Raises OSError, including FileNotFoundError."""

    def size_bytes(self, name: str) -> int | None:
        """Returns a file's size, or None if it does not exist. Raises OSError."""

    def free_bytes(self) -> int | None:
        """Returns the free space of the working directory's disk, or None if unknown. Never raises."""

    def changed_ns(self, name: str) -> int:
        """Returns the Unix time of the last change to a file's inode, or 0 for no file. Raises OSError."""

    def inode(self, name: str) -> tuple[str, str]:
        """Returns two texts. Writing or replacing the file changes the first, and a chmod, a chown or a hard
        link the second. Raises OSError.
        """

    def truncate(self, name: str, size_bytes: int) -> None:
        """Truncates a file and fsyncs it. Raises OSError."""

    def rename(self, old: str, new: str, *, durable: bool = True) -> None:
        """Renames a file, replacing any file named `new`. `durable` fsyncs both names. Raises OSError."""

    def make_folder(self, name: str, *, durable: bool = True) -> None:
        """Creates a directory unless it exists. `durable` fsyncs its name. Raises OSError."""

    def is_exposed(self, name: str) -> bool:
        """Whether the group or other users have permissions on a file or directory. Raises OSError."""

    def make_private(self, name: str) -> None:
        """Removes those permissions, and updates changed_ns() even if there were none. Raises OSError."""

    def remove(self, name: str, *, frees_now: bool = False) -> None:
        """Removes a file if it exists. A power cut may bring it back. Without `frees_now`, a thread frees
        the space of a large file. Raises OSError.
        """

    def enter(self, folder: str) -> str:
        """Changes the working directory and returns its absolute path. Raises OSError."""

    def lock(self, name: str) -> bool:
        """Locks a file until exit, or returns False if another process holds the lock. Raises OSError."""

    def reserve(self, name: str) -> Callable[[], None] | None:
        """Reserves a name in the working directory until exit, and returns a function that releases it
        earlier. Returns None if another process has reserved it. Raises OSError.
        """

    def names(self) -> list[str]:
        """Returns the sorted names in the working directory. Raises OSError."""


class ProgressCounter(Protocol):
    """Progress that a forked child counts in its own copy of memory and reports to its parent."""

    keys_done: int

    def record_report(self, keys_done: int, cow_bytes: int) -> None:
        """Stores a child's report in the parent. `cow_bytes` is the child's copy-on-write memory."""


class World(Protocol):
    """The interface for all of a node's I/O: network, files, clocks and child processes. It has a real and a
    simulated implementation.

    `keepalive_s` is the TCP keepalive time for new connections; 0 disables it. `source_host` is the preferred
    source address for outgoing connections; "" means any.

    An exception that escapes a callback is passed to report_error(), and the event loop keeps running. If the
    callback was handling a connection, that connection is aborted. If it was handling a forked child's
    output, the child fails.
    """

    random: random.Random
    keepalive_s: int
    source_host: str
    on_error: Callable[[str, Exception], None]
    expendable: list[dict[Any, Any]]
    """Ordered sets of unauthenticated connections, oldest first. If a new connection finds no descriptor, the
    first of the largest set is removed, and its abort() is called.
    """
    on_rejected: Callable[[PortKind], bytes]
    """Called when a connection is rejected for lack of descriptors.

    Returns the bytes to send before closing.
    """

    def report_error(self, where: str, error: Exception) -> None:
        """Passes a caught exception to the `on_error` callback, which logs it. The simulator re-raises any
        exception that it did not inject itself, so that error recovery cannot hide a bug from the tests.
        """

    @property
    def files(self) -> Files: ...

    @property
    def pid(self) -> int: ...

    def allow_descriptors(self, count: int) -> int:
        """Tries to raise the open file limit to `count`. Returns `count`, or the limit if that is lower."""

    def now_ms(self) -> int: ...

    def unix_ms(self) -> int: ...

    def unix_us(self) -> int: ...

    def stopwatch_ns(self) -> int:
        """A monotonic nanosecond counter with an arbitrary origin, for measuring durations."""

    def secret(self, size_bytes: int) -> bytes:
        """Returns cryptographically secure random bytes."""

    def has_input(self) -> bool:
        """Returns whether a connection or thread waits for the event loop. It costs a system call."""

    def call_at(self, when_ms: int, callback: Callable[[], None]) -> Timer:
        """Calls `callback` once now_ms() >= when_ms. Never raises: if there is no memory for a timer, the
        process exits, because the code waiting for that timer would hang.
        """

    def call_soon(self, callback: Callable[[], None]) -> None:
        """Calls `callback` once the current batch of socket reads is over and its output is sent. Unlike a
        timer, this lets no other connection in between. Outside a batch, it is a timer that is due now.
        """

    def use_tls(self, options: ServerOptions, *, is_automatic: bool = False) -> TlsChange:
        """Applies the current tls-* directives to new connections; established connections stay open. On
        TlsError the previous settings remain. An automatic reload also raises it if the new files would fail
        in a role in which the current ones work.
        """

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
        """Listens on TCP. `host` "*" means all IPv4 addresses and "::*" all IPv6 ones. Raises OSError."""

    def around_reads(self, before: Callable[[], None], after: Callable[[], None]) -> None:
        """Registers callbacks that run before and after each batch of socket reads. `after` runs before any
        data written during the batch is sent. An implementation that does not batch reads calls neither.
        """

    def run_as_batch(self, serve: Callable[[], None]) -> None:
        """Treats requests that come from no socket as a batch of reads. Call it only outside a batch. After
        an exception, the connections with unsent output are aborted.
        """

    def listen_unix(self, path: str, mode: int, accept: Callable[[], Endpoint]) -> Listener:
        """Opens a Unix socket listener. If `mode` is 0, the umask sets the permissions. Raises OSError."""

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
        """Starts opening a TCP connection, whose events go to the handler `endpoint`. The connection is
        closed if sent data stays unacknowledged for `stall_ms`; 0 uses the system default.
        """

    def transfer(self, link: Link, endpoint: Endpoint, /) -> None:
        """Gives an open connection to another handler, which gets connected() and all later events."""

    def read_soon(self, link: Link, /) -> bytes:
        """Blocks for up to a millisecond to read from a connection, and returns the bytes instead of passing
        them to its handler. Returns b"" if nothing arrives or the connection does not support this, as with
        TLS.
        """

    def address_towards(self, host: str, /) -> str:
        """Returns the local address used for sending to `host`, or "" if there is no route."""

    def resolve(self, name: str, done: Callable[[tuple[str, ...]], None]) -> None:
        """Resolves a host name in the background and passes its addresses, possibly none, to `done`."""

    def datagram(self, host: str, port: int, received: Callable[[bytes, str, int], None]) -> DatagramPort:
        """Opens a UDP socket. `host` is interpreted as in listen(). Raises OSError."""

    def fork_stream(
        self,
        produce: Callable[[], Iterable[bytes]],
        chunk: Callable[[bytes], None],
        done: Callable[[str], None],
        progress: ProgressCounter | None = None,
    ) -> Child:
        """Forks a child that runs the `produce` function, and passes the bytes that it yields to the `chunk`
        callback in the parent.

        The `done` callback receives "" on success or an error message. `progress` is updated about once a
        second and at the end. Raises OSError if the fork fails.
        """

    def fork_save(
        self,
        name: str,
        produce: Callable[[], Iterable[bytes]],
        done: Callable[[str], None],
        progress: ProgressCounter | None = None,
    ) -> Child:
        """Forks a child that runs the `produce` function and saves the bytes that it yields atomically as the
        file `name`. The `done` callback receives "" on success or an error message. Raises OSError if the
        fork fails.
        """

    def open_append(self, name: str, *, durable: bool = True) -> AppendFile:
        """Opens a file for appending, or creates it. `durable` fsyncs a new file's name. Raises OSError."""

    def in_background(self, work: Callable[[], None], done: Callable[[Exception | None], None]) -> Wait:
        """Runs blocking file work on a thread. Later, the event loop calls `done` with the exception that
        `work` raised, or None.

        `work` may use `files`, open_append() and its files, but no other state of the node. Jobs run in any
        order, so nothing else may write or close a job's files until `done`. An exit does not wait for jobs.
        """

    def log(self, line: str) -> None: ...

    def usage(self) -> Usage: ...

    def set_oom_score(self, own: int, children: int, *, is_relative: bool) -> None:
        """Sets oom_score_adj for this process and its future children. With `is_relative`, the values are
        added to the original score. Raises OSError.
        """

    def restore_oom_score(self) -> None:
        """Restores the original oom_score_adj. Raises OSError."""

    def report_timings(self, loop: LoopStatistics, record_latency: Callable[[str, int], None]) -> None:
        """Makes the event loop count its cycles in `loop`. `record_latency` receives the name and the
        nanoseconds of each latency event, such as a fork.
        """

    def reset_fork_stats(self) -> None:
        """Resets the fork counters that usage() reports."""

    def allocated(self, *, force: bool = False) -> Allocated:
        """Returns the allocator's statistics for used_memory, possibly cached unless `force` is set."""

    @property
    def relocator(self) -> Relocator | None:
        """What moves allocations for active defragmentation, or None if the allocator does not support it."""

    def has_child(self) -> bool:
        """Returns whether a forked child shares this process's memory."""

    def maintain(self) -> None:
        """Reopens spare descriptors and releases some unused memory. Called ten times a second."""

    def release_memory(self) -> None:
        """Returns freed memory to the operating system."""

    def arm_watchdog(self, period_ms: int) -> None:
        """Logs a stack trace unless it is called again within `period_ms`. 0 disables the watchdog."""

    def stall(self, duration_us: int) -> None:
        """Blocks the whole process, as DEBUG SLEEP does."""

    def stop(self, exit_code: int) -> None:
        """Stops the process after the event loop has sent its queued output."""

    def abort(self, exit_code: int) -> NoReturn:
        """Exits immediately, without sending queued output."""
