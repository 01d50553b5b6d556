"""Forks a child that writes a point-in-time snapshot of memory to a pipe or a file.

The child must not touch the event loop: the loop, its poll set and its timers belong to the parent, and
shared descriptors would let the child act on the parent's connections. It closes all inherited descriptors
except its pipes, and exits with os._exit().

The child exits when its parent dies. Otherwise it could finish an old snapshot and rename it over a newer
file written by a restarted server.
"""

from __future__ import annotations

import asyncio
import contextlib
import gc
import os
import select
import signal
import time
from collections.abc import Callable, Iterable, Iterator
from itertools import pairwise
from pathlib import Path
from struct import Struct
from typing import NoReturn

from starling.cluster.node.os.descriptors import RESERVE
from starling.cluster.node.os.files import OsFiles, temporary_name
from starling.cluster.node.os.system import (
    fork,
    grow_pipe,
    open_descriptors,
    signal_on_parent_death,
    unshared_bytes,
)
from starling.cluster.node.runtime.errors import error_text
from starling.cluster.node.world import BY_SIGNAL, ProgressCounter

_CHUNK_BYTES = 1 << 18
_PIPE_BYTES = 1 << 20
_REPORT = Struct("<QQ")
_REPORT_EVERY_S = 1.0
_PARENT_CHECK_EVERY_S = 0.01
_KILL_WAIT_MS = 50
_HEAD_START_S = 0.003
"""How long a new child sleeps. If it starts on the parent's core, the clients that have waited for the fork
would otherwise wait for the child's whole time slice too.
"""

Write = Callable[[Iterable[bytes], int], None]


class ForkedChild:
    """The parent's handle on a child, with pipes for its output, error message and progress reports."""

    def __init__(
        self,
        loop: asyncio.AbstractEventLoop,
        produce: Callable[[], Iterable[bytes]],
        write: Write,
        chunk: Callable[[bytes], None],
        done: Callable[[str], None],
        progress: ProgressCounter | None,
        clean: Callable[[int], None] = lambda _: None,
    ) -> None:
        """Forks a child process, which passes the chunks from `produce()` to `write`. Raises OSError.

        The other callbacks run in the parent. `chunk` receives the output that the child pipes back. `done`
        receives "" or an error message. `clean(pid)` removes partial output if a signal kills the child.
        """
        self._loop = loop
        self._chunk = chunk
        self._done = done
        self._progress = progress
        self._clean = clean
        self._status: int | None = None
        self._chunk_error = ""
        """The error text if the parent's callback for the child's output has raised, else "". After such an
        error, further output is discarded.
        """
        parent = os.getpid()
        pipes: list[int] = []
        try:
            for _ in range(3):
                pipes += RESERVE.open(os.pipe)
            self._data, data_end, self._failure, failure_end, self._reports, reports_end = pipes
            grow_pipe(self._data, _PIPE_BYTES)
            begin_ns = time.perf_counter_ns()
            self.pid = fork()
        except BaseException:
            for descriptor in pipes:
                os.close(descriptor)
            raise
        if self.pid == 0:
            _run_child(parent, produce, write, progress, data_end, failure_end, reports_end)
        self.fork_us = (time.perf_counter_ns() - begin_ns) // 1000
        for descriptor in (data_end, failure_end, reports_end):
            os.close(descriptor)
        os.set_blocking(self._data, False)
        os.set_blocking(self._reports, False)
        self._paused = False
        loop.add_reader(self._data, self._readable)
        loop.add_reader(self._reports, self._take_reports)

    @property
    def is_running(self) -> bool:
        return self._status is None

    def pause_reading(self) -> None:
        if not self._paused and self._data >= 0:
            self._paused = True
            self._loop.remove_reader(self._data)

    def resume_reading(self) -> None:
        if self._paused and self._data >= 0:
            self._paused = False
            self._loop.add_reader(self._data, self._readable)

    def kill(self) -> None:
        if self._data >= 0 and self._status is None:
            # SIGCONT makes sure that a stopped child receives the signal too.
            for number in (signal.SIGUSR1, signal.SIGCONT):
                os.kill(self.pid, number)
            # A child in an fsync dies only when that returns. It runs no more code, so it is reaped later.
            exited = select.poll()
            exited.register(self._failure, select.POLLHUP)
            if exited.poll(_KILL_WAIT_MS):
                self._wait()
            else:
                with contextlib.suppress(OSError):
                    self._clean(self.pid)
            self.resume_reading()

    def _wait(self) -> int:
        """Reaps the child and returns its exit code. If a signal killed it, its partial file is removed."""
        if self._status is None:
            _, status = os.waitpid(self.pid, 0)
            self._status = os.waitstatus_to_exitcode(status)
            if self._status < 0:
                # A failed cleanup must not keep `done` from being called.
                with contextlib.suppress(OSError):
                    self._clean(self.pid)
        return self._status

    def _readable(self) -> None:
        try:
            data = os.read(self._data, _CHUNK_BYTES)
        except BlockingIOError:
            return
        if not data:
            self._ended()
        elif not self._chunk_error:
            try:
                self._chunk(data)
            except Exception as error:
                self._chunk_error = error_text(error)
                self.kill()
                raise

    def _take_reports(self) -> None:
        """Keeps the child's newest progress report. Reports are written atomically, so none is partial."""
        try:
            data = os.read(self._reports, _REPORT.size * 1024)
        except BlockingIOError:
            return
        if not data:
            self._loop.remove_reader(self._reports)
        elif self._progress is not None:
            self._progress.record_report(*_REPORT.unpack(data[-_REPORT.size :]))

    def _ended(self) -> None:
        """Reaps the child once its output pipe has closed, and calls the `done` callback with "" or an error
        message. The pipe closes only when the child exits, so this blocks only briefly.
        """
        self._take_reports()
        for descriptor in (self._data, self._reports):
            self._loop.remove_reader(descriptor)
            os.close(descriptor)
        self._data = -1
        with os.fdopen(self._failure, "rb") as pipe:
            reason = pipe.read().decode(errors="replace")
        code = self._wait()
        if code < 0:
            reason = f"{BY_SIGNAL}{-code}"
        elif code and not reason:
            reason = f"exited with code {code}"
        self._done(self._chunk_error or reason)


