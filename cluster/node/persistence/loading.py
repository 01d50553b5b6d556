"""Runs the loading of a dataset on the event loop, in time slices of a few milliseconds.

As in Redis, data commands get a -LOADING error in the meantime, while commands such as INFO are answered. In
the simulator, code takes no time, so loading needs only one slice.
"""

from __future__ import annotations

from collections.abc import Callable, Generator, Iterator
from typing import Protocol, TypeAlias

from starling.cluster.node.runtime.errors import error_text
from starling.cluster.node.runtime.log import Log
from starling.cluster.node.world import Timer, World
from starling.cluster.server.index_definitions import adopt_propagated
from starling.cluster.server.server import Server
from starling.cluster.spec.errors import CommandError
from starling.cluster.store.dump import Loader
from starling.protocol.search_definitions import AUX_FIELD, Definitions

SLICE_NS = 5_000_000
LOG_INTERVAL_MS = 5000

Work: TypeAlias = Iterator[bool]
"""An iterator that loads a small part of the dataset on each step. It yields True to continue, or False to
wait for more input until Loading.wake() is called.
"""


class LoadError(Exception):
    """The data exists but cannot be loaded. The message says where and why. No file has been modified."""


def finish_rdb(server: Server, log: Log, loader: Loader) -> None:
    """Adopts everything but the keys from a completely loaded RDB file, and logs what was skipped."""
    server.restore_libraries(loader.libraries)
    server.restore_slot_state(loader.aux)
    _restore_indexes(server, log, loader.aux.get(AUX_FIELD, b""))
    server.replication.formats.loaded(loader.version, loader.aux)
    producer = loader.aux.get(b"redis-ver") or loader.aux.get(b"valkey-ver", b"unknown")
    log("notice", f"Loading RDB produced by version {producer.decode(errors='replace')}")
    for warning in loader.warnings():
        log("warning", warning)


def _restore_indexes(server: Server, log: Log, field: bytes) -> None:
    server.search.clear()
    if field:
        try:
            adopt_propagated(server, Definitions.decode(field))
        except CommandError as error:
            log("warning", f"Skipped a search index of the snapshot: {error.reply.decode(errors='replace')}")
        except ValueError as error:
            log("warning", f"Skipped a part of the snapshot: {error}")


class Progress(Protocol):
    """A load's progress. `total_bytes` is 0 if unknown. `aux` has the auxiliary fields read so far."""

    total_bytes: int
    loaded_bytes: int
    aux: dict[bytes, bytes]


class Loading:
    """Loads one dataset at a time, in short time slices so that clients still get replies like -LOADING."""

    def __init__(self, world: World, log: Log, server: Server) -> None:
        self._world = world
        self._log = log
        self._server = server
        self._work: Work | None = None
        self._done: Callable[[LoadError | None], None]
        self._progress: Progress
        self._timer: Timer | None = None
        self._is_starved = False
        self._since_ms = self._since_unix_ms = 0
        self._logged_ms = 0

    def begin(
        self,
        work: Work,
        progress: Progress,
        done: Callable[[LoadError | None], None],
        *,
        serves_meanwhile: bool = False,
    ) -> None:
        """Starts loading a dataset by stepping through the `work` iterator in time slices. The `done`
        callback is called once, with None or the error, possibly before this method returns. With
        `serves_meanwhile`, clients can keep reading the old data.
        """
        self.stop()
        self._work, self._progress, self._done = work, progress, done
        self._is_starved = False
        self._since_unix_ms = self._world.unix_ms()
        self._since_ms = self._logged_ms = self._world.now_ms()
        self._server.async_loading = serves_meanwhile
        self._server.loading = True
        self._slice()

    def wake(self) -> None:
        """Resumes a load that was waiting for more of the snapshot to arrive from the primary."""
        if self._work is not None and self._is_starved:
            self._is_starved = False
            self._schedule_slice()

    def stop(self) -> None:
        """Cancels the load in progress, if any, without calling its completion callback."""
        if self._work is None:
            return
        work = self._work
        self._forget()
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None
        if isinstance(work, Generator):
            work.close()
        self._server.loading = self._server.async_loading = False

    def _schedule_slice(self) -> None:
        # With `serves_meanwhile`, a script may be reading the data that the load will replace.
        self._timer = self._world.call_at(
            self._world.now_ms(), lambda: self._server.runner.when_idle(self._slice)
        )

    def _slice(self) -> None:
        self._timer = None
        work = self._work
        if work is None:
            return
        clock_ns = self._world.stopwatch_ns
        end_ns = clock_ns() + SLICE_NS
        try:
            for has_more in work:
                if not has_more:
                    self._is_starved = True
                    return
                if clock_ns() > end_ns:
                    self._log_progress()
                    self._schedule_slice()
                    return
        except LoadError as error:
            self._end(error)
            return
        except Exception as error:
            # Without this, the node would reply -LOADING forever.
            self._world.report_error("loading", error)
            self._end(LoadError(f"Error loading the DB: {error_text(error)}"))
            return
        self._end(None)

    def _end(self, error: LoadError | None) -> None:
        done = self._done
        self._forget()
        self._server.loading = self._server.async_loading = False
        self._server.scan_cursors.data_loaded()
        done(error)

    def _forget(self) -> None:
        # These refer to the RDB reader, whose buffer is as large as the last value that it read.
        self._work = None
        del self._progress, self._done

    def _log_progress(self) -> None:
        now_ms = self._world.now_ms()
        if now_ms - self._logged_ms >= LOG_INTERVAL_MS:
            self._logged_ms = now_ms
            progress = self._progress
            self._log(
                "notice",
                f"Loading DB in memory: {progress.loaded_bytes} of {progress.total_bytes} bytes, "
                f"{self._percent():.2f}%",
            )

    def _percent(self) -> float:
        total = self._progress.total_bytes
        return 100 * self._progress.loaded_bytes / total if total else 0.0

    def info_fields(self) -> dict[str, str | int]:
        """Returns the loading fields of INFO persistence."""
        if self._work is None:
            return {}
        progress, is_async = self._progress, self._server.async_loading
        used_memory = progress.aux.get(b"used-mem", b"")[:20]
        left = max(1, progress.total_bytes - progress.loaded_bytes)
        elapsed_s = (self._world.now_ms() - self._since_ms) // 1000
        return {
            "loading": int(not is_async),
            "async_loading": int(is_async),
            "loading_start_time": self._since_unix_ms // 1000,
            "loading_total_bytes": progress.total_bytes,
            "loading_rdb_used_mem": int(used_memory) if used_memory.isdigit() else 0,
            "loading_loaded_bytes": progress.loaded_bytes,
            "loading_loaded_perc": f"{self._percent():.2f}",
            "loading_eta_seconds": elapsed_s * left // (progress.loaded_bytes + 1) if elapsed_s else 1,
        }
