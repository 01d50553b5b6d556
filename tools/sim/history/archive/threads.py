"""A simulated process with threads, which can be suspended."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from concurrent.futures import Future
from contextlib import suppress
from functools import partial
from typing import Any

from greenlet import getcurrent, greenlet

from starling.tools.sim.nodes.cluster import SimCluster
from starling.tools.sim.nodes.process import Killed, SimProcess

_SLACK_US = 20_000
"""Longer timeouts end at a multiple of this, so that one event serves all threads that poll."""
_FOREVER_S = 86_400


class ThreadedProcess(SimProcess):
    """Each thread is a greenlet, which runs until it waits. The process ends when `body` returns."""

    def __init__(self, cluster: SimCluster, host: str, body: Callable[[ThreadedProcess], object]) -> None:
        self.finished = 0
        """The number of threads that have ended."""
        self._pauses = 0
        self._waiting: dict[greenlet, tuple[Callable[[], bool], int]] = {}
        super().__init__(cluster, host, lambda _: self._schedule(self.spawn(partial(body, self))))

    def spawn(self, work: Callable[[], Any]) -> Future[Any]:
        result: Future[Any] = Future()

        def run() -> None:
            with suppress(Killed):
                try:
                    result.set_result(work())
                except Exception as error:
                    result.set_exception(error)
            self.finished += 1

        self._waiting[greenlet(run, self._greenlet)] = bool, 0
        return result

    def pause(self, duration_ms: int) -> None:
        def resume() -> None:
            self._pauses -= 1
            self.wake()

        self._pauses += 1
        self._simulation.after(duration_ms * 1000, self.host, "resume", resume)

    def wake(self) -> None:
        if not (self._pauses and self.alive):
            super().wake()

    def wait(self, is_ready: Callable[[], bool], timeout_s: float) -> bool:
        if self.alive and timeout_s > 0 and not is_ready():
            end_us = self._simulation.now_us + (timeout_us := round(timeout_s * 1e6))
            end_us += -end_us % _SLACK_US if timeout_us >= _SLACK_US else 0
            self._waiting[getcurrent()] = is_ready, end_us
            self._greenlet.switch()
        if not self.alive:
            raise Killed
        return is_ready()

    def wait_for_all(self, results: list[Future[Any]], timeout_s: float) -> None:
        self.wait(lambda: all(each.done() for each in results), timeout_s)

    def map(self, function: Callable[[Any], Any], items: Iterable[Any]) -> list[Any]:
        self.wait_for_all(results := [self.spawn(partial(function, each)) for each in items], _FOREVER_S)
        return [each.result(timeout=0) for each in results]

    def _map(self, function: Callable[[Any], Any], items: Iterable[Any]) -> list[Any]:
        return self.map(function, items)

    def _schedule(self, main: Future[Any]) -> None:
        simulation, waiting = self._simulation, self._waiting
        while self.alive and not main.done():
            now_us = simulation.now_us
            if due := [each for each, (ready, end_us) in waiting.items() if end_us <= now_us or ready()]:
                for thread in due:
                    del waiting[thread]
                    thread.switch()
            else:
                timer = simulation.at(min(end for _, end in waiting.values()), self.host, "timer", self.wake)
                self._greenlet.parent.switch()
                timer.cancel()
        self._end()
        while waiting:
            if thread := waiting.popitem()[0]:  # It is false if it has not started.
                thread.switch()
        if main.done():
            main.result()
