"""Checks the voters and the primaries of an unsharded cluster."""

from __future__ import annotations

from itertools import combinations

from starling.protocol.gossip.messages import VoterList
from starling.tools.sim.autopilot.state import ManagedState
from starling.tools.sim.history.machines import COPY, Machine


class Voting:
    """check() is called after every event that a member has handled."""

    def __init__(self, state: ManagedState) -> None:
        self._state = state
        self._lists: dict[str, VoterList] = {}
        """The list that each node id has stored last."""
        self._acknowledging_epoch = 0
        self._last_offsets: dict[tuple[object, int], int] = {}
        """By process and config epoch, a primary's offset when a later one first acknowledged a write."""

    def check(self, machine: Machine) -> None:
        listed = machine.core.voters.unsharded_list
        if listed is not None and listed is not self._lists.get(machine.node_id):
            self._lists[machine.node_id] = listed
            self._check_majorities()
        if machine.core.me.owned:
            self._check_acknowledgements(machine)

    def _check_majorities(self) -> None:
        usable = [each for each in {*self._lists.values()} if self._can_elect(each)]
        for one, other in combinations(usable, 2):
            if _quorum(one) + _quorum(other) <= len({*one.ids, *other.ids}):
                versions = sorted((one.version, other.version))
                self._state.violated(
                    "quorum-overlap", f"the lists of voters {versions} have majorities that do not overlap"
                )

    def _can_elect(self, voters: VoterList) -> bool:
        """A voter refuses a candidate whose list is older than its own."""
        willing = (self._lists.get(each, voters).recency <= voters.recency for each in voters.ids)
        return sum(willing) >= _quorum(voters)

    def _check_acknowledgements(self, primary: Machine) -> None:
        """An old primary may still answer the writes that it executed before its successor's first."""
        state, epoch = self._state, primary.core.me.config_epoch
        acknowledged = primary.node.write_acks.acknowledged
        if epoch > self._acknowledging_epoch and acknowledged >= 0:
            self._acknowledging_epoch = epoch
            for other in (*state.machines(), *state.machines(COPY)):
                if other is not primary and other.world.alive and other.core.me.owned:
                    reign = other.world, other.core.me.config_epoch
                    self._last_offsets.setdefault(reign, other.node.replication.offset)
        elif epoch < self._acknowledging_epoch and acknowledged > self._last_offsets.get(
            (primary.world, epoch), -1
        ):
            state.violated(
                "one-writer", f"{primary.name} acknowledges writes after its successor has begun to"
            )


def _quorum(voters: VoterList) -> int:
    return len(voters.ids) // 2 + 1
