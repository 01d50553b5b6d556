"""The nodes that CLUSTER FORGET has removed, and those of them that have been added again."""

from __future__ import annotations

from collections.abc import Iterable
from operator import attrgetter

from starling.cluster.core.data.migration_records import is_id
from starling.cluster.core.state.outbox import Outbox
from starling.protocol.gossip.messages import TOMBSTONES_MAX, VERSION_MAX, Tombstone

_RECENCY = attrgetter("serial", "node_id")
_VERSION = attrgetter("generation", "serial")
_NUMBER_MAX = VERSION_MAX - 1


class Tombstones:
    """Invariant: nodes that have merged the same entries have the same table, whatever their order was.

    - `entries`: the TOMBSTONES_MAX latest, oldest first.
    - `removed_ids`: the nodes that gossip must not add.
    """

    def __init__(self, outbox: Outbox) -> None:
        self._outbox = outbox
        self.restore(())

    def restore(self, entries: Iterable[Tombstone]) -> None:
        self.entries = tuple(sorted(entries, key=_RECENCY)[-TOMBSTONES_MAX:])
        self.removed_ids = frozenset(each.node_id for each in self.entries if each.generation % 2)
        self._by_id = {each.node_id: each for each in self.entries}
        # The text is cached, because each slot move rewrites nodes.conf.
        self.text = ",".join(f"{each.node_id}:{each.generation}:{each.serial}" for each in self.entries)

    def record(self, node_id: str, *, is_removed: bool) -> None:
        """Records a decision of this node. Nodes that repeat one arrive at the same generation."""
        if is_removed != (node_id in self.removed_ids):
            generation = self._by_id[node_id].generation if node_id in self._by_id else 0
            serial = self.entries[-1].serial if self.entries else 0
            self.merge([Tombstone(node_id, min(generation + 1, _NUMBER_MAX), min(serial + 1, _NUMBER_MAX))])
            self._outbox.save(durable=True)

    def merge(self, entries: Iterable[Tombstone]) -> None:
        known, before = self._by_id, self.entries
        news = {
            each.node_id: each
            for each in entries
            if each.node_id not in known or _VERSION(each) > _VERSION(known[each.node_id])
        }
        if news:
            self.restore((known | news).values())
        if self.entries != before:
            self._outbox.save(now=True)

    def clear(self) -> None:
        if self.entries:
            self.restore(())
            self._outbox.save(now=True)


def tombstones_from_text(text: str) -> list[Tombstone]:
    """Raises ValueError."""
    fields = (each.split(":") for each in text.split(",") if each)
    found = {
        node_id: Tombstone(node_id, int(generation), int(serial)) for node_id, generation, serial in fields
    }
    for each in found.values():
        if not is_id(each.node_id) or not all(0 < number <= _NUMBER_MAX for number in _VERSION(each)):
            raise ValueError("an id or number is invalid")
    return list(found.values())
