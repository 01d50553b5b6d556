"""The liveness rule during an outage: clients are served while a minority stays sick or dead."""

from __future__ import annotations

import re
from collections.abc import Collection

from starling.tools.sim.history.clients import HistoryClient, keys_of
from starling.tools.sim.history.state import RunState
from starling.tools.sim.nodes.cluster import SimHost
from starling.tools.sim.nodes.process import SimProcess

_ONSET_MS = 3500
"""A failing disk may take this long to affect its node, so earlier writes with its help prove nothing."""


class Service:
    """Has a client write to each shard throughout an outage. Create it while all nodes are well."""

    def __init__(self, state: RunState) -> None:
        self.shards = {
            slots[0]: state.shard_of(host) for host in state.primaries() if (slots := state.slots_of(host))
        }
        """The nodes of each shard that has test keys, by one of its slots."""
        self._state = state
        self._clients = {slot: HistoryClient(state) for slot in self.shards}
        self._written_ms = dict.fromkeys(self.shards, 0)
        """When the last acknowledged write was sent."""
        self.refusal = ""
        """The last error about missing replicas."""
        self._is_over = False
        for slot in self.shards:
            state.spawn(self._write, slot)

    def _write(self, slot: int, process: SimProcess) -> None:
        rng = self._state.random(f"service {slot}")
        while not self._is_over:
            sent_ms = self._state.now_ms
            if self._clients[slot].write(process, keys_of(slot)[2]):
                self._written_ms[slot] = sent_ms
            elif re.search("NOREPLICAS|UNCERTAIN Not enough replicas", self._clients[slot].error):
                self.refusal = self._clients[slot].error
            process.sleep(rng.uniform(0, 0.2))

    def stop(self) -> None:
        self._is_over = True

    def require(self, victims: Collection[SimHost], bound_ms: int) -> None:
        """Fails the run unless every shard serves within `bound_ms`, with no help from an operator."""
        state, began_ms = self._state, self._state.now_ms

        def problem() -> str:
            return next(filter(None, (self._problem(slot, victims, began_ms) for slot in self.shards)), "")

        with state.recording_failure():
            state.wait(f"no service after {bound_ms} ms", problem, bound_ms)
            state.note("CHECK", f"served after {state.now_ms - began_ms} ms")

    def _problem(self, slot: int, victims: Collection[SimHost], began_ms: int) -> str:
        shard = self.shards[slot]
        is_sick = any(host in victims and host.world.alive for host in shard)
        if self._written_ms[slot] > began_ms + is_sick * _ONSET_MS:
            return ""
        healthy = [host for host in shard if host not in victims]
        if len(healthy) > self._state.cluster.required_replicas:
            return f"slot {slot}: {self._clients[slot].error}"
        # Too few nodes are left to acknowledge a write.
        has_primary = any(
            each.core.serving[slot] and not each.core.local_copy.is_comparing_data for each in healthy
        )
        return "" if has_primary else f"slot {slot} has no healthy primary"
