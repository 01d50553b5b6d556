"""The runner of all histories. `history`, `autopilot`, `pairs` and `verdicts` are its presets."""

from __future__ import annotations

import gc
from abc import ABC, abstractmethod
from collections.abc import Callable

from starling.tools.sim.history.machines import OTHER
from starling.tools.sim.history.outcome import Outcome
from starling.tools.sim.history.state import RunState


class Preset[State: RunState, Result: Outcome](ABC):
    """One history. Each phase may raise NotRecovered."""

    _state: State
    _timeline_has_forming = False

    def run(self, with_timeline: bool) -> Result:
        state = self._state
        with state.recording_failure():
            if with_timeline and self._timeline_has_forming:
                state.start_timeline()
            self._form()
            if with_timeline and not self._timeline_has_forming:
                state.start_timeline()
            self._disturb()
            self._check()
        return self._evaluate()

    @abstractmethod
    def _form(self) -> None:
        """Starts the machines, and returns when there is a cluster."""

    @abstractmethod
    def _disturb(self) -> None:
        """Runs the faults and admin operations."""

    def _check(self) -> None:  # noqa: B027 - it is optional
        """Ends the faults, and checks that the cluster recovers, if it has to."""

    @abstractmethod
    def _evaluate(self) -> Result:
        """Checks what the clients have recorded, even after a failed phase."""


def simulate[State: RunState, Result: Outcome](
    new_preset: Callable[[], Preset[State, Result]], with_timeline: bool
) -> Result:
    """Runs without the garbage collector, which would spend a quarter of the time on the nodes' slots."""
    was_enabled = gc.isenabled()
    gc.disable()
    try:
        # No variable may refer to the preset, or the collection could not free it.
        return new_preset().run(with_timeline)
    finally:
        gc.collect(0)
        if was_enabled:
            gc.enable()


def unsettled(state: RunState) -> str:
    """Describes a member that does not serve or replicate, or returns "". A preset adds its own promises."""
    members = state.members()
    ids = {host.node_id for host in members}
    for host in members:
        core = host.core
        if any(each.node_id in core.peers for each in state.machines(OTHER)):
            return f"{host.host} lists a member of another cluster"
        if not core.is_ok:
            return f"cluster_state:fail at {host.host}"
        if core.me.primary_id in ids and not host.node.server.replica_side.link_up:
            return f"master_link_status:down at {host.host}"
        if core.me.owned and host.node.server.lacks_in_sync_replicas:
            return f"too few replicas in sync at {host.host}"
    return ""
