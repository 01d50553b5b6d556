"""Background threads that are reused within a burst of jobs, such as the saves of a reshard."""

from __future__ import annotations

import os
import threading
from collections.abc import Callable
from queue import Empty, SimpleQueue

IDLE_S = 2.0
"""How long a thread waits for another job before it ends. That spans the periodic check of the AOF."""


class Threads:
    """Starts each job at once. A job never queues behind another, which may hang on the disk."""

    def __init__(self) -> None:
        self._pid = os.getpid()
        self._idle: list[SimpleQueue[Callable[[], None]]] = []

    def run(self, job: Callable[[], None]) -> None:
        """Raises RuntimeError or MemoryError if no thread can be started."""
        if self._pid != os.getpid():  # A forked child has none of its parent's threads.
            self._pid, self._idle = os.getpid(), []
        try:
            self._idle.pop().put(job)
        except IndexError:
            jobs: SimpleQueue[Callable[[], None]] = SimpleQueue()
            jobs.put(job)
            threading.Thread(target=self._serve, args=(jobs,), name="fsync", daemon=True).start()

    def _serve(self, jobs: SimpleQueue[Callable[[], None]]) -> None:
        while True:
            try:
                jobs.get(timeout=IDLE_S)()
                self._idle.append(jobs)
            except Empty:
                try:
                    self._idle.remove(jobs)
                except ValueError:
                    continue  # run() has just chosen this thread.
                return
