"""Decides from the replayed values what becomes of each key."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterator
from dataclasses import dataclass, field

from starling.protocol.spread import ALL_SPREAD, Spread
from starling.tools.lib.console.quoting import quoted
from starling.tools.lib.console.stages import Findings
from starling.tools.lib.nodes.spread import slot_in
from starling.tools.undo import notes
from starling.tools.undo.groups import Groups
from starling.tools.undo.key_list import Action
from starling.tools.undo.naming import Naming
from starling.tools.undo.store import KeyStore, Reference, Row, expiry_and_weight, has_links
from starling.tools.undo.values import are_equal

type Unit = list[Row]
"""The keys that must be written in one step."""


@dataclass
class Totals:
    """`growth` has about how many bytes the undo adds to each slot."""

    spread: Spread = ALL_SPREAD
    keys: defaultdict[Action, Findings] = field(default_factory=lambda: defaultdict(Findings))
    growth: Counter[int] = field(default_factory=Counter)
    first_conflict: str = ""


class Plan:
    """It reads the store, so the workspace must be saved first."""

    def __init__(self, store: KeyStore, together: Groups[int], naming: Naming, now_ms: int) -> None:
        self._store, self._together, self._naming, self._now_ms = store, together, naming, now_ms
        self._has_all_keys = naming.has_all_keys
        self._causes: dict[int, str] = {}

    def action(self, row: Row) -> Action:
        """Returns what the key needs, unless it is a conflict."""
        if not self._is_due(row):
            return Action(row.outcome or Action.NONE)
        return Action.RESTORE if self._exists(row.wanted) else Action.DELETE

    def _exists(self, reference: Reference) -> bool:
        return reference is not None and not 0 < expiry_and_weight(reference)[0] <= self._now_ms

    def _is_due(self, row: Row) -> bool:
        if not row.differs or self._exists(row.actual) != self._exists(row.wanted):
            return row.differs
        return not are_equal(self._store.read(row.actual), self._store.read(row.wanted), self._now_ms)

    def units(self) -> Iterator[Unit]:
        """Yields the keys that are still to be written."""
        seen: set[int] = set()
        for row in self._store.pending():
            if row.id not in self._together:
                if self._is_due(row) and not self._own_reason(row):
                    yield [row]
            elif (first := self._together.of(row.id)[0]) not in seen:
                seen.add(first)
                if unit := self.unit_of(row.id):
                    yield unit

    def unit_of(self, id_: int) -> Unit:
        """The keys that stay as they are belong to it too, or a later run would not find its note."""
        rows = self._store.by_ids(self._together.of(id_))
        due = {each.id for each in rows if self._is_due(each)}
        if not due or any(map(self._own_reason, rows)):
            return []
        # A write to a series can change its rules' destinations, so it needs a guard in any case.
        unit = [
            it
            for it in rows
            if it.id in due or self._naming.covers(it.database, it.key) or has_links(it.actual)
        ]
        for row in unit:
            row.wanted = row.wanted if row.id in due else row.actual
        unit[0].skipped = notes.merged(each.skipped for each in rows)
        return unit

    def _own_reason(self, row: Row) -> str:
        if row.reason or self._has_all_keys:
            return row.reason
        exclusion = self._naming.exclusion(row.database, row.key)
        return exclusion if exclusion and self._is_due(row) else ""

    def lines(self, totals: Totals) -> Iterator[tuple[Action, int, bytes, str]]:
        """Yields the action, database, name and any reason of each key to list, and counts them."""
        for row in self._store.listed():
            action, reason = self.action(row), self._reason(row)
            if reason:
                action = Action.CONFLICT
                if not totals.first_conflict and self._own_reason(row):
                    totals.first_conflict = f"{quoted(row.key)}: {reason}"
            elif action is Action.NONE and not row.is_affected:
                continue
            elif row.differs and action is not Action.NONE:
                added = _weight(row.wanted) if action is Action.RESTORE else 0
                slot = slot_in(totals.spread, row.database, row.slot)
                totals.growth[slot] += added - _weight(row.actual) + len(row.key) * (row.actual is None)
            totals.keys[action].add(row.database, row.key)
            if action is not Action.NONE:
                yield action, row.database, row.key, reason

    def _reason(self, row: Row) -> str:
        """A key that this run has written is done, whatever happens to the others later."""
        if row.outcome and not row.differs:
            return ""
        if (reason := self._own_reason(row)) or row.id not in self._together:
            return reason
        members = self._together.of(row.id)
        if members[0] not in self._causes:
            causes = (
                f"it must be undone together with {quoted(each.key)}, where {cause}"
                for each in self._store.by_ids(members)
                if (cause := self._own_reason(each))
            )
            self._causes[members[0]] = next(causes, "")
        return self._causes[members[0]]


def _weight(reference: Reference) -> int:
    return 0 if reference is None else expiry_and_weight(reference)[1]
