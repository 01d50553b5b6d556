"""The cached clock that commands and the data store read instead of the system time, so tests can
replace it.
"""

from __future__ import annotations

from collections.abc import Callable


class Clock:
    """Caches the unix time in milliseconds. The node calls refresh() once per socket read.

    `stopwatch_ns()` is a monotonic nanosecond counter, to be used only for measuring durations.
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
        """Updates `now_ms` from the time source and returns it."""
        self.now_ms = self._unix_ms()
        return self.now_ms
