"""Limits the memory of the results that have not reached a client's buffer yet."""

from __future__ import annotations

from collections.abc import Callable

from starling.cluster.spec.errors import CommandError

_SMALL_BYTES = 1 << 20
_DEFAULT_LIMIT_BYTES = 1 << 30
_MAXMEMORY_SHARE = 4


class ReplyMemory:
    """All queries and cursors of a node share one limit, so that many together cannot evict the data."""

    def __init__(self, maxmemory: Callable[[], int]) -> None:
        self.size_bytes = 0
        """The replies that are being built. Like clients' buffers, they do not count toward `maxmemory`."""
        self.row_bytes = 0
        """The rows and groups of aggregations and cursors, which do count."""
        self._maxmemory = maxmemory

    def limit_bytes(self) -> int:
        return self._maxmemory() // _MAXMEMORY_SHARE or _DEFAULT_LIMIT_BYTES

    def hold(self, size_bytes: int) -> None:
        """Counts a reply during a pause, or raises CommandError. A small or lone reply always fits."""
        if self.size_bytes and self.size_bytes + self.row_bytes + size_bytes > self.limit_bytes():
            refuse_if_large(size_bytes)
        self.size_bytes += size_bytes

    def release(self, size_bytes: int) -> None:
        self.size_bytes -= size_bytes


def refuse_if_large(size_bytes: int) -> None:
    if size_bytes > _SMALL_BYTES:
        raise CommandError("TRYAGAIN Too many large search results are being built at once")
