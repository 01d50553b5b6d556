"""Counts the working memory of a node's queries and cursors, and the work of each step."""

from __future__ import annotations

from collections.abc import Callable

from starling.cluster.spec.errors import CommandError

MAX_EVALUATED_BYTES = 16 << 20
BYTES_PER_WORK = 256
_WORK_PER_STEP = 1000

_SMALL_BYTES = 1 << 20
"""A running query that holds less is neither refused nor stopped."""
_BITMAP_BYTES_MAX = 64 << 20
"""pyroaring ends the process if it cannot allocate memory, so this limit holds without `maxmemory` too."""
_DEFAULT_LIMIT_BYTES = 1 << 30
_MAXMEMORY_SHARE = 4


class QueryMemory:
    """The one account of all queries and cursors. Like clients' buffers, it does not count toward
    `maxmemory`, so that no read evicts a key.
    """

    def __init__(self, maxmemory: Callable[[], int]) -> None:
        self.size_bytes = self.bitmap_bytes = 0
        """The second is the part that pyroaring takes from malloc."""
        self.running: dict[Budget, None] = {}
        """The queries that have paused and need no other node to end, oldest first."""
        self.receiving: dict[Budget, None] = {}
        """The same for those that receive large parts from shards."""
        self._maxmemory = maxmemory

    def limit_bytes(self) -> int:
        return max(self._maxmemory() // _MAXMEMORY_SHARE or _DEFAULT_LIMIT_BYTES, _SMALL_BYTES)

    def is_full(self) -> bool:
        return len(self.running) > 0 and self.size_bytes > self.limit_bytes()

    def refusal(self) -> CommandError:
        return CommandError(
            f"Queries and cursors may use at most {self.limit_bytes()} bytes of memory: "
            "load fewer fields, narrow the query or delete cursors"
        )


class Budget:
    """One query's part of the account. A unit of `work` is about a microsecond."""

    def __init__(self, memory: QueryMemory) -> None:
        self.memory = memory
        self.work = self.held_bytes = self.bitmap_bytes = self._result_bytes = 0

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

    def add(self, size_bytes: int) -> None:
        """Counts memory that cannot be refused."""
        self.held_bytes += size_bytes
        self.memory.size_bytes += size_bytes

    def hold(self, size_bytes: int) -> None:
        """Counts memory, and raises CommandError if that is too much."""
        self.add(size_bytes)
        working_bytes = self.held_bytes - self._result_bytes
        if working_bytes > _SMALL_BYTES and working_bytes > self.memory.limit_bytes():
            raise self.memory.refusal()

    def hold_result(self, size_bytes: int) -> None:
        """For what has a limit of its own, such as a page and its reply."""
        self._result_bytes += size_bytes
        self.add(size_bytes)

    def hold_part(self, size_bytes: int) -> None:
        """For a shard's reply, which cannot wait. The oldest request is never refused, so one always ends."""
        self.hold_result(size_bytes)
        memory = self.memory
        if self.held_bytes > _SMALL_BYTES:
            memory.receiving[self] = None
            if memory.size_bytes > memory.limit_bytes() and next(iter(memory.receiving)) is not self:
                raise CommandError("TRYAGAIN Too many large search results are being built at once")

    def must_wait(self) -> bool:
        """Once half of the account is in use, only the oldest of the large queries goes on."""
        memory = self.memory
        if self.held_bytes <= _SMALL_BYTES or 2 * memory.size_bytes <= memory.limit_bytes():
            return False
        for each in memory.running:
            if each.held_bytes > _SMALL_BYTES:
                return each is not self and self in memory.running
        return False

    def hold_bitmap(self, ids: object) -> None:
        size_bytes = ids.__sizeof__()
        self.bitmap_bytes += size_bytes
        self.memory.bitmap_bytes += size_bytes
        if self.bitmap_bytes > _BITMAP_BYTES_MAX:
            raise CommandError("ERR The query has too many broad alternatives to score. Use SORTBY or fewer")
        self.hold(size_bytes)

    def free(self, size_bytes: int) -> None:
        self.add(-size_bytes)

    def close(self) -> None:
        self.free(self.held_bytes)
        self.memory.receiving.pop(self, None)
        self.memory.bitmap_bytes -= self.bitmap_bytes
        self.bitmap_bytes = self._result_bytes = 0
