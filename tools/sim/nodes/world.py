"""Implements `cluster.node.world.World`, a node's interface to the OS, with simulated time and I/O."""

from __future__ import annotations

import contextlib
import errno
import math
import random
from collections import deque
from collections.abc import Callable, Iterable
from functools import partial
from typing import Any, NoReturn

from greenlet import getcurrent, greenlet

from starling.cluster.node.runtime.errors import RESOURCE_ERRORS, error_text
from starling.cluster.node.world import STOPPED, Endpoint, Link, PortKind, ProgressCounter, TlsPeerKind, Wait
from starling.cluster.scripting.time_slices import SLICE_NS, TimeSlicer
from starling.cluster.server.event_loop import LoopStatistics
from starling.cluster.server.host import Usage
from starling.cluster.server.memory_accounting import Allocated
from starling.cluster.server.tls_change import TlsChange
from starling.cluster.spec.options import ServerOptions
from starling.tools.sim.clock import ScheduledEvent, Simulation
from starling.tools.sim.nodes.disk import DiskCall, SimDisk
from starling.tools.sim.nodes.files import SimAppendFile, SimFiles
from starling.tools.sim.nodes.injection import is_injected
from starling.tools.sim.nodes.network import Network, SimEndpoint, SimLink

_WILDCARDS = ("*", "0.0.0.0")
_CHUNK_BYTES = 1 << 16
_FORK_CHUNK_US = 1000
_SLOW_CHILD_US = 20_000
_FAILED_CONNECT_US = 100
_DISK_US = 20_000
_THREAD_STEP_US = 50
_LOOP_READINGS = 1000
"""A script that has read the clock this often at one instant is looping. Its time slices then take time."""
_SCRIPT_SLICE_MS = 50

__all__ = ["NO_ALLOCATIONS", "ProcessEnded", "SimAppendFile", "SimChild", "SimDisk", "SimWorld"]

NO_ALLOCATIONS = Allocated(0, 0)
"""The memory usage that simulated nodes report. It is zero because they share one process, and runs must be
deterministic.
"""


class SimListener:
    """A handle for a simulated listening TCP port or bound UDP port. close() releases the port."""

    def __init__(self, unbind: Callable[[], None], port: int) -> None:
        self._unbind = unbind
        self.port = port

    def close(self) -> None:
        self._unbind()


class SimDatagrams(SimListener):
    """A simulated UDP socket that is bound to a port and can send datagrams."""

    def __init__(self, world: SimWorld, host: str, port: int, unbind: Callable[[], None]) -> None:
        super().__init__(unbind, port)
        self._world = world
        self._host = host

    def send(self, data: bytes, host: str, port: int) -> None:
        if not self._world.errors.reason("datagram.send"):
            self._world.network.send_datagram(data, (self._host, self.port), (host, port))


class _GuardedEndpoint:
    """Wraps a connection's handler, and aborts the connection if the handler raises or a read error is
    injected.

    A node on real sockets behaves the same way.
    """

    def __init__(self, world: SimWorld, endpoint: Endpoint) -> None:
        self._world = world
        self._endpoint = endpoint
        self._link: Link
        self._has_failed = False

    def connected(self, link: Link) -> None:
        self._link = link
        self._guard(self._endpoint.connected, link)

    def received(self, data: bytes) -> None:
        if self._has_failed or self._world.errors.reason("link.read"):
            self._abort()
        else:
            self._guard(self._endpoint.received, data)

    def peer_closed(self) -> None:
        self._guard(getattr(self._endpoint, "peer_closed", self._link.close))

    def closed(self, reason: str) -> None:
        self._endpoint.closed(reason)

    def _guard(self, handler: Callable[..., None], *args: object) -> None:
        try:
            handler(*args)
        except Exception as error:
            self._world.report_error("a connection", error)
            self._abort()

    def _abort(self) -> None:
        if not self._has_failed:
            self._has_failed = True
            self._link.abort()


class _Unaccepted(SimEndpoint):
    """A connection for which accept() failed: it is closed, and the node never sees it."""

    def connected(self, link: Link) -> None:
        link.abort()


