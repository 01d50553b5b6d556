"""The commands by which the server drives an atomic slot migration (Core.execute)."""

from __future__ import annotations

from dataclasses import field
from typing import TypeAlias

from starling.protocol.values import value


@value
class StartExport:
    """Starts an atomic migration of the slots in a bitmap from this primary to `target_id`.

    `migration_id` has 40 hex digits and is never used again, not even to retry the same move.
    """

    migration_id: str
    slots: int = field(repr=False)
    target_id: str


@value
class StartImport:
    """Starts the target's side of an atomic migration. The keys of the slots are hidden from now on."""

    migration_id: str
    slots: int = field(repr=False)
    source_id: str


@value
class HoldSlots:
    """Makes the source stop serving the slots, so that it can send their last writes. The migration fails
    unless the target is ready within `timeout_ms`.
    """

    migration_id: str
    timeout_ms: int


@value
class ImportComplete:
    """Reports that the target has applied and propagated the source's last write."""

    migration_id: str


@value
class AbortMigration:
    """Ends a migration on either side. It is refused once the source has committed, or the target has
    told the source that it is ready.
    """

    migration_id: str
    reason: str


@value
class SlotsTrimmed:
    """Reports that the keys which an ended migration left behind are deleted."""

    migration_id: str


@value
class MigrationsDurable:
    """Reports that any successor of this primary will have the migration records as they were at this
    `SlotMap.migrations_version`, and all earlier writes.
    """

    version: int


MigrationCommand: TypeAlias = (
    StartExport | StartImport | HoldSlots | ImportComplete | AbortMigration | SlotsTrimmed | MigrationsDurable
)
