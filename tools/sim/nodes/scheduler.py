"""Runs the callbacks and threads of one simulated process, which its disk can block."""

from __future__ import annotations

import contextlib
import math
from collections import deque
from collections.abc import Callable
from functools import partial
from typing import NoReturn

from greenlet import getcurrent, greenlet

from starling.cluster.node.runtime.errors import RESOURCE_ERRORS
from starling.cluster.node.world import Wait
from starling.cluster.scripting.time_slices import SLICE_NS, TimeSlicer
from starling.tools.sim.clock import ScheduledEvent, Simulation
from starling.tools.sim.nodes.disk import DiskCall, SimDisk
from starling.tools.sim.nodes.injection import is_injected

_DISK_US = 20_000
_THREAD_STEP_US = 50
_LOOP_READINGS = 1000
"""A script that has read the clock this often at one instant is looping. Its time slices then take time."""
_SCRIPT_SLICE_MS = 50


class ProcessEnded(BaseException):
    """Unwinds the stack of a simulated process that has aborted or lost power."""


class _Thread(greenlet):  # type: ignore[misc]
    """A simulated thread, which waits for the disk without blocking its node."""

    call: tuple[DiskCall, int] | None = None
    """The system call in progress, and when it began."""
    next_step: ScheduledEvent


class Scheduler:
    """The part of `SimWorld` that decides when a process's code runs.

    Faults are injected with kill(), pause() and resume().
    """

    pid = 1

    def __init__(self, simulation: Simulation, host: str, disk: SimDisk) -> None:
        self.simulation = simulation
        self.host = host
        self.errors = disk.errors
        self.on_error: Callable[[str, Exception], None] = lambda _where, _error: None
        self.exit_code: int | None = None
        self.disk = disk
        disk.power_fails = partial(self.abort, 137)
        self._blockable: greenlet | None = None
        """The callback in progress, if it began while the disk had a fault."""
        self.is_blocked = False
        self._script_readings = 0
        self.is_paused = False
        self._held: deque[Callable[[], None]] = deque()

    @property
    def alive(self) -> bool:
        """Whether the process has not exited yet."""
        return self.exit_code is None

    def kill(self) -> None:
        """Kills the process like kill -9: no more callbacks run, and its ports and streams are closed."""
        self._end(137)

    def pause(self) -> None:
        """Pauses the simulated process like SIGSTOP. Its timer and socket callbacks are queued until
        resume().
        """
        self.is_paused = True

    def resume(self) -> None:
        """Resumes the process like SIGCONT, and runs the queued callbacks in order."""
        self.is_paused = False
        self._run_held()

    def _run_held(self) -> None:
        while self._held and not (self.is_paused or self.is_blocked):
            self.run(self._held.popleft())

    def run(self, action: Callable[[], None]) -> None:
        """Runs a timer or socket callback of the simulated process. The callback is queued while the process
        is paused or waits for its disk, and dropped if the process is dead.
        """
        if not self.alive:
            return
        if self.is_paused or self.is_blocked:
            self._held.append(action)
            return
        if self.disk.fault is not None and not self._blockable:
            self._blockable = greenlet(partial(self.run, action))
            self._continue(self._blockable)
            return
        if self._script_readings < _LOOP_READINGS:
            self._script_readings = 0
        try:
            action()
        except ProcessEnded:
            pass
        except Exception as error:
            self.report_error("a callback", error)

    def _continue(self, where: greenlet) -> None:
        """Runs the callback in progress until it ends or blocks."""
        callback = self._blockable
        assert callback is not None
        result = where.switch()
        while not (callback.dead or self.is_blocked):
            # A script's greenlet has returned to the one that created it, instead of to this callback.
            result = callback.switch(result)

    def is_main_thread(self) -> bool:
        return not isinstance(getcurrent(), _Thread)

    def use_disk(self, call: DiskCall) -> None:
        """Blocks the caller for as long as a system call takes, and raises its error if it fails."""
        if not self.alive:
            raise ProcessEnded  # The cleanup code of a dead process must not reach the disk.
        began_ms = self.now_ms()
        if isinstance(thread := getcurrent(), _Thread):
            # Even on a healthy disk, other events can come between a thread's system calls.
            thread.call = (call, began_ms)
            self._step_later(thread, _THREAD_STEP_US + self.disk.sync_us * (call == "sync"))
            assert thread.parent is not None
            thread.parent.switch()
            if not self.alive:
                raise ProcessEnded
        elif self.disk.delays(call):
            self._block(lambda: self.disk.delays(call, self.now_ms() - began_ms))
        if error := self.disk.fault_error(call):
            raise error

    def _block(self, is_waiting: Callable[[], bool]) -> None:
        """Suspends the running callback in a system call, while the rest of the simulation continues."""
        blocked, callback, simulation = getcurrent(), self._blockable, self.simulation
        if not callback or callback.parent is None:
            return

        def wake() -> None:
            self._continue(blocked)
            self._run_held()

        self.is_blocked = True
        while self.alive and (self.is_paused or is_waiting()):
            simulation.after(_DISK_US, self.host, "disk", wake)
            callback.parent.switch()
        self.is_blocked = False
        if not self.alive:
            raise ProcessEnded

    def _is_delayed(self, thread: _Thread) -> bool:
        return thread.call is not None and self.disk.delays(thread.call[0], self.now_ms() - thread.call[1])

    def _step(self, thread: _Thread) -> None:
        """Completes a thread's system call, and runs the thread until its next one."""
        thread.call, thread.parent = None, getcurrent()
        thread.switch()

    def _step_later(self, thread: _Thread, delay_us: int) -> None:
        def step() -> None:
            if self.alive and (self.is_paused or self._is_delayed(thread)):
                self._step_later(thread, _DISK_US)
            else:
                self._step(thread)

        thread.next_step = self.simulation.after(delay_us, self.host, "thread", step)

    def _wait_for(self, thread: _Thread, timeout_ms: int | None) -> None:
        end_ms = math.inf if timeout_ms is None else self.now_ms() + timeout_ms
        while not thread.dead:
            if self._is_delayed(thread):
                self._block(lambda: self._is_delayed(thread) and self.now_ms() < end_ms)
                if thread.dead or (timeout_ms is not None and self._is_delayed(thread)):
                    break
            thread.next_step.cancel()
            self._step(thread)
        if not self.alive:
            raise ProcessEnded

    def after_sync(self, end: Callable[[], None], waited_us: int = 0) -> None:
        """Calls `end` once the disk has completed another thread's fsync, even if the node is blocked."""
        if not self.alive:
            return
        if waited_us and not self.disk.delays("sync", waited_us // 1000):
            with contextlib.suppress(ProcessEnded):
                end()
        else:
            again = partial(self.after_sync, end, waited_us + _DISK_US)
            self.simulation.after(_DISK_US, self.host, "fsync", again)

    def later(self, delay_us: int, what: str, action: Callable[[], None]) -> ScheduledEvent:
        """Schedules a callback of this process after `delay_us`."""

        def due() -> None:
            event = self.simulation.current  # It can still be cancelled while the process is paused.
            self.run(lambda: None if event.cancelled else action())

        return self.simulation.after(delay_us, self.host, what, due)

    def _end(self, exit_code: int) -> None:
        if self.alive:
            self.exit_code = exit_code

    # The World interface

    def report_error(self, where: str, error: Exception) -> None:
        if not is_injected(error):
            raise error
        self.on_error(where, error)

    def now_ms(self) -> int:
        return self.simulation.now_ms

    unix_ms = now_ms

    def unix_us(self) -> int:
        return self.simulation.now_us

    def stopwatch_ns(self) -> int:
        current = getcurrent()
        if current.parent is not None and current is not self._blockable and type(current) is not _Thread:
            self._script_readings += 1
            if self._script_readings >= _LOOP_READINGS:
                return self.simulation.now_us * 1000 + SLICE_NS
        return self.simulation.now_us * 1000

    def has_input(self) -> bool:
        return False  # No simulated time passes during a callback.

    def call_at(self, when_ms: int, callback: Callable[[], None]) -> ScheduledEvent:
        if self._script_readings and isinstance(getattr(callback, "__self__", None), TimeSlicer):
            when_ms += _SCRIPT_SLICE_MS
        return self.later(max(0, when_ms * 1000 - self.simulation.now_us), "timer", callback)

    def call_soon(self, callback: Callable[[], None]) -> None:
        self.call_at(self.now_ms(), callback)

    def in_background(self, work: Callable[[], None], done: Callable[[Exception | None], None]) -> Wait:
        unreported: list[Exception | None] = []

        def report() -> None:
            if unreported:
                done(unreported.pop())

        def run() -> None:
            failure = None
            try:
                if self.alive:
                    work()
            except ProcessEnded:
                return
            except Exception as error:
                if not isinstance(error, RESOURCE_ERRORS) and not is_injected(error):
                    raise
                failure = error
            unreported.append(failure)
            self.later(0, "thread done", report)

        def wait(timeout_ms: int | None) -> None:
            self._wait_for(thread, timeout_ms)
            report()

        thread = _Thread(run)
        self._step_later(thread, _THREAD_STEP_US)
        return wait

    def abort(self, exit_code: int) -> NoReturn:
        self._end(exit_code)
        raise ProcessEnded
