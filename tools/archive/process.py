"""Implements `starling archive run`: gives the recorder its threads, clocks and temporary file."""

from __future__ import annotations

import secrets
import time
from collections.abc import Callable
from concurrent.futures import Future, wait
from contextlib import closing
from functools import partial
from threading import Event, Thread
from typing import Any

from starling.cluster.node.os.system import c_function
from starling.tools.lib.archiver.connections import Connections
from starling.tools.lib.archiver.outside import Now
from starling.tools.lib.archiver.starting import Host, Settings, start_recorder
from starling.tools.lib.archives.catalog import now_ms
from starling.tools.lib.archives.objects import in_threads
from starling.tools.lib.console.output import say
from starling.tools.lib.files.spool import Spool
from starling.tools.lib.files.temporary import temporary_space
from starling.tools.lib.nodes.layout import Nodes

_TICK_S = 0.02
_SPOOL = "the segments that wait for the storage"
_M_MMAP_THRESHOLD, _LARGE_BYTES = -3, 1 << 20


def record(nodes: Nodes, settings: Settings, should_stop: Callable[[], bool]) -> None:
    """Raises AdminError, or OSError for the storage at the start."""
    unmap_large_buffers()
    now, changed = Now(), Event()
    connections = Connections(nodes, partial(_spawn, changed), partial(secrets.token_hex, 6), say)
    with temporary_space(_SPOOL):
        spool = Spool()
    recorder = start_recorder(Host(connections, spool, in_threads, wait, _read_clocks), settings, now)
    with closing(spool), closing(recorder), temporary_space(_SPOOL):
        while not recorder.is_finished:
            changed.clear()
            _read_clocks(now)
            recorder.is_stopping = should_stop()
            recorder.tick()
            changed.wait(_TICK_S)


def unmap_large_buffers() -> None:
    """By default glibc keeps freed segments in the arena of each thread, which doubles the resident size."""
    if (mallopt := c_function("mallopt")) is not None:
        mallopt(_M_MMAP_THRESHOLD, _LARGE_BYTES)


def _read_clocks(now: Now) -> None:
    now.monotonic_ms, now.wall_ms = time.monotonic_ns() // 1_000_000, now_ms()


def _spawn(changed: Event, work: Callable[[], Any]) -> Future[Any]:
    """Unlike that of an executor, the thread does not delay the end of the process."""
    result: Future[Any] = Future()

    def run() -> None:
        try:
            result.set_result(work())
        except Exception as error:
            result.set_exception(error)
        changed.set()

    Thread(target=run, daemon=True).start()
    return result