class SimChild:
    """A simulated forked child, as for BGSAVE. Its whole output is computed at fork time, so that later
    writes do not affect it, and is then delivered in chunks.
    """

    pid = 2

    def __init__(
        self,
        world: SimWorld,
        chunks: list[bytes],
        chunk: Callable[[bytes], None],
        done: Callable[[str], None],
        *,
        writes_file: bool = False,
        delay_ms: int = 0,
    ) -> None:
        """The `chunk` callback gets each piece of the simulated child's output. At the end, `done` gets an
        error message, or "" on success. The output begins after `delay_ms`.

        Set `writes_file` if `chunk` simulates the child writing to a file. An I/O error in `chunk` is then
        only passed to `done`, and is not also reported as an internal error of the node.
        """
        self._world = world
        self._writes_file = writes_file
        self._chunks = deque(chunks)
        self._chunk = chunk
        self._done = done
        self._paused = False
        self._failure = ""
        self._ready_us = world.simulation.now_us + delay_ms * 1000
        self._schedule()

    def pause_reading(self) -> None:
        self._paused = True

    def resume_reading(self) -> None:
        if self._paused:
            self._paused = False
            self._schedule()

    def kill(self) -> None:
        self._chunks.clear()
        self._failure = STOPPED

    def _schedule(self) -> None:
        self._world.later(_FORK_CHUNK_US, "child", self._step)

    def _step(self) -> None:
        if self._paused:
            return
        if not self._chunks:
            self._done(self._failure)
            return
        late_ms = (self._world.simulation.now_us - self._ready_us) // 1000
        if late_ms < 0 or (self._writes_file and self._world.disk.delays("sync", late_ms)):
            self._world.later(_SLOW_CHILD_US, "child", self._step)  # In steps, so that kill() ends it soon.
            return
        try:
            self._failure = self._world.errors.reason("child")
            if not self._failure:
                self._chunk(self._chunks.popleft())
        except Exception as error:
            self._failure = error_text(error)
            if not (self._writes_file and isinstance(error, RESOURCE_ERRORS)):
                self._world.report_error("a child's output", error)
        if self._failure:
            self._chunks.clear()
        self._schedule()


class ProcessEnded(BaseException):
    """Unwinds the stack of a simulated process that has aborted or lost power."""


class _Thread(greenlet):  # type: ignore[misc]
    """A simulated thread, which waits for the disk without blocking its node."""

    call: tuple[DiskCall, int] | None = None
    """The system call in progress, and when it began."""
    next_step: ScheduledEvent


