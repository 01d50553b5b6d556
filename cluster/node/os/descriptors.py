"""Spare file descriptors, so that connections can never use up the ones that a node needs itself.

Redis lowers maxclients to `ulimit -n` minus 32, but that is not enough. TLS handshakes, bus links, metrics
scrapes and clients that are about to be rejected hold descriptors too. Another process can also lower the
limit.

The node therefore keeps spare descriptors open on /dev/null, and closes one whenever a call fails with
EMFILE. Opening a file may use the last spare. A new connection is closed again if it would leave too few
spares for more important uses.
"""

from __future__ import annotations

import contextlib
import errno
import os
import resource
from collections.abc import Callable
from typing import Final, Literal, TypeVar

from starling.cluster.node.world import PortKind

_T = TypeVar("_T")

SPARES: Final = 12
BUS_SPARES_MAX: Final = 64
_UNUSED = 2
"""The number of descriptors left free for code that opens files by itself: imports, the resolver, OpenSSL and
tracebacks.
"""
_AMPLE = 256
"""While all connections have descriptors this far below the limit, there is no shortage to probe for."""
_FLOOR = 4
"""The number of spare descriptors that only files may use: enough to replace nodes.conf while the AOF
switches files.
"""
_SPARES_REQUIRED: Final = {"bus": SPARES, "outgoing": 8, "metrics": 6}
"""Maps each kind of connection to the number of spare file descriptors that it must leave unused. A new
connection that leaves fewer is closed.

Every kind leaves at least 6, which a fork needs for its pipes. Client connections are not listed, because
they may use no spares at all.
"""


class DescriptorReserve:
    """Spare descriptors on /dev/null, closed one by one when the process runs out. resize() opens them."""

    def __init__(self) -> None:
        self._size = self._highest = self._limit = 0
        self._spares: list[int] = []

    def resize(self, limit: int, *, has_bus: bool) -> None:
        """Sizes and fills the pool for a process that may have `limit` descriptors."""
        size = SPARES + (min(BUS_SPARES_MAX, limit // 8) if has_bus else 0)
        self._size = min(size, limit // 4)
        while len(self._spares) > self._size:
            self._release()
        self.refill()

    def forget(self) -> None:
        """Empties the pool without closing it, for a child that closes all inherited descriptors."""
        self._size, self._spares = 0, []

    def open(self, create: Callable[[], _T]) -> _T:
        """Calls `create`, a function that opens a file or socket, and returns its result. Each time it fails
        for lack of file descriptors, one spare descriptor is closed and the call is retried, until none are
        left.

        May be called from any thread. Other exceptions from `create` propagate.
        """
        while True:
            try:
                return create()
            except OSError as error:
                if error.errno not in (errno.EMFILE, errno.ENFILE) or not self._release():
                    raise

    def admits(self, kind: PortKind | Literal["outgoing"], descriptor: int) -> bool:
        """Whether enough spare descriptors are left to keep a newly opened socket of this kind."""
        self._highest = max(self._highest, descriptor)
        if self._is_ample():
            return True
        self.refill()
        # sentinel-port may use half of the bus's spares, so that it answers while the data ports are full.
        required = (
            (self._size + SPARES) // 2 if kind == "sentinel" else _SPARES_REQUIRED.get(kind, self._size)
        )
        return len(self._spares) >= min(self._size, required)

    def _is_ample(self) -> bool:
        return len(self._spares) >= self._size and self._highest + _AMPLE <= self._limit

    def maintain(self) -> None:
        """Notices a lowered limit, and refills the pool during and after a shortage."""
        self._limit, _ = resource.getrlimit(resource.RLIMIT_NOFILE)
        if not self._is_ample():
            self.refill()

    def refill(self) -> None:
        """Reopens as many spare descriptors as possible, while leaving _UNUSED descriptors free."""
        if not self._size:
            return
        self._limit, _ = resource.getrlimit(resource.RLIMIT_NOFILE)
        with contextlib.suppress(OSError):
            while len(self._spares) < self._size + _UNUSED:
                # Unlike dup(), open() also reserves an entry in the system-wide file table (ENFILE).
                self._spares.append(os.open(os.devnull, os.O_RDONLY | os.O_CLOEXEC))
        for _ in range(_UNUSED):
            if len(self._spares) > min(_FLOOR, self._size):
                self._release()

    def _release(self) -> bool:
        try:
            os.close(self._spares.pop())
        except IndexError:
            return False
        return True


RESERVE: Final = DescriptorReserve()
"""The process-wide pool of spare file descriptors."""


def open_file(path: str | os.PathLike[str], flags: int, mode: int = 0o666) -> int:
    """Like os.open(), but uses a spare descriptor if none is left. Also works as open()'s `opener`."""
    return RESERVE.open(lambda: os.open(path, flags | os.O_CLOEXEC, mode))
