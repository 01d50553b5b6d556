"""The status of atomic slot migrations, and the interface through which they are started and cancelled.

cluster/node/migration implements the interface.
"""

from __future__ import annotations

from enum import StrEnum, auto
from typing import Protocol

from starling.cluster.session.session import Session
from starling.protocol.gossip import slotset
from starling.protocol.values import mutable


class TaskState(StrEnum):
    """How far a migration has come. The values are those of CLUSTER MIGRATION STATUS."""

    CONNECTING = auto()
    SNAPSHOT = auto()
    STREAMING = auto()
    """The snapshot has been sent, and the target is catching up with the writes since then."""
    HANDOFF = auto()
    """The source holds the requests for the slots."""
    COMMITTED = auto()
    """The source has given up the slots for good, and waits for the target to claim them."""
    COMPLETED = auto()
    FAILED = auto()
    CANCELED = auto()


_FINAL_STATES = frozenset((TaskState.COMPLETED, TaskState.FAILED, TaskState.CANCELED))


@mutable
class MigrationTask:
    """One migration, as its source or its target sees it. Both use the same `id`.

    `slots` is a bitmap. Times are Unix milliseconds, or -1 until the event has happened. On the target,
    "sent" means received.
    """

    id: str
    slots: int
    source_id: str
    target_id: str
    is_export: bool
    created_ms: int
    max_bandwidth: int = 0
    """This migration's own limit in bytes per second, or 0."""
    state: TaskState = TaskState.CONNECTING
    error: str = ""
    started_ms: int = -1
    updated_ms: int = -1
    acked_ms: int = -1
    ended_ms: int = -1
    held_ms: int = -1
    """When the source began to hold requests. This time and the next two are monotonic."""
    resumed_ms: int = -1
    """When the source stopped holding requests, which may be before the migration ends."""
    entered_ms: int = -1
    """When the current state began."""
    total_keys: int = 0
    sent_keys: int = 0
    sent_bytes: int = 0
    memory_bytes: int = 0
    """The memory that the slots' keys took on the source when the snapshot began."""
    queued_bytes: int = 0
    """The writes that the source has buffered, or the data that the target has yet to apply."""
    queued_peak_bytes: int = 0
    cow_bytes: int = 0

    @property
    def is_running(self) -> bool:
        return self.state not in _FINAL_STATES

    @property
    def peer_id(self) -> str:
        return self.target_id if self.is_export else self.source_id

    @property
    def ranges_text(self) -> str:
        """The slots in the form "0-100 200-200"."""
        return slotset.ranges_text(slotset.to_ranges(self.slots), " ")

    @property
    def total_bytes(self) -> int:
        """Estimates how many bytes will have been sent in the end."""
        if self.state is TaskState.COMPLETED:
            return self.sent_bytes
        if not self.sent_keys:
            return max(self.memory_bytes, self.sent_bytes) + self.queued_bytes
        return self.sent_bytes * max(self.total_keys, self.sent_keys) // self.sent_keys + self.queued_bytes

    @property
    def pause_ms(self) -> int:
        """How long the source has held the requests for the slots, once that is over."""
        return max(self.resumed_ms - self.held_ms, 0) if self.is_export and self.held_ms >= 0 else 0

    def enter(self, state: TaskState, unix_ms: int, now_ms: int) -> None:
        """Changes the state, and records the time of the change."""
        self.state, self.updated_ms, self.entered_ms = state, unix_ms, now_ms
        if state is TaskState.SNAPSHOT:
            self.started_ms = unix_ms
        elif state is TaskState.HANDOFF:
            self.held_ms = now_ms
        elif state in _FINAL_STATES:
            self.ended_ms, self.queued_bytes = unix_ms, 0
            if self.resumed_ms < 0:
                self.resumed_ms = now_ms


class Migrator(Protocol):
    """Runs a node's atomic slot migrations. `slots` is always a bitmap.

    A migration that cannot start raises CommandRefused. Any later failure shows in its task.
    """

    @property
    def is_hand_over_overdue(self) -> bool:
        """Whether a hand-over has been undecided for so long that requests should no longer wait for it."""

    def check(self, slots: int, source_id: str, target_id: str) -> None:
        """Raises CommandRefused if the migration could not start. Changes nothing."""

    def start_export(self, slots: int, target_id: str, max_bandwidth: int = 0) -> MigrationTask:
        """Starts moving slots of this node to another primary."""

    def start_import(self, slots: int, source_id: str, max_bandwidth: int = 0) -> MigrationTask:
        """Starts moving slots of another primary to this node."""

    def is_redirected(self, session: Session, keys: list[tuple[int, bytes]]) -> bool | None:
        """Returns whether the source of an IMPORTING slot sends requests for these keys here, or None if the
        request must be postponed until that is known.
        """

    def save_imports(self) -> int:
        """Starts writing the keys that have come from other shards to disk, and returns an id."""

    def has_saved(self, save_id: int) -> bool:
        """Returns whether this node and its replicas have done so. Raises CommandRefused after a failure."""

    def cancel(self, migration_id: str) -> bool:
        """Cancels a migration. Returns False if it is unknown, has ended, or can no longer be undone."""

    def tasks(self) -> list[MigrationTask]:
        """Returns the running and the recently ended migrations, newest first."""
