"""Saves the core's state in the background, and holds back what depends on a save until it has ended."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from dataclasses import replace
from functools import partial
from typing import Protocol

from starling.cluster.core.core import Core
from starling.cluster.core.data.shared_io import SaveShared, SharedSaved
from starling.cluster.core.durability import OwnState, optional_save_delay_ms, own_state, sendable
from starling.cluster.core.effects import Persist, Send
from starling.cluster.core.server_reports import ConfigSaved, ConfigSaveFailed
from starling.cluster.node.bus.bus import Bus
from starling.cluster.node.core.config_writer import ConfigWriter
from starling.cluster.node.core.nodes_conf import SHARED_SUFFIX, remove_old_copies
from starling.cluster.node.runtime.errors import RESOURCE_ERRORS, error_text, is_shortage, run_guarded
from starling.cluster.node.world import World
from starling.protocol.gossip.messages import DiskChecked, PauseRequest

HELD_MESSAGES_MAX = 4096
"""Beyond this many held messages, the oldest are dropped, as on a congested network."""


class FailureLog(Protocol):
    def fatal(self, text: str) -> None:
        """Logs the message and stops the process."""

    def log(self, level: str, text: str) -> None: ...


class StateFiles:
    """Carries out the effects Persist, SaveShared and Send. `report` passes an outcome to the core."""

    def __init__(
        self,
        world: World,
        core: Core,
        bus: Bus,
        host: FailureLog,
        name: str,
        report: Callable[[ConfigSaved | ConfigSaveFailed | SharedSaved], None],
    ) -> None:
        self._world = world
        self._core = core
        self._bus = bus
        self._host = host
        self._name = name
        self._report = report
        self.writer = ConfigWriter(world, name, self._save_begun, self._save_ended)
        self.error = ""
        """Why nodes.conf cannot be written, or ""."""
        self._written: OwnState | None = None
        self._saving: OwnState | None = None
        self._member_ids: tuple[str, ...] = ()
        self._on_disk: OwnState | None = None
        self._held: deque[tuple[int, Send]] = deque(maxlen=HELD_MESSAGES_MAX)
        self._waiting: deque[tuple[int, Callable[[], None]]] = deque()
        self._shared: list[bytes] = []
        """The versions of the shared state whose outcome has not been reported."""
        self._wait_for_shared: Callable[[int | None], None] = lambda _timeout_ms: None
        core.outbox.save_in_background()

    @property
    def is_data_layout_saved(self) -> bool:
        """False while a restart would misread new data, for lack of this node's role, slots or proof."""
        if self.writer.is_durable:
            return True
        old, *newer = (each and each.data_layout for each in (self._on_disk, self._saving, self._written))
        return newer == [old, old]

    def persist(self, effect: Persist) -> None:
        try:
            before, self._written = self._written, own_state(self._core.state)
            members, self._member_ids = self._member_ids, self._core.members.ids
            # A vote waits for the fsync anyway.
            is_only_promise = effect.durable and (before, members) == (self._written, self._member_ids)
            delay_ms = optional_save_delay_ms(self._core.state)
            self.writer.write(
                effect.text, durable=effect.durable, skips_recent=is_only_promise, delay_ms=delay_ms
            )
        except Exception:
            self._host.fatal("Fatal: can't update cluster config file.")
            raise
        if self._on_disk is None:
            self.writer.wait()  # No data may be written before the node id.

    def send(self, effect: Send) -> None:
        if not self.writer.is_durable:
            message = sendable(self._core.state, self._on_disk, effect.message) if self._on_disk else None
            if message is None:
                self._held.append((self.writer.required, effect))
                return
            effect = replace(effect, message=message)
        self._transmit(effect)

    def _transmit(self, effect: Send) -> None:
        self._bus.send(effect.to, effect.message, reliable=effect.reliable, receiver=effect.receiver)

    def when_saved(self, action: Callable[[], None]) -> None:
        """Calls `action` once the durable changes so far are on disk, or `error` says why they are not."""
        if self.writer.is_durable:
            action()
        else:
            self._waiting.append((self.writer.required, action))

    def wait(self, timeout_ms: int | None) -> None:
        """Blocks until the saves in progress have ended."""
        self.writer.wait(timeout_ms)
        if self.writer.is_durable:
            self._wait_for_shared(timeout_ms)

    def _save_begun(self) -> None:
        self._saving = self._written

    def _save_ended(self, error: Exception | None) -> None:
        if error is not None:
            self._save_failed(error)
        else:
            if self._on_disk is None:
                remove_old_copies(self._world.files, self._name)
            if self.error:
                self._host.log("warning", f"{self._name} is saved again; resuming cluster bus traffic.")
            self._on_disk, self.error = self._saving, ""
        while self._held and self._held[0][0] <= self.writer.saved:
            _, effect = self._held.popleft()
            # A late request would pause the primary's clients for nothing.
            if self._core.is_failing_over or not isinstance(effect.message, PauseRequest):
                run_guarded(self._world, "a cluster effect (Send)", partial(self._transmit, effect))
        # Not at once, because wait() may have been called in the middle of a request.
        self._world.call_at(self._world.now_ms(), self._resume)

    def _resume(self) -> None:
        for _ in range(len(self._waiting)):
            if self.error or self._waiting[0][0] <= self.writer.saved:
                run_guarded(self._world, "the end of a save", self._waiting.popleft()[1])
        self._report(ConfigSaved())

    def _save_failed(self, error: Exception) -> None:
        """A node that cannot save its vote must not send it. After a disk error it exits, as Redis does. It
        retries instead after a shortage of descriptors or memory, and with cluster-sick-failover or
        `appendfsync always`, so that it can hand over, report the cause and recover. It also retries saves
        that Redis would not make: a disk check, and the withdrawal of a proof when the AOF is turned off as
        the remedy for a failing disk.
        """
        is_first, self.error = not self.error, error_text(error)
        text = f"Could not write {self._name}: {self.error}"
        core, on_disk = self._core, self._on_disk
        is_withdrawal = on_disk and on_disk.proof not in (None, core.local_copy.saved_data)
        is_extra = is_withdrawal or any(isinstance(each.message, DiskChecked) for _, each in self._held)
        may_go_on = self.writer.is_durable or is_extra or (on_disk and core.settings.disk_failover)
        if not (is_shortage(error) or (may_go_on and isinstance(error, OSError))):
            self._host.log("warning", text)
            self._host.fatal("Fatal: can't update cluster config file.")
            if not isinstance(error, RESOURCE_ERRORS):
                self._world.report_error("a cluster effect (Persist)", error)
            return
        if not (self.writer.is_durable or is_shortage(error)):
            self._world.call_at(self._world.now_ms(), partial(self._report, ConfigSaveFailed()))
        if is_first:
            self._host.log("warning", f"{text}. Holding back votes until it can be written.")

    # The shared state

    def save_shared(self, effect: SaveShared) -> None:
        self._shared.append(effect.data)
        if len(self._shared) == 1:
            # The file must not get ahead of the cluster id and the record in nodes.conf.
            self.when_saved(self._write_shared)

    def _write_shared(self) -> None:
        name, count = self._name + SHARED_SUFFIX, len(self._shared)

        def done(error: Exception | None) -> None:
            del self._shared[:count]
            if self._shared:
                self.when_saved(self._write_shared)
            for _ in range(count):
                self._report(SharedSaved(f"could not write {name}: {error_text(error)}" if error else ""))

        def ended(error: Exception | None) -> None:
            # Not at once, because wait() may have been called in the middle of a request.
            self._world.call_at(self._world.now_ms(), partial(done, error))

        write = partial(self._world.files.write_atomically, name, self._shared[-1], private=True)
        self._wait_for_shared = self._world.in_background(write, ended)
