"""The fault kind `overlap`: a primary dies for good while the nodes that could replace it, or elect its
successor, are suspended or cut off.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence

from starling.tools.sim.history import liveness
from starling.tools.sim.history.redundancy import is_redundant
from starling.tools.sim.history.state import NODE_TIMEOUT_MS, RunState, core_of, id_of
from starling.tools.sim.nodes.cluster import SimHost

SHORT_VALIDITY = {"cluster_replica_validity_factor": "1", "repl_ping_replica_period": "1"}
"""With these directives, a replica's data is too old after three node timeouts."""


class Overlap:
    """Injects one overlap per run. `lose` kills a node and keeps it down; `hold_up` suspends or cuts off
    nodes for some milliseconds.
    """

    def __init__(
        self,
        state: RunState,
        lose: Callable[[SimHost], None],
        hold_up: Callable[[Sequence[SimHost], int], None],
    ) -> None:
        self._state = state
        self._lose = lose
        self._hold_up = hold_up
        self._random = state.random("overlap")

    def start(self) -> None:
        if "overlap" in self._state.kinds and self._state.cluster.write_acks and self._random.random() < 0.5:
            self._state.later(self._random.uniform(50, 1500), self._begin)

    def _begin(self) -> None:
        state, rng = self._state, self._random
        primaries = state.primaries()
        safe = [host for host in primaries if liveness.holders(state, host) and is_redundant(state, host)]
        if state.is_over or state.wiped_primary:
            return
        if not safe or len(primaries) < 2:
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
                if len(holders) == len(core_of(primary).agreed_in_sync or ()) == 1:
                    self._lose_later(holders[0], [primary], delay_ms + NODE_TIMEOUT_MS)
                self._hold_up([primary], duration_ms + NODE_TIMEOUT_MS)
            case _:
                other = rng.choice([host for host in primaries if host is not primary])
                self._lose(primary)
                self._hold_up([other, *state.replicas_of(other)], duration_ms + 2 * NODE_TIMEOUT_MS)

    def _lose_later(self, victim: SimHost, held_up: list[SimHost], delay_ms: int) -> None:
        """Kills `victim` later, if it is then a primary and has acknowledged no write without `held_up`."""
        state, core = self._state, core_of(victim)
        is_successor, replication_id = core.me.is_replica, victim.node.replication.id
        worlds = {host: host.world for host in (victim, *held_up)}

        def lose() -> None:
            is_unchanged = all(host.world is world and world.alive for host, world in worlds.items())
            if state.is_over or state.wiped_primary or not is_unchanged:
                return
            if any(host.host in state.rejected for host in worlds):
                return  # A replica whose link was reset counts as crashed, and may leave the in-sync set.
            replication = victim.node.replication
            if not is_successor and replication.id != replication_id:
                return  # It was replaced and elected again, while the others were away.
            linked = {replica.node_id for replica in replication.replicas}
            if victim.node.server.slot_state.write_offset and not linked >= {*map(id_of, held_up)}:
                return  # A new primary continues a migration without its predecessor, which may be dead.
            awaited = [host for host in held_up if id_of(host) in core.replication.last_in_sync]
            awaited = [host for host in awaited if liveness.has_its_data(state, host, victim)]
            if core.me.owned and awaited and len(awaited) == len(core.replication.last_in_sync):
                state.held_up[victim.host] = awaited if core.proposed_in_sync == (id_of(victim),) else []
                self._lose(victim)

        state.later(delay_ms, lose)
