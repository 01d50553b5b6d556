"""The *marks* of a primary: the slots that it is migrating or importing, as set by CLUSTER SETSLOT."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from enum import StrEnum
from typing import Final, NamedTuple

from starling.protocol.gossip.slotset import without


class Marks:
    """The only writer of the marks. Each maps a slot to the primary on the other side of its migration.

    `migrating` and `importing` are read-only to mypy, but plain dicts, because the request path reads them.
    Callers save a change and emit ServingChanged themselves, as they differ in how soon it must be durable.
    """

    def __init__(self) -> None:
        self._migrating: dict[int, str] = {}
        self._importing: dict[int, str] = {}
        self.migrating: Final[Mapping[int, str]] = self._migrating
        self.importing: Final[Mapping[int, str]] = self._importing
        self._accepted = 0
        self._stray: set[int] = set()

    @property
    def has_stray_keys(self) -> bool:
        """Whether an importing slot has keys that this node loaded, or kept when it lost the slot."""
        return not self._stray.isdisjoint(self._importing)

    def note_stray_keys(self, slots: Iterable[int]) -> None:
        self._stray = self._importing.keys() & {*self._stray, *slots}

    @property
    def accepted(self) -> int:
        """The slotset of the importing slots that were assigned to this node, which has yet to claim them."""
        return self._accepted

    def accept(self, slot: int, source_id: str) -> None:
        self._importing[slot] = source_id
        self._accepted |= 1 << slot

    def drop_accepted(self, slots: int) -> None:
        """Notes that these slots have been claimed, or must not be. They stay open."""
        self._accepted = without(self._accepted, slots)

    def restore(self, migrating: Mapping[int, str], importing: Mapping[int, str]) -> None:
        self._migrating.update(migrating)
        self._importing.update(importing)

    def set_migrating(self, slots: Iterable[int], target_id: str) -> None:
        self._migrating.update(dict.fromkeys(slots, target_id))

    def set_importing(self, slots: Iterable[int], source_id: str) -> None:
        self._importing.update(dict.fromkeys(slots, source_id))

    def close(self, *, migrating: Iterable[int] = (), importing: Iterable[int] = ()) -> None:
        for marks, slots in ((self._migrating, migrating), (self._importing, importing)):
            for slot in slots:
                marks.pop(slot, None)
                self._stray.discard(slot)

    def close_all(self) -> None:
        self._migrating.clear()
        self._importing.clear()
        self._stray.clear()
        self._accepted = 0

    def node_ids(self) -> set[str]:
        """Returns the nodes with which a slot is open."""
        return {*self._migrating.values(), *self._importing.values()}

    def redirect(self, old_id: str, new_id: str | None) -> None:
        """Continues the migrations to and from `old_id` with `new_id`, or closes them if that is None."""
        for marks in (self._migrating, self._importing):
            for slot in [slot for slot, node_id in marks.items() if node_id == old_id]:
                if new_id is None:
                    del marks[slot]
                else:
                    marks[slot] = new_id


class MarkKind(StrEnum):
    """Which side of a slot migration a primary is on, as set by CLUSTER SETSLOT."""

    MIGRATING = "migrating"
    """The slot is migrating away, so keys that are missing here are on the target node. This lasts until this
    primary stops announcing the slot.
    """
    IMPORTING = "importing"
    """The slot is being imported, so this primary serves requests for it that follow ASKING."""
    ACCEPTED = "accepted"
    """SETSLOT NODE has assigned the importing slot to this shard, which has yet to announce that it
    owns it.
    """


class SlotMark(NamedTuple):
    """A slot's migrating or importing state, as sent to replicas. `node_id` is the other primary."""

    kind: MarkKind
    node_id: str