def _run_child(
    parent: int,
    produce: Callable[[], Iterable[bytes]],
    write: Write,
    progress: ProgressCounter | None,
    data_end: int,
    failure_end: int,
    reports_end: int,
) -> NoReturn:
    code = 1
    try:
        for number in (signal.SIGTERM, signal.SIGINT):
            signal.signal(number, signal.SIG_DFL)
        time.sleep(_HEAD_START_S)
        _exit_with_parent(parent)
        gc.disable()  # A collection would write to every object's header, and so copy every page.
        RESERVE.forget()
        _close_all_but(data_end, failure_end, reports_end)
        write(produce() if progress is None else _reported(produce(), progress, reports_end), data_end)
        code = 0
    except BaseException as error:
        with contextlib.suppress(OSError):
            os.write(failure_end, error_text(error).encode()[:4096])
    finally:
        os._exit(code)


def _close_all_but(*kept: int) -> None:
    """Closes all descriptors except `kept` and the standard streams.

    The range ends at the highest open descriptor. A Python built without close_range(2), such as conda's,
    closes each number in turn, which takes most of a second for a limit of a million.
    """
    try:
        end = max(open_descriptors()) + 1
    except OSError:
        end = os.sysconf("SC_OPEN_MAX")
    for below, above in pairwise((2, *sorted(kept), end)):
        os.closerange(below + 1, above)


class _ParentGone(BaseException):
    """Raised in the child when its parent has died."""


def _exit_with_parent(parent: int) -> None:
    """Arranges for _ParentGone to be raised when the parent dies.

    Unwinding the stack then removes the partial file. Without a parent-death signal, a timer checks for the
    parent. It also fires during an fsync, so the check runs again before the file is renamed.
    """

    def check(_number: int = 0, _frame: object = None) -> None:
        if os.getppid() != parent:
            # A second exception would interrupt the cleanup. The timer repeats, and so can the kernel's
            # signal, once for each thread of the parent.
            signal.signal(signal.SIGALRM, lambda *_: None)
            raise _ParentGone

    signal.signal(signal.SIGALRM, check)
    if not signal_on_parent_death(signal.SIGALRM):
        signal.setitimer(signal.ITIMER_REAL, _PARENT_CHECK_EVERY_S, _PARENT_CHECK_EVERY_S)
    check()  # The parent may have died before the signal was set up.


def _reported(chunks: Iterable[bytes], progress: ProgressCounter, descriptor: int) -> Iterator[bytes]:
    """Yields `chunks` in the child, and reports progress to the parent once a second and at the end."""
    due_s = time.monotonic() + _REPORT_EVERY_S
    for chunk in chunks:
        yield chunk
        if time.monotonic() >= due_s:
            _report(progress, descriptor)
            due_s = time.monotonic() + _REPORT_EVERY_S
    _report(progress, descriptor)


def _report(progress: ProgressCounter, descriptor: int) -> None:
    # Ignore a closed pipe here; the write to the data pipe will detect it.
    with contextlib.suppress(OSError):
        os.write(descriptor, _REPORT.pack(progress.keys_done, unshared_bytes()))


def into_pipe(chunks: Iterable[bytes], descriptor: int) -> None:
    """Writes a forked child's output `chunks` to the pipe `descriptor`, which the parent reads."""
    with os.fdopen(descriptor, "wb", buffering=_CHUNK_BYTES, closefd=False) as pipe:
        pipe.writelines(chunks)


def into_file(files: OsFiles, name: str) -> Write:
    """Returns a function with which a forked child saves its output atomically as the file `name`."""
    return lambda chunks, _descriptor: files.write_atomically(name, chunks)


def partial_file_remover(name: str) -> Callable[[int], None]:
    """Returns a cleanup function that removes a killed child's temporary file."""
    path = Path(name).absolute()  # CONFIG SET dir may change the working directory meanwhile.
    return lambda pid: Path(temporary_name(str(path), pid)).unlink(missing_ok=True) if name else None
