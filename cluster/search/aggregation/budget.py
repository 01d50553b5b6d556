"""Counts the work and the memory of one aggregation."""

from __future__ import annotations

from starling.cluster.search.aggregation.cursors import Cursors
from starling.cluster.spec.errors import CommandError

MAX_MEMORY_BYTES = 512 << 20
MAX_EVALUATED_BYTES = 16 << 20
BYTES_PER_WORK = 256
_WORK_PER_STEP = 1000


class Budget:
    """A unit of `work` is about a microsecond. All aggregations and cursors share one memory limit, so that
    many of them together cannot evict the data either.
    """

    def __init__(self, cursors: Cursors, maxmemory: int) -> None:
        self._cursors = cursors
        self._limit_bytes = min(MAX_MEMORY_BYTES, maxmemory // 4 or MAX_MEMORY_BYTES)
        self._held_bytes = 0
        self.work = 0

    def should_yield(self, work: int) -> bool:
        """Adds some work, and returns whether it completes a step."""
        self.work += work
        if self.work < _WORK_PER_STEP:
            return False
        self.work = 0
        return True

    def evaluate(self, size_bytes: int) -> None:
        """Counts a value inside an expression, which cannot yield and so needs a limit."""
        self.work += size_bytes // BYTES_PER_WORK
        if self.work > _WORK_PER_STEP + MAX_EVALUATED_BYTES // BYTES_PER_WORK:
            raise CommandError(f"An expression may process at most {MAX_EVALUATED_BYTES} bytes for each row")

    def hold(self, size_bytes: int) -> None:
        self._held_bytes += size_bytes
        self._cursors.memory_bytes += size_bytes
        if self._cursors.memory_bytes > self._limit_bytes:
            raise CommandError(
                f"Aggregations and cursors may use at most {self._limit_bytes} bytes of memory: "
                "load fewer fields, narrow the query or delete cursors"
            )

    def free(self, size_bytes: int) -> None:
        self._held_bytes -= size_bytes
        self._cursors.memory_bytes -= size_bytes

    def close(self) -> None:
        self.free(self._held_bytes)
