"""The time as the engine and what is below it see it."""

from __future__ import annotations

from collections.abc import Callable


class Clock:
    """Holds the unix time in milliseconds, as it was at the last look(): the node has one for each read of a
    socket.

    `stopwatch_ns()` gives nanoseconds since some moment or other, for durations only: it never goes back.
    """

    __slots__ = ("_unix_ms", "now_ms", "stopwatch_ns")

    def __init__(
        self,
        now_ms: int = 0,
        stopwatch_ns: Callable[[], int] = lambda: 0,
        unix_ms: Callable[[], int] = lambda: 0,
    ) -> None:
        self.now_ms = now_ms
        self.stopwatch_ns = stopwatch_ns
        self._unix_ms = unix_ms

    def refresh(self) -> int:
        """What time it is."""
        self.now_ms = self._unix_ms()
        return self.now_ms
