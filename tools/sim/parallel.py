"""Runs simulation jobs, usually one per seed, in parallel worker processes."""

from __future__ import annotations

import multiprocessing
import os
import signal
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import Future, ProcessPoolExecutor
from queue import SimpleQueue

from starling.tools.lib.console.interrupts import signals_deferred


def run_jobs[Job, Result](
    work: Callable[[Job], Result], jobs: Sequence[Job], *, workers: int | None = None
) -> Iterator[Result]:
    """Runs `work` on each job in worker processes, and yields the results in completion order."""
    count = min(workers or os.cpu_count() or 1, len(jobs))
    if count <= 1:
        yield from map(work, jobs)
        return
    # Spawn instead of fork, so that workers inherit neither the memory that a large simulation left behind
    # nor the parent's progress display.
    context = multiprocessing.get_context("spawn")
    others = set(multiprocessing.active_children())
    # as_completed() locks all futures at once. Ctrl-C could leave them locked, and the pool would hang.
    finished: SimpleQueue[Future[Result]] = SimpleQueue()
    with ProcessPoolExecutor(count, mp_context=context, initializer=_exit_on_ctrl_c) as pool:
        try:
            with signals_deferred():
                # The workers inherit the mask, which keeps Ctrl-C from interrupting their imports.
                mask = signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGINT])
                try:
                    for job in jobs:
                        pool.submit(work, job).add_done_callback(finished.put)
                finally:
                    signal.pthread_sigmask(signal.SIG_SETMASK, mask)
            for _ in jobs:
                yield finished.get().result()
        except BaseException:
            # The pool would otherwise run all remaining jobs.
            for worker in set(multiprocessing.active_children()) - others:
                worker.kill()
            raise


def _exit_on_ctrl_c() -> None:
    if signal.getsignal(signal.SIGINT) != signal.SIG_IGN:
        signal.signal(signal.SIGINT, signal.SIG_DFL)
    signal.pthread_sigmask(signal.SIG_UNBLOCK, [signal.SIGINT])
