"""Writes nodes.conf without making the event loop wait for an fsync.

nodes.conf is only ever replaced by an fsynced file, on a thread, so a power cut leaves a whole version. A
change first goes to `nodes.conf.recent` without an fsync, which is enough to survive a killed process.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass

from starling.cluster.node.core.config_versions import RECENT_SUFFIX, Version, add_version
from starling.cluster.node.runtime.errors import RESOURCE_ERRORS
from starling.cluster.node.world import Timer, World

SYNC_DELAY_MS = 100
"""The delay before a retry, and before a save that nothing waits for. A reshard makes hundreds of changes."""
_MEASURE_MS = 100


@dataclass(slots=True)
class _Save:
    number: int
    wait: Callable[[int | None], None] = lambda _timeout_ms: None
    has_ended: bool = False
    error: Exception | None = None


class ConfigWriter:
    """Saves the newest version, one save at a time. Versions are numbered from 1 in each process.

    `on_begun` is called when a save of version `written` begins, and `on_ended` with its error or None.
    """

    def __init__(
        self,
        world: World,
        name: str,
        on_begun: Callable[[], None],
        on_ended: Callable[[Exception | None], None],
    ) -> None:
        self._world = world
        self._name = name
        self._on_begun = on_begun
        self._on_ended = on_ended
        self._run_id = world.secret(8).hex()
        self._data = b""
        self._save: _Save | None = None
        self._timer: Timer | None = None
        self._is_stopped = False
        self.written = self.required = self.saved = 0
        """The newest version, the newest that must be durable, and the newest that is."""
        self.pending_ms = self.last_ms = 0
        """How long the save in progress has taken so far, and how long the last one took."""

    @property
    def is_durable(self) -> bool:
        return self.saved >= self.required

    def write(self, text: str, *, durable: bool, skips_recent: bool) -> None:
        """Records a version. This may run in a signal handler, so a timer starts the thread."""
        self.written += 1
        required, self.required = self.required, self.written
        self._data = add_version(text, Version(self._run_id, self.written, self.saved))
        try:
            # The file of the previous process may be the only one with what we have loaded.
            if self.saved and not skips_recent:
                self._world.files.replace(self._name + RECENT_SUFFIX, self._data, durable=False)
                self.required = self.written if durable else required
        except RESOURCE_ERRORS:
            pass  # nodes.conf has reserved space, and its save reports a lasting error.
        finally:
            if self._save is None and (self._timer is None or self.required == self.written):
                self._schedule(SYNC_DELAY_MS if self.is_durable else 0, self._begin)

    def wait(self, timeout_ms: int | None = None) -> None:
        """Blocks until the newest version is saved, or until a save fails or takes too long."""
        while self.saved < self.written and not self._is_stopped:
            save = self._save or self._begin()
            save.wait(timeout_ms)
            if not save.has_ended:
                return
            self._end(save)
            if save.error is not None:
                return

    def stop(self) -> None:
        self._is_stopped = True
        self._cancel_timer()

    def _begin(self) -> _Save:
        save, data = _Save(self.written), self._data

        def work() -> None:
            try:
                self._world.files.replace(self._name, data, durable=True)
            except Exception as error:
                save.error = error
            save.has_ended = True

        self._on_begun()
        self._schedule(SYNC_DELAY_MS, self._begin)  # In case the job cannot be started.
        save.wait = self._world.in_background(work, lambda _error: self._end(save))
        self._save = save
        self._schedule(_MEASURE_MS, self._measure)
        return save

    def _measure(self) -> None:
        # A slow command starves the thread, so counting timers keeps its time from being blamed on the disk.
        self.pending_ms += _MEASURE_MS
        self._schedule(_MEASURE_MS, self._measure)

    def _end(self, save: _Save) -> None:
        if save is not self._save or self._is_stopped:
            return
        self._save, self.last_ms, self.pending_ms = None, self.pending_ms, 0
        self._cancel_timer()
        if save.error is None:
            self.saved = save.number
        if self.saved < self.written:
            self._schedule(SYNC_DELAY_MS if self.is_durable or save.error else 0, self._begin)
        self._on_ended(save.error)

    def _schedule(self, delay_ms: int, action: Callable[[], object]) -> None:
        def run() -> None:
            action()

        self._cancel_timer()
        self._timer = self._world.call_at(self._world.now_ms() + delay_ms, run)

    def _cancel_timer(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
        self._timer = None
