"""`OsWorld`, which does a node's real I/O (sockets, files, timers and fork)."""

from __future__ import annotations

import asyncio
import contextlib
import faulthandler
import os
import random
import resource
import secrets
import signal
import socket
import sys
import threading
import time
import traceback
from collections.abc import Callable, Coroutine, Iterable
from functools import partial
from typing import Any, NoReturn, TextIO
from weakref import WeakSet

from starling.cluster.node.os import slabs
from starling.cluster.node.os.acceptor import Acceptor
from starling.cluster.node.os.append import OsAppendFile
from starling.cluster.node.os.descriptors import RESERVE
from starling.cluster.node.os.event_loop import EventLoop
from starling.cluster.node.os.file_calls import OsFileCalls
from starling.cluster.node.os.files import OsFiles
from starling.cluster.node.os.fork import ForkedChild, into_file, into_pipe, partial_file_remover
from starling.cluster.node.os.log_outputs import open_log
from starling.cluster.node.os.memory import OsMemory, ResidentMemory
from starling.cluster.node.os.oom_score import OomScore
from starling.cluster.node.os.poller import SocketLink
from starling.cluster.node.os.readiness import borrowed
from starling.cluster.node.os.resolver import Resolver
from starling.cluster.node.os.sockets import (
    OsDatagramPort,
    address_towards,
    connected_socket,
    datagram_socket,
    set_stream_options,
    stream_socket,
    unix_socket,
)
from starling.cluster.node.os.store_thread import StoreThreads
from starling.cluster.node.os.system import INHERITS_SOCKET_OPTIONS, raise_descriptor_limit
from starling.cluster.node.os.timers import Timers
from starling.cluster.node.os.tls import reason_of
from starling.cluster.node.os.tls_link import TlsLink
from starling.cluster.node.os.tls_listener import TlsListener
from starling.cluster.node.os.tls_store import TlsStore
from starling.cluster.node.runtime.errors import error_text
from starling.cluster.node.world import Endpoint, Link, PortKind, ProgressCounter, TlsPeerKind, Wait
from starling.cluster.server.event_loop import LoopStatistics
from starling.cluster.server.host import Usage
from starling.cluster.server.memory_accounting import Allocated
from starling.cluster.server.tls_change import TlsChange
from starling.cluster.spec.options import ServerOptions
from starling.cluster.store.relocator import Relocator

_RUSAGE_THREAD = getattr(resource, "RUSAGE_THREAD", resource.RUSAGE_SELF)
"""Only some systems report the CPU time of one thread."""
_UNIX_BACKLOG = 511
_ACCEPTED_AT_ONCE = 100
_PAGE_IDLE_TICKS, _RELEASE_EVERY_MS = 5, 4
_EXTRA_DESCRIPTORS = 4096
"""How many file descriptors are requested beyond the clients', if the hard limit allows. They are for
cluster bus connections and pending TLS handshakes.
"""
_EXPENDABLE_KEPT = 3
"""So many unauthenticated connections of each kind are kept, or a full port would starve all the others."""
_OUTGOING_READS_MAX = 4
"""The most reads from an outgoing connection each time it is ready. A replica's connection to its primary
needs several, because it carries the writes of all the primary's clients.
"""


def _ignore(_chunk: bytes) -> None:
    """The output callback for a child that writes to a file, and so sends no chunks."""


