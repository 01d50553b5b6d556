"""Checks the voters and the home primaries of a cluster that began with one shard."""

from __future__ import annotations

from starling.protocol.spread import HOME_SLOT
from starling.tools.sim.autopilot.state import ManagedState
from starling.tools.sim.history.machines import COPY, Machine


class Voting:
    """check() is called after every event that a member has handled."""

    def __init__(self, state: ManagedState) -> None:
        self._state = state
        self._lists: dict[int, tuple[str, ...]] = {}
        """The voters of each version."""
        self._acknowledging_epoch = 0
        self._last_offsets: dict[tuple[object, int], int] = {}
        """By process and config epoch, a primary's offset when a later one first acknowledged a write."""

    def check(self, machine: Machine) -> None:
        core = machine.core
        listed = core.voters.saved.agreed
        if self._lists.setdefault(listed.version, listed.ids) != listed.ids:
            self._state.violated("voter-lists", f"two lists of voters have the version {listed.version}")
        if _is_home_primary(machine):
            self._check_acknowledgements(machine)

    def _check_acknowledgements(self, primary: Machine) -> None:
        """An old primary may still answer the writes that it executed before its successor's first."""
        state, epoch = self._state, primary.core.me.config_epoch
        acknowledged = primary.node.write_acks.acknowledged
        if epoch > self._acknowledging_epoch and acknowledged >= 0:
            self._acknowledging_epoch = epoch
            for other in (*state.machines(), *state.machines(COPY)):
                if other is not primary and other.world.alive and _is_home_primary(other):
                    reign = other.world, other.core.me.config_epoch
                    self._last_offsets.setdefault(reign, other.node.replication.offset)
        elif epoch < self._acknowledging_epoch and acknowledged > self._last_offsets.get(
            (primary.world, epoch), -1
        ):
            state.violated(
                "one-writer", f"{primary.name} acknowledges writes after its successor has begun to"
            )


def _is_home_primary(machine: Machine) -> bool:
    core = machine.core
    return core.management.spread.has_whole and core.owners[HOME_SLOT] is core.me
