"""The commands for the shared state, which the server passes to Core.execute, and their effects."""

from __future__ import annotations

from dataclasses import field
from typing import Final, TypeAlias

from starling.cluster.core.data.shared_content import Edit, Entry, Key
from starling.protocol.values import value

NOT_SHARED: Final = "NOSHARE"
"""The error code of a cluster that cannot share changes, so that the tools apply them to each node."""


@value
class EditShared:
    """Asks the coordinator to make all of these edits or none. A SharedAnswered effect follows."""

    request_id: int
    edits: tuple[Edit, ...]


@value
class SpreadUnstored:
    """Puts these directives into force on all members without storing them, and asks about their disks."""

    entries: tuple[tuple[Key, Entry], ...] = ()


@value
class SharedApplied:
    """Reports that the server has put this version into effect. `error` says what it could not apply, and
    must not contain a secret.
    """

    version: int
    error: str = ""


@value
class SharedSaved:
    """Reports the outcome of a SaveShared effect."""

    error: str


@value
class SharedChanged:
    """`in_force` or `is_current` of Core.shared has changed. Apply it, and report SharedApplied."""


@value
class SharedAnswered:
    """The outcome of an EditShared command: an error reply, or "" and a version that has the change.

    - `is_conflict`: an entry was not as expected. This node now has the newer one.
    - `failures`: the address and error of members that could not apply or save that version.
    - `unreached`: the addresses of members that have not confirmed it.
    """

    request_id: int
    error: str
    version: int = 0
    is_conflict: bool = False
    failures: tuple[tuple[str, str], ...] = ()
    unreached: tuple[str, ...] = ()


@value
class SaveShared:
    """Write and fsync the shared state's private file, and report SharedSaved."""

    data: bytes = field(repr=False)


SharedCommand: TypeAlias = EditShared | SpreadUnstored | SharedApplied | SharedSaved
SharedEffect: TypeAlias = SharedChanged | SharedAnswered