class OsWorld:
    """Does a node's real I/O (sockets, files, timers and fork) on asyncio. The `World` protocol in
    node/world.py documents the methods. run() is the process's main loop.
    """

    def __init__(self, *, keepalive_s: int = 300) -> None:
        self.loop = EventLoop()
        self._keepalive_s = keepalive_s
        self._tcp_listeners: WeakSet[socket.socket] = WeakSet()
        self.source_host = ""
        self.pid = os.getpid()
        # Seed from system entropy, so that nodes started together get different run ids and node ids.
        self.random = random.Random(secrets.randbits(256))
        self.file_calls = OsFileCalls()
        self.files = OsFiles(self.file_calls)
        self.exit_code = 0
        self.stopwatch_ns = time.perf_counter_ns
        self.log_file: TextIO = sys.stdout
        self._resident = ResidentMemory()
        self._memory = OsMemory(self._count_handshakes, self._count_waiting)
        self.relocator: Relocator | None = self._memory.relocator
        self._is_releasing = False
        self._page_idle_ticks = 0
        self._children: WeakSet[ForkedChild] = WeakSet()
        self._oom_score = OomScore()
        self._forks = self._last_fork_us = 0
        self._system_memory_bytes = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE")
        self._listeners: list[Acceptor | TlsListener] = []
        self._tls_listeners: list[TlsListener] = []
        self._datagram_ports: WeakSet[OsDatagramPort] = WeakSet()
        self._tasks: set[asyncio.Task[None]] = set()
        self._tls = TlsStore()
        self._poller = self.loop.poller
        self._store_threads = StoreThreads(self._poller)
        timers = Timers(self.loop.timers, self.unix_ms(), self._exit_without_timer)
        # These are bound directly, so that the compiled build runs no interpreted code for them.
        self.now_ms, self.call_at, self.call_soon = timers.now_ms, timers.call_at, timers.call_soon
        self._resolver = Resolver(self.loop)
        self._record_latency: Callable[[str, int], None] = lambda _event, _spent_ns: None
        self.on_error: Callable[[str, Exception], None] = self._log_error
        self.expendable: list[dict[Any, Any]] = []
        self.on_rejected: Callable[[PortKind], bytes] = lambda _kind: b""
        self.on_fork: Callable[[str], None] = lambda _name: None
        """Runs in each forked child, with the name of the file that it writes, or "" for a pipe."""
        self.on_listen: Callable[[socket.socket], None] = lambda _sock: None
        """Runs for each TCP or UDP socket that is opened for listening."""
        self.loop.set_exception_handler(self._loop_failed)

    @property
    def keepalive_s(self) -> int:
        return self._keepalive_s

    @keepalive_s.setter
    def keepalive_s(self, seconds: int) -> None:
        self._keepalive_s = seconds
        for sock in self._tcp_listeners:
            set_stream_options(sock, seconds)

    def report_error(self, where: str, error: Exception) -> None:
        # Formatting a traceback needs memory, which may be the very thing that ran out.
        with contextlib.suppress(MemoryError):
            self.on_error(where, error)

    def _log_error(self, where: str, error: Exception) -> None:
        self.log(f"Unhandled error in {where}: {''.join(traceback.format_exception(error))}")

    def _loop_failed(self, loop: asyncio.AbstractEventLoop, context: dict[str, Any]) -> None:
        error = context.get("exception")
        if isinstance(error, Exception):
            self.report_error(context.get("where", "a callback"), error)
        else:
            loop.default_exception_handler(context)

    def run(self) -> int:
        """Runs the event loop until stop() is called, and returns the exit code."""
        try:
            self.loop.run_forever()
        finally:
            self.close()
        return self.exit_code

    def report_timings(self, loop: LoopStatistics, record_latency: Callable[[str, int], None]) -> None:
        self._poller.statistics, self._record_latency = loop, record_latency

    def _exit_without_timer(self) -> None:
        self.log("Out of memory allocating a timer. Exiting.")
        self.abort(1)

    def maintain(self) -> None:
        RESERVE.maintain()
        self._page_idle_ticks += 1
        is_due = self._page_idle_ticks >= _PAGE_IDLE_TICKS
        if is_due or self._is_releasing or self._memory.heap.is_releasing:
            self._memory.heap.release_some()
        if is_due and not self._is_releasing:
            slabs.mark_idle_pages()
            self._release_pages()

    def _release_pages(self) -> None:
        """Releases, in steps, the free pages that were not needed during the last interval."""
        self._is_releasing, self._page_idle_ticks = slabs.release_some(), 0
        if self._is_releasing:
            self.call_at(self.now_ms() + _RELEASE_EVERY_MS, self._release_pages)

    def close(self) -> None:
        """Closes all sockets and the event loop. This object cannot be used afterwards."""
        for task in asyncio.all_tasks(self.loop):
            task.cancel()
        for listener in self._listeners:
            listener.close()
        self._poller.close()
        self._store_threads.close()
        self._resident.close()
        self.loop.run_until_complete(asyncio.sleep(0))
        self.loop.close()

    def log_to(self, path: str) -> None:
        """Appends future log lines to a file, or to stdout if `path` is "". Raises OSError."""
        self.log_file = open(path, "a", 1, opener=open_log) if path else sys.stdout  # noqa: SIM115

    def allow_descriptors(self, count: int) -> int:
        # Data clients, relayed clients and those of sentinel-port may each reach maxclients.
        return min(count, raise_descriptor_limit(3 * count + _EXTRA_DESCRIPTORS))

    def reserve_descriptors(self, *, has_bus: bool) -> None:
        """Sets spare descriptors aside for the rest of the process's life: see os/descriptors.py."""
        limit, _ = resource.getrlimit(resource.RLIMIT_NOFILE)
        RESERVE.resize(sys.maxsize if limit == resource.RLIM_INFINITY else limit, has_bus=has_bus)

    def on_signal(self, number: signal.Signals, callback: Callable[[], None]) -> None:
        """Runs `callback` on the loop for a signal, even one before the loop starts."""

        # add_signal_handler() would lose it once the CPU timer of a slow command has filled the wakeup pipe.
        def schedule(*_args: object) -> None:
            with contextlib.suppress(RuntimeError):  # The loop may have been closed.
                self.loop.call_soon_threadsafe(callback)

        signal.signal(number, schedule)
        signal.siginterrupt(number, False)  # noqa: FBT003

    def unix_ms(self) -> int:
        return time.time_ns() // 1_000_000

    def unix_us(self) -> int:
        return time.time_ns() // 1_000

    def has_input(self) -> bool:
        return bool(self._poller.poll_set.poll(0, 1))

    def secret(self, size_bytes: int) -> bytes:
        return secrets.token_bytes(size_bytes)

    def use_tls(self, options: ServerOptions, *, is_automatic: bool = False) -> TlsChange:
        return self._tls.load(options, is_automatic=is_automatic)

    def listen(
        self,
        host: str,
        port: int,
        accept: Callable[[], Endpoint],
        *,
        backlog: int = 511,
        tls: TlsPeerKind | None = None,
        kind: PortKind = "bus",
    ) -> Acceptor | TlsListener:
        sock = stream_socket(host, port, backlog)
        self.on_listen(sock)
        set_stream_options(sock, self.keepalive_s)
        self._tcp_listeners.add(sock)

        def prepare(descriptor: int) -> Endpoint:
            if not INHERITS_SOCKET_OPTIONS:
                with borrowed(descriptor) as accepted:
                    set_stream_options(accepted, self.keepalive_s)
            return accept()

        if tls is None:
            return self._serve(sock, accept, kind)
        rejected = partial(self._rejected, kind)
        listener = TlsListener(
            self._poller, sock, prepare, partial(self._tls.incoming, tls), kind, rejected, self._reclaim
        )
        self.expendable.extend((listener.silent, listener.queued, listener.handshakes))
        self._tls_listeners.append(listener)
        self._listeners.append(listener)
        return listener

    def around_reads(self, before: Callable[[], None], after: Callable[[], None]) -> None:
        self._poller.before, self._poller.after = before, after

    def run_as_batch(self, serve: Callable[[], None]) -> None:
        self._poller.run_as_batch(serve)

    def listen_unix(self, path: str, mode: int, accept: Callable[[], Endpoint]) -> Acceptor:
        return self._serve(unix_socket(path, mode, _UNIX_BACKLOG), accept, "clients")

    def _rejected(self, kind: PortKind) -> bytes:
        return self.on_rejected(kind)

    def _reclaim(self) -> bool:
        group = max(self.expendable, key=len, default=None)
        if group is None or len(group) <= _EXPENDABLE_KEPT:
            return False
        oldest = next(iter(group))
        oldest.abort()
        group.pop(oldest, None)
        return True

    def _serve(self, sock: socket.socket, accept: Callable[[], Endpoint], kind: PortKind) -> Acceptor:
        adopt = partial(self._poller.adopt, accept)

        def prepare_and_adopt(descriptor: int, peer_name: object) -> None:
            with borrowed(descriptor) as accepted:
                set_stream_options(accepted, self.keepalive_s)
            adopt(descriptor, peer_name)

        rejected = partial(self._rejected, kind)
        listener = Acceptor(
            self._poller,
            sock,
            adopt if INHERITS_SOCKET_OPTIONS or sock.family == socket.AF_UNIX else prepare_and_adopt,
            at_once=_ACCEPTED_AT_ONCE,
            kind=kind,
            rejected=rejected,
            reclaim=self._reclaim,
        )
        self._listeners.append(listener)
        return listener

    def _count_waiting(self) -> int:
        return sum([each.waiting_count for each in self._tls_listeners]) if self._tls_listeners else 0

    def _count_handshakes(self) -> int:
        return sum([len(each.handshakes) for each in self._tls_listeners]) if self._tls_listeners else 0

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
        self._run(self._connect(host, port, endpoint, timeout_ms, stall_ms, by_tls=by_tls))

    def transfer(self, link: Link, endpoint: Endpoint) -> None:
        assert isinstance(link, SocketLink)
        link.transfer(endpoint)

    def read_soon(self, link: Link) -> bytes:
        return link.read_soon() if type(link) is SocketLink else b""

    def address_towards(self, host: str) -> str:
        found = self._resolver.known(host)
        # The bus sends to a name over IPv4.
        return address_towards(min(found, key=lambda each: ":" in each.host).host) if found else ""

    def _run(self, work: Coroutine[Any, Any, None]) -> None:
        """Starts a task and keeps a reference to it, because the event loop holds tasks only weakly."""
        task = self.loop.create_task(work)
        self._tasks.add(task)
        task.add_done_callback(self._task_ended)

    def _task_ended(self, task: asyncio.Task[None]) -> None:
        self._tasks.discard(task)
        if not task.cancelled():
            task.result()  # Any exception propagates to the loop's exception handler.

    async def _connect(
        self, host: str, port: int, endpoint: Endpoint, timeout_ms: int, stall_ms: int, *, by_tls: bool
    ) -> None:
        ends_s = self.loop.time() + timeout_ms / 1000
        link: SocketLink
        try:
            async with asyncio.timeout_at(ends_s):
                sock, peer = await connected_socket(self._resolver, self.source_host, host, port)
            with sock:
                set_stream_options(sock, self.keepalive_s, stall_ms)
                if by_tls:
                    context, left_s = self._tls.outgoing(), ends_s - self.loop.time()
                    link = TlsLink(
                        self._poller, sock.fileno(), peer, endpoint, context, left_s, _OUTGOING_READS_MAX
                    )
                else:
                    link = SocketLink(self._poller, sock.fileno(), peer, endpoint, _OUTGOING_READS_MAX)
                sock.detach()
        except (OSError, OverflowError) as error:
            endpoint.closed("Connection timed out" if isinstance(error, TimeoutError) else reason_of(error))
        except Exception as error:
            # The endpoint must get either connected() or closed(), or it would never retry.
            self.report_error("an outgoing connection", error)
            endpoint.closed(error_text(error))
        else:
            link.begin()

    def resolve(self, name: str, done: Callable[[tuple[str, ...]], None]) -> None:
        self._resolver.resolve(name, lambda found: done(tuple(each.host for each in found)))

    def datagram(self, host: str, port: int, received: Callable[[bytes, str, int], None]) -> OsDatagramPort:
        sock = datagram_socket(host, port)
        self.on_listen(sock)
        datagram_port = OsDatagramPort(self.loop, self._resolver, sock, received)
        self._datagram_ports.add(datagram_port)
        return datagram_port

    def poll_datagrams(self) -> None:
        """Handles the waiting datagrams directly, while a slow command blocks the event loop."""
        for port in list(self._datagram_ports):
            port.poll()

    def poll_links(self, endpoint_types: tuple[type, ...]) -> None:
        """Reads and flushes the connections of `endpoint_types`, while a slow command blocks the loop."""
        self._poller.poll(endpoint_types)

    def fork_stream(
        self,
        produce: Callable[[], Iterable[bytes]],
        chunk: Callable[[bytes], None],
        done: Callable[[str], None],
        progress: ProgressCounter | None = None,
    ) -> ForkedChild:
        produce = self._as_child(produce)
        return self._counted(ForkedChild(self.loop, produce, into_pipe, chunk, done, progress))

    def fork_save(
        self,
        name: str,
        produce: Callable[[], Iterable[bytes]],
        done: Callable[[str], None],
        progress: ProgressCounter | None = None,
    ) -> ForkedChild:
        produce, write = self._as_child(produce, name), into_file(self.files, name)
        remove_partial_file = partial_file_remover(name)

        def clean(pid: int) -> None:
            began_ns = time.perf_counter_ns()
            remove_partial_file(pid)
            self._record_latency("rdb-unlink-temp-file", time.perf_counter_ns() - began_ns)

        return self._counted(ForkedChild(self.loop, produce, write, _ignore, done, progress, clean))

    def _as_child(
        self, produce: Callable[[], Iterable[bytes]], name: str = ""
    ) -> Callable[[], Iterable[bytes]]:
        def begin() -> Iterable[bytes]:
            with contextlib.suppress(OSError):
                self._oom_score.enter_child()
            self.on_fork(name)
            return produce()

        return begin

    def has_child(self) -> bool:
        return any(child.is_running for child in self._children)

    def _counted(self, child: ForkedChild) -> ForkedChild:
        self._children.add(child)
        self._forks += 1
        self._last_fork_us = child.fork_us
        self._record_latency("fork", child.fork_us * 1000)
        return child

    def open_append(self, name: str, *, durable: bool = True) -> OsAppendFile:
        return OsAppendFile(self.files, self.in_background, self._store_threads, name, durable=durable)

    def in_background(self, work: Callable[[], None], done: Callable[[Exception | None], None]) -> Wait:
        ended = threading.Event()
        unreported: list[Exception | None] = []

        def report() -> None:
            if unreported:
                done(unreported.pop())

        def run() -> None:
            failure = None
            try:
                work()
            except Exception as error:
                failure = error
            unreported.append(failure)
            ended.set()
            with contextlib.suppress(RuntimeError):  # The loop may have been closed.
                self.loop.call_soon_threadsafe(report)

        def wait(timeout_ms: int | None) -> None:
            ended.wait(None if timeout_ms is None else timeout_ms / 1000)
            report()

        self.files.calls.start_thread(run)
        return wait

    def log(self, line: str) -> None:
        # A node must keep running, and be able to shut down, even if the log's disk is full or its pipe is
        # closed.
        with contextlib.suppress(OSError, MemoryError):
            try:
                self.log_file.write(line + "\n")
            except UnicodeEncodeError:
                self.log_file.write(line.encode("ascii", "backslashreplace").decode() + "\n")
            self.log_file.flush()

    def arm_watchdog(self, period_ms: int) -> None:
        if period_ms:
            faulthandler.dump_traceback_later(period_ms / 1000, file=self.log_file)
        else:
            faulthandler.cancel_dump_traceback_later()

    def stall(self, duration_us: int) -> None:
        time.sleep(duration_us / 1_000_000)

    def usage(self) -> Usage:
        own = resource.getrusage(resource.RUSAGE_SELF)
        children = resource.getrusage(resource.RUSAGE_CHILDREN)
        thread = resource.getrusage(_RUSAGE_THREAD)
        return Usage(  # Keywords would double the cost.
            self._resident.size_bytes(),
            self._system_memory_bytes,
            own.ru_stime,
            own.ru_utime,
            children.ru_stime,
            children.ru_utime,
            self._forks,
            self._last_fork_us,
            thread.ru_stime,
            thread.ru_utime,
        )

    def set_oom_score(self, own: int, children: int, *, is_relative: bool) -> None:
        self._oom_score.set(own, children, is_relative=is_relative)

    def restore_oom_score(self) -> None:
        self._oom_score.restore()

    def reset_fork_stats(self) -> None:
        self._forks = self._last_fork_us = 0

    def allocated(self, *, force: bool = False) -> Allocated:
        return self._memory.allocated(force=force)

    def release_memory(self) -> None:
        self._memory.release()

    def stop(self, exit_code: int) -> None:
        self.exit_code = exit_code
        # Stop in a later loop iteration, so that output queued in this one is still sent.
        self.loop.call_later(0.001, self.loop.stop)

    def abort(self, exit_code: int) -> NoReturn:
        with contextlib.suppress(OSError):
            self.log_file.flush()
        if exit_code < 0:
            signal.signal(-exit_code, signal.SIG_DFL)
            os.kill(os.getpid(), -exit_code)
        os._exit(exit_code)