class SimWorld:
    """The simulated operating system of one node process: its clock, sockets, files and forks.

    Faults are injected with kill(), pause() and resume().
    """

    pid = 1
    keepalive_s = 0
    source_host = ""

    def __init__(self, simulation: Simulation, network: Network, host: str, disk: SimDisk, run: int) -> None:
        """`run` is the number of times that a node has started on this machine. It gives each restart a
        different random seed.
        """
        self.simulation = simulation
        self.network = network
        self.host = host
        self.links: list[SimLink] = []
        self.random = random.Random(f"{simulation.seed} {host} {run}")
        self.errors = disk.errors
        self.on_error: Callable[[str, Exception], None] = lambda _where, _error: None
        self.expendable: list[dict[Any, Any]] = []
        self.on_rejected: Callable[[PortKind], bytes] = lambda _kind: b""
        self.on_log: Callable[[str], None] = lambda _line: None
        self.exit_code: int | None = None
        self.lines: list[str] = []
        self.disk = disk
        disk.power_fails = partial(self.abort, 137)
        self.files = SimFiles(self)
        self._blockable: greenlet | None = None
        """The callback in progress, if it began while the disk had a fault."""
        self.is_blocked = False
        self._script_readings = 0
        self.is_paused = False
        self._held: deque[Callable[[], None]] = deque()

    @property
    def alive(self) -> bool:
        """Whether the process has not exited yet."""
        return self.exit_code is None

    # Fault injection

    def kill(self) -> None:
        """Kills the process like kill -9: no more callbacks run, and its ports and streams are closed."""
        self._end(137)

    def pause(self) -> None:
        """Pauses the simulated process like SIGSTOP. Its timer and socket callbacks are queued until
        resume().
        """
        self.is_paused = True

    def resume(self) -> None:
        """Resumes the process like SIGCONT, and runs the queued callbacks in order."""
        self.is_paused = False
        self._run_held()

    def _run_held(self) -> None:
        while self._held and not (self.is_paused or self.is_blocked):
            self.run(self._held.popleft())

    def run(self, action: Callable[[], None]) -> None:
        """Runs a timer or socket callback of the simulated process. The callback is queued while the process
        is paused or waits for its disk, and dropped if the process is dead.
        """
        if not self.alive:
            return
        if self.is_paused or self.is_blocked:
            self._held.append(action)
            return
        if self.disk.fault is not None and not self._blockable:
            self._blockable = greenlet(partial(self.run, action))
            self._continue(self._blockable)
            return
        if self._script_readings < _LOOP_READINGS:
            self._script_readings = 0
        try:
            action()
        except ProcessEnded:
            pass
        except Exception as error:
            self.report_error("a callback", error)

    def _continue(self, where: greenlet) -> None:
        """Runs the callback in progress until it ends or blocks."""
        callback = self._blockable
        assert callback is not None
        result = where.switch()
        while not (callback.dead or self.is_blocked):
            # A script's greenlet has returned to the one that created it, instead of to this callback.
            result = callback.switch(result)

    def is_main_thread(self) -> bool:
        return not isinstance(getcurrent(), _Thread)

    def use_disk(self, call: DiskCall) -> None:
        """Blocks the caller for as long as a system call takes, and raises its error if it fails."""
        if not self.alive:
            raise ProcessEnded  # The cleanup code of a dead process must not reach the disk.
        began_ms = self.now_ms()
        if isinstance(thread := getcurrent(), _Thread):
            # Even on a healthy disk, other events can come between a thread's system calls.
            thread.call = (call, began_ms)
            self._step_later(thread, _THREAD_STEP_US)
            assert thread.parent is not None
            thread.parent.switch()
            if not self.alive:
                raise ProcessEnded
        elif self.disk.delays(call):
            self._block(lambda: self.disk.delays(call, self.now_ms() - began_ms))
        if error := self.disk.fault_error(call):
            raise error

    def _block(self, is_waiting: Callable[[], bool]) -> None:
        """Suspends the running callback in a system call, while the rest of the simulation continues."""
        blocked, callback, simulation = getcurrent(), self._blockable, self.simulation
        if not callback or callback.parent is None:
            return

        def wake() -> None:
            self._continue(blocked)
            self._run_held()

        self.is_blocked = True
        while self.alive and (self.is_paused or is_waiting()):
            simulation.after(_DISK_US, self.host, "disk", wake)
            callback.parent.switch()
        self.is_blocked = False
        if not self.alive:
            raise ProcessEnded

    def _is_delayed(self, thread: _Thread) -> bool:
        return thread.call is not None and self.disk.delays(thread.call[0], self.now_ms() - thread.call[1])

    def _step(self, thread: _Thread) -> None:
        """Completes a thread's system call, and runs the thread until its next one."""
        thread.call, thread.parent = None, getcurrent()
        thread.switch()

    def _step_later(self, thread: _Thread, delay_us: int) -> None:
        def step() -> None:
            if self.alive and (self.is_paused or self._is_delayed(thread)):
                self._step_later(thread, _DISK_US)
            else:
                self._step(thread)

        thread.next_step = self.simulation.after(delay_us, self.host, "thread", step)

    def _wait_for(self, thread: _Thread, timeout_ms: int | None) -> None:
        end_ms = math.inf if timeout_ms is None else self.now_ms() + timeout_ms
        while not thread.dead:
            if self._is_delayed(thread):
                self._block(lambda: self._is_delayed(thread) and self.now_ms() < end_ms)
                if thread.dead or (timeout_ms is not None and self._is_delayed(thread)):
                    break
            thread.next_step.cancel()
            self._step(thread)
        if not self.alive:
            raise ProcessEnded

    def after_sync(self, end: Callable[[], None], waited_us: int = 0) -> None:
        """Calls `end` once the disk has completed another thread's fsync, even if the node is blocked."""
        if not self.alive:
            return
        if waited_us and not self.disk.delays("sync", waited_us // 1000):
            with contextlib.suppress(ProcessEnded):
                end()
        else:
            again = partial(self.after_sync, end, waited_us + _DISK_US)
            self.simulation.after(_DISK_US, self.host, "fsync", again)

    def _write_in_child(self, name: str, data: bytes) -> None:
        """Writes a file without blocking the node: the child has already waited for the disk."""
        blockable, self._blockable = self._blockable, None
        try:
            self.files.write_atomically(name, data)
        finally:
            self._blockable = blockable

    def later(self, delay_us: int, what: str, action: Callable[[], None]) -> ScheduledEvent:
        """Schedules a callback of this process after `delay_us`."""

        def due() -> None:
            event = self.simulation.current  # It can still be cancelled while the process is paused.
            self.run(lambda: None if event.cancelled else action())

        return self.simulation.after(delay_us, self.host, what, due)

    def _end(self, exit_code: int) -> None:
        if not self.alive:
            return
        self.exit_code = exit_code
        self.network.drop_process(self)
        self.disk.locks.clear()
        for link in list(self.links):
            link.owner_died()

    # The World interface

    def report_error(self, where: str, error: Exception) -> None:
        if not is_injected(error):
            raise error
        self.on_error(where, error)

    def allow_descriptors(self, count: int) -> int:
        return count

    def now_ms(self) -> int:
        return self.simulation.now_ms

    unix_ms = now_ms

    def unix_us(self) -> int:
        return self.simulation.now_us

    def stopwatch_ns(self) -> int:
        current = getcurrent()
        if current.parent is not None and current is not self._blockable and type(current) is not _Thread:
            self._script_readings += 1
            if self._script_readings >= _LOOP_READINGS:
                return self.simulation.now_us * 1000 + SLICE_NS
        return self.simulation.now_us * 1000

    def secret(self, size_bytes: int) -> bytes:
        return self.random.randbytes(size_bytes)

    def call_at(self, when_ms: int, callback: Callable[[], None]) -> ScheduledEvent:
        if self._script_readings and isinstance(getattr(callback, "__self__", None), TimeSlicer):
            when_ms += _SCRIPT_SLICE_MS
        return self.later(max(0, when_ms * 1000 - self.simulation.now_us), "timer", callback)

    def call_soon(self, callback: Callable[[], None]) -> None:
        self.call_at(self.now_ms(), callback)

    def use_tls(self, options: ServerOptions, *, is_automatic: bool = False) -> TlsChange:
        """Does nothing, because the simulated network has no TLS."""
        del options, is_automatic
        return TlsChange()

    def listen(
        self,
        host: str,
        port: int,
        accept: Callable[[], Endpoint],
        *,
        backlog: int = 511,
        tls: TlsPeerKind | None = None,
        kind: PortKind = "bus",
    ) -> SimListener:
        del backlog, tls, kind
        self.errors.check("listen")

        def guarded() -> Endpoint:
            return _Unaccepted() if self.errors.reason("accept") else _GuardedEndpoint(self, accept())

        return SimListener(self.network.bind_stream(self, self._bind_address(host), port, guarded), port)

    def around_reads(self, before: Callable[[], None], after: Callable[[], None]) -> None:
        """Ignores the hooks that a real event loop calls before and after each batch of socket reads. The
        simulator reads one connection at a time.
        """

    def run_as_batch(self, serve: Callable[[], None]) -> None:
        serve()

    def listen_unix(self, path: str, mode: int, accept: Callable[[], Endpoint]) -> SimListener:
        del mode, accept
        raise OSError(errno.EOPNOTSUPP, "Operation not supported", path)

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
        del by_tls
        if failure := self.errors.reason("connect"):
            self.later(_FAILED_CONNECT_US, "connect failed", lambda: endpoint.closed(failure))
        else:
            self.network.connect(self, (host, port), _GuardedEndpoint(self, endpoint), timeout_ms, stall_ms)

    def transfer(self, link: Link, endpoint: Endpoint, /) -> None:
        assert isinstance(link, SimLink)
        link.transfer(_GuardedEndpoint(self, endpoint))

    def read_soon(self, _link: Link, /) -> bytes:
        """Always returns b"". On real sockets, this method blocks briefly for data on one connection. In the
        simulator, no time passes while a node's code runs, so no data could arrive.
        """
        return b""

    def address_towards(self, _host: str, /) -> str:
        return "" if self.errors.reason("address_towards") else self.host

    def resolve(self, name: str, done: Callable[[tuple[str, ...]], None]) -> None:
        host = None if self.errors.reason("resolve") else self.network.names.get(name)
        self.call_at(
            self.now_ms() + self.network.lookup_ms, lambda: done((host,) if host is not None else ())
        )

    def datagram(self, host: str, port: int, received: Callable[[bytes, str, int], None]) -> SimDatagrams:
        self.errors.check("datagram")
        own = self._bind_address(host)
        unbind = self.network.bind_datagrams(self, own, port, received)
        return SimDatagrams(self, own, port, unbind)

    def _bind_address(self, host: str) -> str:
        if host in _WILDCARDS:
            return self.host
        if host != self.host:
            raise OSError(errno.EADDRNOTAVAIL, "Cannot assign requested address")
        return host

    def fork_stream(
        self,
        produce: Callable[[], Iterable[bytes]],
        chunk: Callable[[bytes], None],
        done: Callable[[str], None],
        progress: ProgressCounter | None = None,
    ) -> SimChild:
        self.errors.check("fork_stream")
        data = _produced(produce, progress)
        chunks = [data[at : at + _CHUNK_BYTES] for at in range(0, len(data), _CHUNK_BYTES)]
        return SimChild(self, chunks, chunk, done)

    def fork_save(
        self,
        name: str,
        produce: Callable[[], Iterable[bytes]],
        done: Callable[[str], None],
        progress: ProgressCounter | None = None,
    ) -> SimChild:
        self.errors.check("fork_save")
        data = _produced(produce, progress)
        write = partial(self._write_in_child, name)
        delay_ms = self.disk.rewrite_ms if "aof" in name else 0
        return SimChild(self, [data], write, done, writes_file=True, delay_ms=delay_ms)

    def open_append(self, name: str, *, durable: bool = True) -> SimAppendFile:
        return SimAppendFile(self, name, durable=durable)

    def in_background(self, work: Callable[[], None], done: Callable[[Exception | None], None]) -> Wait:
        unreported: list[Exception | None] = []

        def report() -> None:
            if unreported:
                done(unreported.pop())

        def run() -> None:
            failure = None
            try:
                if self.alive:
                    work()
            except ProcessEnded:
                return
            except Exception as error:
                if not isinstance(error, RESOURCE_ERRORS) and not is_injected(error):
                    raise
                failure = error
            unreported.append(failure)
            self.later(0, "thread done", report)

        def wait(timeout_ms: int | None) -> None:
            self._wait_for(thread, timeout_ms)
            report()

        thread = _Thread(run)
        self._step_later(thread, _THREAD_STEP_US)
        return wait

    def log(self, line: str) -> None:
        self.simulation.note(self.host, line)
        self.lines.append(line)
        self.on_log(line)

    def arm_watchdog(self, period_ms: int) -> None:
        """Does nothing, because code takes no simulated time and cannot stall the event loop."""

    def stall(self, duration_us: int) -> None:
        self.pause()
        self.simulation.after(duration_us, self.host, "awake", self.resume)

    def usage(self) -> Usage:
        self.errors.check("usage")
        return Usage(0, 0, 0, 0.0, 0.0, 0.0, 0.0, 0, 0)

    def set_oom_score(self, own: int, children: int, *, is_relative: bool) -> None:
        """Simulates setting oom_score_adj. It changes nothing, but can fail with an injected error."""
        del own, children, is_relative
        self.errors.check("set_oom_score")

    def restore_oom_score(self) -> None:
        """Does nothing, because the simulator never changes oom_score_adj."""

    def report_timings(self, loop: LoopStatistics, record_latency: Callable[[str, int], None]) -> None:
        """Does nothing, because simulated callbacks and forks take no time."""

    def reset_fork_stats(self) -> None:
        """Does nothing, because the simulator keeps no fork statistics."""

    def allocated(self, *, force: bool = False) -> Allocated:
        del force
        self.errors.check("allocated")
        return NO_ALLOCATIONS

    @property
    def relocator(self) -> None:
        return None

    def has_child(self) -> bool:
        return False  # A simulated child has its whole output at once.

    def maintain(self) -> None:
        pass

    def release_memory(self) -> None:
        pass

    def stop(self, exit_code: int) -> None:
        # Delay the exit, so that data already written is delivered before the streams close.
        self.later(1_000, "exit", lambda: self._end(exit_code))

    def abort(self, exit_code: int) -> NoReturn:
        self._end(exit_code)
        raise ProcessEnded


def _produced(produce: Callable[[], Iterable[bytes]], progress: ProgressCounter | None) -> bytes:
    """Runs a simulated forked child's `produce` function to completion, and returns all its output.

    The child's copy-on-write size is reported to `progress` as 0.
    """
    data = b"".join(produce())
    if progress is not None:
        progress.record_report(progress.keys_done, 0)
    return data
