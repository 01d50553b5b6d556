"""Implements `cluster.node.world.World`, a node's interface to the OS, with simulated time and I/O."""

from __future__ import annotations

import errno
import random
from collections import deque
from collections.abc import Callable, Iterable
from functools import partial
from typing import Any

from starling.cluster.node.runtime.errors import RESOURCE_ERRORS, error_text
from starling.cluster.node.world import STOPPED, Endpoint, Link, PortKind, ProgressCounter, TlsPeerKind
from starling.cluster.server.event_loop import LoopStatistics
from starling.cluster.server.host import Usage
from starling.cluster.server.memory_accounting import Allocated
from starling.cluster.server.tls_change import TlsChange
from starling.cluster.spec.options import ServerOptions
from starling.tools.sim.clock import Simulation
from starling.tools.sim.nodes.disk import SimDisk
from starling.tools.sim.nodes.files import SimAppendFile, SimFiles
from starling.tools.sim.nodes.network import Network, SimEndpoint, SimLink
from starling.tools.sim.nodes.scheduler import Scheduler

_WILDCARDS = ("*", "0.0.0.0")
_CHUNK_BYTES = 1 << 16
_FORK_CHUNK_US = 1000
_SLOW_CHILD_US = 20_000
_FAILED_CONNECT_US = 100

__all__ = ["NO_ALLOCATIONS", "SimAppendFile", "SimChild", "SimDisk", "SimWorld"]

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


class _Backlogged(_GuardedEndpoint):
    """A connection to a paused node, which chooses the handler only when it runs again."""

    def __init__(self, world: SimWorld, accept: Callable[[], Endpoint]) -> None:
        super().__init__(world, _Unaccepted())
        self._accept = accept

    def connected(self, link: Link) -> None:
        self._endpoint = self._accept()
        super().connected(link)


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


class SimWorld(Scheduler):
    """The simulated operating system of one node process: its clock, sockets, files and forks."""

    keepalive_s = 0
    source_host = ""

    def __init__(self, simulation: Simulation, network: Network, host: str, disk: SimDisk, run: int) -> None:
        """`run` is the number of times that a node has started on this machine. It gives each restart a
        different random seed.
        """
        super().__init__(simulation, host, disk)
        self.network = network
        self.links: list[SimLink] = []
        self.random = random.Random(f"{simulation.seed} {host} {run}")
        self.expendable: list[dict[Any, Any]] = []
        self.on_rejected: Callable[[PortKind], bytes] = lambda _kind: b""
        self.on_log: Callable[[str], None] = lambda _line: None
        self.lines: list[str] = []
        self.files = SimFiles(self)

    def _end(self, exit_code: int) -> None:
        if not self.alive:
            return
        super()._end(exit_code)
        self.network.drop_process(self)
        self.disk.locks.clear()
        for link in list(self.links):
            link.owner_died()

    def _write_in_child(self, name: str, data: bytes) -> None:
        """Writes a file without blocking the node: the child has already waited for the disk."""
        blockable, self._blockable = self._blockable, None
        try:
            self.files.write_atomically(name, data)
        finally:
            self._blockable = blockable

    # The World interface

    def allow_descriptors(self, count: int) -> int:
        return count

    def secret(self, size_bytes: int) -> bytes:
        return self.random.randbytes(size_bytes)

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
            if self.errors.reason("accept"):
                return _Unaccepted()
            return _Backlogged(self, accept) if self.is_paused else _GuardedEndpoint(self, accept())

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
        return SimAppendFile(self, self.files, name, durable=durable)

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
        return Usage(0, 0, 0.0, 0.0, 0.0, 0.0, 0, 0)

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


def _produced(produce: Callable[[], Iterable[bytes]], progress: ProgressCounter | None) -> bytes:
    """Runs a simulated forked child's `produce` function to completion, and returns all its output.

    The child's copy-on-write size is reported to `progress` as 0.
    """
    data = b"".join(produce())
    if progress is not None:
        progress.record_report(progress.keys_done, 0)
    return data
