"""The state shared by the operations, faults and checks in one run of `starling sim autopilot`."""

from __future__ import annotations

from typing import Literal, get_args

from starling.protocol.gossip.autopilot_state import ClusterConfig
from starling.tools.sim.autopilot import plain_client
from starling.tools.sim.history.machines import MAIN, Machine
from starling.tools.sim.history.state import RunState, self_managing

Invariant = Literal[
    "one-cluster", "isolation", "one-step", "agreed-first", "one-voter-change", "enough-copies",
    "linearizability", "clean-removal", "memory-limit", "stable-restart", "convergence", "idle-traffic",
    "voter-lists", "one-writer", "shared-changes", "deleted-users", "shared-versions",
]  # fmt: skip
"""The package's docstring defines these. Add new ones at the end: the JSON output has their numbers."""


def label(invariant: Invariant) -> str:
    return f"invariant {get_args(Invariant).index(invariant) + 1}: {invariant}"


class ManagedState(RunState):
    """Adds what only a self-managing cluster has."""

    def violated(self, invariant: Invariant, text: str) -> None:
        """Fails the run."""
        message = f"{label(invariant)}: {text}"
        if message not in self.failures:
            self.failures.append(message)
            self.note("CHECK", message)

    def coordinator(self) -> Machine | None:
        """Returns the running coordinator with the highest term."""
        found = (each for each in self.running() if each.core.autopilot.is_coordinator)
        return max(found, key=lambda each: each.core.autopilot.term, default=None)

    def config(self) -> ClusterConfig:
        """Returns the newest agreed settings that any node has."""
        return max(
            (each.core.management.config for each in self.machines()), key=lambda config: config.revision
        )

    def usable(self) -> list[Machine]:
        """Returns the machines that the cluster may use: those that are not to be drained."""
        config = self.config()
        staying = (each for each in self.machines() if not 0 < config.shape.nodes <= each.ordinal)
        return [each for each in staying if each.node_id not in config.drained]

    def resume_autopilot(self) -> None:
        """Sends CLUSTER AUTOPILOT RESUME to the coordinator, if there is one."""
        if (coordinator := self.coordinator()) is not None:
            self.cluster.send(coordinator.host, "CLUSTER", "AUTOPILOT", "RESUME")

    def _directives(self, ordinal: int) -> dict[str, str]:
        setup = self.setup
        seeds = [f"n{each}.{MAIN}" for each in setup.seeds] + [MAIN] * setup.has_service
        settings = self_managing(seeds, setup.shape) | {"cluster_ordinal": str(ordinal)}
        if setup.one_address:
            settings |= plain_client.DIRECTIVES
        if setup.maxmemory:
            settings |= {"maxmemory": str(setup.maxmemory), "cluster_balance": "memory"}
        return super()._directives(ordinal) | settings
