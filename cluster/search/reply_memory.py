"""Counts the replies that are being built in steps, which no client's buffer limit sees yet."""

from __future__ import annotations

from collections.abc import Callable

from starling.cluster.spec.errors import CommandError

_SMALL_BYTES = 1 << 20


class ReplyMemory:
    def __init__(self, limit_bytes: Callable[[], int]) -> None:
        self.size_bytes = 0
        self._limit_bytes = limit_bytes

    def hold(self, size_bytes: int) -> None:
        """Counts a reply during a pause, or raises CommandError. A small or lone reply always fits."""
        if (
            size_bytes > _SMALL_BYTES
            and self.size_bytes
            and self.size_bytes + size_bytes > self._limit_bytes()
        ):
            raise CommandError("TRYAGAIN Too many large search results are being built at once")
        self.size_bytes += size_bytes

    def release(self, size_bytes: int) -> None:
        self.size_bytes -= size_bytes
