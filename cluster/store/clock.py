"""The cached clock that commands and the data store read instead of the system time, so tests can
replace it.
"""

from __future__ import annotations

from collections.abc import Callable


class Clock:
    """Caches the time. The node calls refresh() once per socket read.

    `now_ms` is the Unix time, which can jump. It is only for expiry, and for timestamps that are reported or
    stored. Timeouts, deadlines and ages use `monotonic_ms()`.

    `stopwatch_ns()` is a monotonic nanosecond counter, to be used only for measuring durations.
    """

    __slots__ = ("_monotonic_ms", "_read_monotonic_ms", "_unix_ms", "now_ms", "stopwatch_ns")

    def __init__(
        self,
        now_ms: int = 0,
        stopwatch_ns: Callable[[], int] = lambda: 0,
        unix_ms: Callable[[], int] = lambda: 0,
        monotonic_ms: Callable[[], int] = lambda: 0,
    ) -> None:
        self.now_ms = now_ms
        self.stopwatch_ns = stopwatch_ns
        self._unix_ms = unix_ms
        self._read_monotonic_ms = monotonic_ms
        self._monotonic_ms = monotonic_ms()

    def monotonic_ms(self) -> int:
        """Returns World.now_ms() as of the last refresh. A test's clock has no World, and uses `now_ms`."""
        return self._monotonic_ms or self.now_ms

    def refresh(self) -> int:
        """Reads both clocks, and returns `now_ms`."""
        self._monotonic_ms = self._read_monotonic_ms()
        self.now_ms = self._unix_ms()
        return self.now_ms

    def follow(self, unix_ms: Callable[[], int]) -> None:
        """Replaces the source of the Unix time."""
        self._unix_ms = unix_ms

    def save(self) -> tuple[int, int]:
        """Returns the cached times for restore(), so that no time passes for an interrupted command."""
        return self.now_ms, self._monotonic_ms

    def restore(self, saved: tuple[int, int]) -> None:
        self.now_ms, self._monotonic_ms = saved
