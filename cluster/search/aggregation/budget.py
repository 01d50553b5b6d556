"""Counts the work and the memory of one aggregation."""

from __future__ import annotations

from starling.cluster.search.reply_memory import ReplyMemory, refuse_if_large
from starling.cluster.spec.errors import CommandError

MAX_EVALUATED_BYTES = 16 << 20
BYTES_PER_WORK = 256
_WORK_PER_STEP = 1000


class Budget:
    """A unit of `work` is about a microsecond."""

    def __init__(self, memory: ReplyMemory) -> None:
        self.memory = memory
        self._limit_bytes = memory.limit_bytes()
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
        self.memory.row_bytes += size_bytes
        if self.memory.row_bytes > self._limit_bytes:
            raise CommandError(
                f"Aggregations and cursors may use at most {self._limit_bytes} bytes of memory: "
                "load fewer fields, narrow the query or delete cursors"
            )
        if self.memory.row_bytes + self.memory.size_bytes > self._limit_bytes:
            refuse_if_large(self._held_bytes)

    def free(self, size_bytes: int) -> None:
        self._held_bytes -= size_bytes
        self.memory.row_bytes -= size_bytes

    def close(self) -> None:
        self.free(self._held_bytes)
