"""Clients that find out whether every slot takes writes, and whether an acknowledged write is lost."""

from __future__ import annotations

from collections.abc import Iterable

from starling.tools.lib.histories import json_lists
from starling.tools.lib.histories.linearizability import NEVER_US, Kind
from starling.tools.sim.history.clients import HistoryClient, keys_of
from starling.tools.sim.history.machines import Machine
from starling.tools.sim.history.state import NODE_TIMEOUT_MS, POLL_MS, RunState
from starling.tools.sim.nodes.process import SimProcess

_STEADY_MS = NODE_TIMEOUT_MS * 3 // 2
"""Writes must succeed for this long, because a primary without a majority still takes them for a while."""
_PAUSE_S_MAX = 0.3

Write = tuple[str, str]
"""The key of a list, and an element."""


class Writers:
    """Appends to a list in each test slot, and in a slot of each primary that has none of these."""

    def __init__(self, state: RunState) -> None:
        self._state = state
        self._clients: dict[int, HistoryClient] = {}
        self._streaks: dict[int, list[int]] = {}
        """For each slot, when the writes since its last failed one were sent."""
        for slot in state.slots:
            self._start(slot)

    def _start(self, slot: int) -> None:
        state = self._state
        self._clients[slot], self._streaks[slot] = HistoryClient(state), []
        state.spawn(self._write, slot)

    def _write(self, slot: int, process: SimProcess) -> None:
        state, client, streak = self._state, self._clients[slot], self._streaks[slot]
        rng = state.random(f"writer {slot}")
        while True:
            sent_ms = state.now_ms
            if client.run_at(self._owner(slot), client.write, keys_of(slot)[2], process):
                streak.append(sent_ms)
            else:
                streak.clear()
            process.sleep(rng.uniform(0, _PAUSE_S_MAX))

    def _owner(self, slot: int) -> Machine:
        """Returns the node with the newest claim, so that no outage is due to a client's outdated view."""
        return max(
            self._state.machines(),
            key=lambda it: (it.core.me.owned >> slot & 1, it.world.alive, it.core.me.config_epoch),
        )

    def are_failing(self) -> bool:
        """Returns whether the last write to some slot has failed, or is overdue."""
        overdue_ms = self._state.now_ms - NODE_TIMEOUT_MS
        return any(not streak or streak[-1] < overdue_ms for streak in self._streaks.values())

    def outage_after(self, timeout_ms: int) -> str:
        """Waits until all slots take writes steadily, and returns "". Otherwise describes one that fails."""
        state, began_ms = self._state, self._state.now_ms
        while True:
            for owned in (each.core.me.owned for each in state.machines()):
                if owned and not any(owned >> slot & 1 for slot in self._clients):
                    self._start(owned.bit_length() - 1)
            failing = [
                slot
                for slot, streak in self._streaks.items()
                if not streak or streak[-1] - max(streak[0], began_ms) < _STEADY_MS
            ]
            if not failing:
                return ""
            if state.now_ms > began_ms + timeout_ms:
                return f"slot {failing[0]}: {self._clients[failing[0]].error}"
            state.run_for(POLL_MS)

    def acknowledged(self) -> set[Write]:
        appends = (each for each in self._state.operations if each.kind == Kind.APPEND)
        return {(each.key, each.value or "") for each in appends if each.returned_us != NEVER_US}

    def missing(self) -> set[Write]:
        """Returns the acknowledged writes that their slot's owner lacks. While that does not serve, the copy
        of any running node counts.
        """
        missing, running = self.acknowledged(), self._state.running()
        for slot in self._clients:
            owner = self._owner(slot)
            serves = owner.is_up and owner.core.serving[slot] and not owner.core.local_copy.is_comparing_data
            holders = [it for it in running if it is owner or slot in it.core.importing or not serves]
            missing -= _stored(keys_of(slot)[2], holders)
        return missing


def _stored(key: str, machines: Iterable[Machine]) -> set[Write]:
    entries = (each.node.server.databases[0].stored(key.encode()) for each in machines)
    lists = (entry.value for entry in entries if entry is not None)
    if json_lists.is_json(key):
        lists = (json_lists.elements(each.text()) for each in lists)
    return {(key, element.decode()) for each in lists for element in each}
