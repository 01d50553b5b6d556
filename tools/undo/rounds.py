"""Repeats replaying and writing until each key is undone or a conflict, while clients keep writing.

The archive is a second behind, which is enough for most keys. The next rounds follow the primaries' streams,
and are milliseconds behind. For a key that is written even more often, the primary holds the other writes.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress

from starling.protocol.archiving import HOLD_MS_MAX, HOLD_OPTION
from starling.tools.lib.bulk.writing.router import Router
from starling.tools.lib.errors import AdminError
from starling.tools.undo.following import Follower
from starling.tools.undo.live import LiveKeys
from starling.tools.undo.plan import Plan, Unit
from starling.tools.undo.store import Row
from starling.tools.undo.workspace import Workspace

_LIVE_ROUNDS, _ARCHIVE_ROUNDS = 6, 3
_HOLDS_MS = (HOLD_MS_MAX // 8, HOLD_MS_MAX)
_UNEXPLAINED = "it has had writes that the undo has not seen"
_BUSY = "it was written during each attempt"


class Rounds:
    def __init__(
        self,
        keys: Workspace,
        follower: Follower,
        live: LiveKeys,
        router: Router,
        new_plan: Callable[[], Plan],
    ) -> None:
        self._keys, self._follower, self._live, self._router = keys, follower, live, router
        self._new_plan = new_plan

    def run(self) -> None:
        rounds = 0
        while self._live.write(self._explained(self._new_plan().units()), in_pieces=not rounds):
            rounds += 1
            if not self._follower.catch_up() or rounds == (
                _LIVE_ROUNDS if self._follower.is_live else _ARCHIVE_ROUNDS
            ):
                break
        else:
            return
        if self._follower.is_live:
            for unit in self._explained(self._new_plan().units()):
                self._write_while_held(unit)
            self._follower.catch_up()
        for unit in self._explained(self._new_plan().units()):
            self._give_up(unit, _BUSY)

    def _explained(self, units: Iterable[Unit]) -> Iterator[Unit]:
        """A guard that has failed although the replay shows no later write will not hold in this run."""
        for unit in units:
            if not all(row.is_tried for row in unit):
                yield unit
            else:
                self._give_up(unit, _UNEXPLAINED)

    def _give_up(self, unit: Unit, reason: str) -> None:
        if failure := self._follower.failure:
            reason += f", and the undo could not follow the primaries: {failure}"
        for row in unit:
            row.reason = f"{reason}. Run the undo again"
        self._keys.update(unit)

    def _write_while_held(self, unit: Unit) -> None:
        """The guards still decide, so a hold that ends too early, or that a node refuses, does no harm."""
        first = unit[0]
        for hold_ms in _HOLDS_MS:
            self._follower.catch_up()
            self._hold(first, hold_ms)
            try:
                self._follower.catch_up()
                unit = self._new_plan().unit_of(first.id)
                if not (unit and self._live.write([unit], in_pieces=False)):
                    return
            finally:
                self._hold(first, 0)

    def _hold(self, row: Row, hold_ms: int) -> None:
        with suppress(AdminError):
            self._router.run(row.database, row.slot, [(b"REPLCONF", HOLD_OPTION, hold_ms)])
