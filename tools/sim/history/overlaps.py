"""The fault kind `overlap`: a primary dies for good while the nodes that could replace it, or elect its
successor, are suspended or cut off.
"""

from __future__ import annotations

from starling.tools.sim.history import liveness
from starling.tools.sim.history.machines import Machine
from starling.tools.sim.history.network_faults import NetworkFaults
from starling.tools.sim.history.redundancy import is_redundant
from starling.tools.sim.history.state import NODE_TIMEOUT_MS, RunState
from starling.tools.sim.history.supervisor import Supervisor
from starling.tools.sim.history.survival import may_crash, may_disturb

SHORT_VALIDITY = {"cluster_replica_validity_factor": "1", "repl_ping_replica_period": "1"}
"""With these directives, a replica's data is too old after three node timeouts."""


class Overlap:
    """Injects one overlap per run. It lasts until `ends_ms`, beyond the other faults if need be."""

    def __init__(self, state: RunState, supervisor: Supervisor, network: NetworkFaults) -> None:
        self.ends_ms = 0
        self._state = state
        self._supervisor = supervisor
        self._network = network
        self._random = state.random("overlap")

    def start(self) -> None:
        if "overlap" in self._state.kinds and self._state.cluster.write_acks and self._random.random() < 0.5:
            self._state.later(self._random.uniform(50, 1500), self._begin)

    def _begin(self) -> None:
        state, rng = self._state, self._random
        primaries = state.primaries()
        safe = [host for host in primaries if liveness.holders(state, host) and is_redundant(state, host)]
        if not may_disturb(state):
            return
        if not safe:
            state.later(200, self._begin)
            return
        primary = rng.choice(safe)
        holders, delay_ms = liveness.holders(state, primary), rng.randint(200, 3 * NODE_TIMEOUT_MS)
        duration_ms = delay_ms + rng.randint(0, NODE_TIMEOUT_MS)
        match rng.choice(("replicas", "replicas", "voter", "primary")):
            case "replicas":
                self._lose_later(primary, holders, delay_ms)
                self._hold_up(holders, duration_ms)
            case "primary":
                if len(holders) == len(primary.core.agreed_in_sync or ()) == 1:
                    self._lose_later(holders[0], [primary], delay_ms + NODE_TIMEOUT_MS)
                self._hold_up([primary], duration_ms + NODE_TIMEOUT_MS)
            case _:
                other = rng.choice([host for host in primaries if host is not primary] or holders)
                self._supervisor.kill(primary)
                self._hold_up([other, *state.replicas_of(other)], duration_ms + 2 * NODE_TIMEOUT_MS)

    def _hold_up(self, hosts: list[Machine], duration_ms: int) -> None:
        self.ends_ms = self._state.now_ms + duration_ms
        if self._random.random() < 0.3:
            self._network.cut(hosts, duration_ms)
        else:
            self._supervisor.pause(hosts, duration_ms)

    def _lose_later(self, victim: Machine, held_up: list[Machine], delay_ms: int) -> None:
        """Kills `victim` later, if it is then a primary and has acknowledged no write without `held_up`."""
        state, core = self._state, victim.core
        is_successor, replication_id = core.me.is_replica, victim.node.replication.id
        worlds = {host: host.world for host in (victim, *held_up)}

        def lose() -> None:
            is_unchanged = all(host.world is world and world.alive for host, world in worlds.items())
            if not may_disturb(state) or not is_unchanged:
                return
            if any(host in state.rejected for host in worlds):
                return  # A replica whose link was reset counts as crashed, and may leave the in-sync set.
            replication = victim.node.replication
            if not is_successor and replication.id != replication_id:
                return  # It was replaced and elected again, while the others were away.
            linked = {replica.node_id for replica in victim.node.server.primary_side.replicas}
            if victim.node.server.slot_state.write_offset and not linked >= {it.node_id for it in held_up}:
                return  # A new primary continues a migration without its predecessor, which may be dead.
            if state.cluster.acknowledges_alone:
                # It may be the only in-sync copy by now, and then its shard must wait for it.
                if may_crash(state, victim):
                    self._supervisor.kill(victim)
                return
            awaited = [host for host in held_up if host.node_id in core.local_copy.last_in_sync]
            awaited = [host for host in awaited if liveness.has_its_data(state, host, victim)]
            if core.me.owned and awaited and len(awaited) == len(core.local_copy.last_in_sync):
                state.held_up[victim] = awaited if core.proposed_in_sync == (victim.node_id,) else []
                self._supervisor.kill(victim)

        state.later(delay_ms, lose)
