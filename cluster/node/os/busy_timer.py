"""Interrupts Python code that keeps the event loop from running.

The timer counts CPU time, not wall time, so it never fires in a process that is idle, sleeping, stopped or
waiting for a disk. Python runs a signal handler in the main thread, between two bytecodes; it does not
interrupt a single C call or a loop in compiled code.
"""

from __future__ import annotations

import asyncio
import inspect
import signal
import time
from collections.abc import Callable
from types import FrameType

INTERVAL_S = 0.02


class BusyTimer:
    """Interrupts code that blocks the event loop, using a CPU timer signal. The `on_busy(busy_ms, frame)`
    callback runs after every INTERVAL_S of CPU time within one loop iteration; `frame` is the interrupted
    stack frame. It must not raise, because the exception would surface in the interrupted code.
    """

    def __init__(self, loop: asyncio.AbstractEventLoop, on_busy: Callable[[int, FrameType], None]) -> None:
        self._loop = loop
        self._on_busy = on_busy
        self._since_ns: int | None = None
        self._is_handling = False

    def start(self) -> None:
        signal.signal(signal.SIGVTALRM, self._interrupted)
        signal.siginterrupt(signal.SIGVTALRM, False)  # noqa: FBT003
        signal.setitimer(signal.ITIMER_VIRTUAL, INTERVAL_S, INTERVAL_S)

    def fire(self) -> None:
        """Interrupts the caller as the signal would. It is for code that blocks without using the CPU."""
        frame = inspect.currentframe()
        self._interrupted(signal.SIGVTALRM, frame and frame.f_back)

    def _interrupted(self, _number: int, frame: FrameType | None) -> None:
        if self._is_handling or frame is None or not self._loop.is_running():
            return
        self._is_handling = True
        try:
            if self._since_ns is None:
                self._loop.call_soon_threadsafe(self._loop_ran)
                self._since_ns = time.monotonic_ns()
            else:
                self._on_busy((time.monotonic_ns() - self._since_ns) // 1_000_000, frame)
        except (MemoryError, RecursionError):
            pass  # The next signal tries again.
        finally:
            self._is_handling = False

    def _loop_ran(self) -> None:
        self._since_ns = None


def stop_busy_timer() -> None:
    """Stops the CPU timer. Call this before exec or exit, which remove the signal handler but leave the timer
    running. The next timer signal would then kill the process.
    """
    signal.setitimer(signal.ITIMER_VIRTUAL, 0)
