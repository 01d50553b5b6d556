"""Writes nodes.conf without making the event loop wait for an fsync.

nodes.conf is only ever replaced by an fsynced file, on a thread, so a power cut leaves a whole version. A
change first goes to `nodes.conf.recent` without an fsync, which is enough to survive a killed process. Once
nodes.conf has caught up, that is recorded in `nodes.conf.recent`, which then overrides no earlier nodes.conf
that an operator puts back.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from functools import partial

from starling.cluster.node.core.config_versions import RECENT_SUFFIX, Version, add_version
from starling.cluster.node.runtime.errors import RESOURCE_ERRORS
from starling.cluster.node.world import Timer, Wait, World

SYNC_DELAY_MS = 100
"""The delay before a retry, and between saves that nothing waits for. A reshard makes hundreds of changes."""
RECENT_WAIT_MS = 200
"""How long the event loop waits for a write of `nodes.conf.recent`, which hangs on a frozen filesystem."""
_MEASURE_MS = 50
_IDLE_MAX_MS = 2000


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
        self._text, self._data = "", b""
        self._wait_for_save: Wait | None = None
        self._wait_for_recent: Wait | None = None
        self._is_writing_recent = self._is_burst = self._must_retire = False
        self._recent = self._burst_ends_ms = 0
        self._timer: Timer | None = None
        self._is_stopped = False
        self.written = self.required = self.saved = 0
        """The newest version, the newest that must be durable, and the newest that is."""
        self.pending_ms = self.last_ms = 0
        """How long the save in progress has taken so far, and how long the last one took."""

    @property
    def is_durable(self) -> bool:
        return self.saved >= self.required

    def write(self, text: str, *, durable: bool, skips_recent: bool, delay_ms: int) -> None:
        """Records a version. A timer starts its save, after `delay_ms` unless something waits for it."""
        if self._must_retire:
            self._must_retire = False
            self._cancel_timer()
        self.written += 1
        required, self.required = self.required, self.written
        self._text, self._data = text, add_version(text, Version(self._run_id, self.written, self.saved))
        is_burst = self._is_burst = self._world.now_ms() < self._burst_ends_ms
        try:
            # The file of the previous process may be the only one with what we have loaded.
            if self.saved and not skips_recent and self._await_recent():
                self._write_recent(is_burst=is_burst)
            if self._recent == self.written and not durable:
                self.required = required
        except RESOURCE_ERRORS:
            pass  # nodes.conf has reserved space, and its save reports a lasting error.
        finally:
            if self._wait_for_save is None and (self._timer is None or self.required == self.written):
                self._schedule(max(delay_ms, SYNC_DELAY_MS * is_burst) if self.is_durable else 0, self._begin)

    def _write_recent(self, *, is_burst: bool) -> None:
        number = self.written

        def ended(error: Exception | None) -> None:
            self._is_writing_recent = False
            if error is None:
                self._recent, self._burst_ends_ms = number, self._world.now_ms() + SYNC_DELAY_MS
            self._retire_recent()  # The save may have overtaken this write.

        work = partial(self._world.files.replace, self._name + RECENT_SUFFIX, self._data, durable=False)
        if is_burst:  # The disk has just taken a write, and a thread for each slot would slow a reshard down.
            work()
            ended(None)
        else:
            self._wait_for_recent, self._is_writing_recent = self._world.in_background(work, ended), True
            self._await_recent()

    def _retire_recent(self) -> None:
        """Records in `nodes.conf.recent` that nodes.conf is up to date, if it is."""
        if self.saved < self.written or self._is_writing_recent or self._is_stopped:
            return

        def ended(_error: Exception | None) -> None:
            self._is_writing_recent = False

        data = add_version(self._text, Version(self._run_id, self.saved, self.saved))
        work = partial(self._world.files.replace, self._name + RECENT_SUFFIX, data, durable=False)
        with suppress(*RESOURCE_ERRORS):
            self._wait_for_recent, self._is_writing_recent = self._world.in_background(work, ended), True

    def _await_recent(self) -> bool:
        """Returns whether `nodes.conf.recent` can be written. Waits at most once for each write of it."""
        wait, self._wait_for_recent = self._wait_for_recent, None
        if wait is not None and self._is_writing_recent:
            wait(RECENT_WAIT_MS)
        return not self._is_writing_recent

    def wait(self, timeout_ms: int | None = None) -> None:
        """Blocks until the newest version is saved, or until a save fails or takes too long."""
        before = -1
        while before < self.saved < self.written and not self._is_stopped:
            before = self.saved
            (self._wait_for_save or self._begin())(timeout_ms)

    def stop(self) -> None:
        if self._must_retire:
            self._retire_recent()
        self._is_stopped = True
        self._cancel_timer()
        self._await_recent()

    def _begin(self) -> Wait:
        self._on_begun()
        self._schedule(SYNC_DELAY_MS, self._begin)  # In case the job cannot be started.
        work = partial(self._world.files.replace, self._name, self._data, durable=True)
        wait = self._wait_for_save = self._world.in_background(work, partial(self._end, self.written))
        self._schedule(_MEASURE_MS, self._measure)
        return wait

    def _measure(self) -> None:
        # A slow command starves the thread, so counting timers keeps its time from being blamed on the disk.
        self.pending_ms += _MEASURE_MS
        self._schedule(_MEASURE_MS, self._measure)

    def _end(self, number: int, error: Exception | None) -> None:
        if self._is_stopped:
            return
        self._wait_for_save, self.last_ms, self.pending_ms = None, self.pending_ms, 0
        self._cancel_timer()
        if error is None:
            self.saved = number
        if self.saved < self.written:
            # Saves that nothing waits for leave a slow disk idle for a while, so that votes queue less.
            delay_ms = max(SYNC_DELAY_MS, min(self.last_ms, _IDLE_MAX_MS)) if self.is_durable else 0
            self._schedule(SYNC_DELAY_MS if error else delay_ms, self._begin)
        self._on_ended(error)
        if self._is_burst and self.saved == self.written and not self._is_stopped:
            self._must_retire = True  # The next slot of a reshard would overwrite the record at once.
            self._schedule(SYNC_DELAY_MS, self._retire_after_burst)
        else:
            self._retire_recent()

    def _retire_after_burst(self) -> None:
        self._timer, self._must_retire = None, False
        self._retire_recent()

    def _schedule(self, delay_ms: int, action: Callable[[], object]) -> None:
        def run() -> None:
            action()

        self._cancel_timer()
        self._timer = self._world.call_at(self._world.now_ms() + delay_ms, run)

    def _cancel_timer(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
        self._timer = None
