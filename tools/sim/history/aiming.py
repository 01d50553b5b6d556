"""Aims faults at protocol events.

A first fault provokes elections or syncs. Each of their events may start another fault, which provokes more.

The tests expect these searches to notice a fault that is put back:

- A node acknowledges writes before its first AOF exists. `sim autopilot --unsharded --only
  events,crash,restart-replicas,slow-rewrite,blackout`, if restarts need a full sync
- Votes move with slots and roles. `sim history --shards 5 --only regroup`, also with `change-voters`
- `EVAL` returns unconfirmed data. `sim autopilot --unsharded --only blocked-replication,partition,scripts`
- A primary assumes that a promise lasts for its own node timeout. `sim autopilot --unsharded --only
  regroup,mixed-settings`
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial

from starling.tools.sim.history.clients import start_burst, watch_for_successor
from starling.tools.sim.history.events import AGREED, EPOCH, SYNCED, VOTE, VOTERS, WON, event_in
from starling.tools.sim.history.faults import Faults
from starling.tools.sim.history.machines import Machine
from starling.tools.sim.history.regrouping import Regrouping
from starling.tools.sim.history.settings import MixedSettings
from starling.tools.sim.history.state import NODE_TIMEOUT_MS, RunState
from starling.tools.sim.history.survival import may_disturb

_STRIKES_MAX = 4
_CHANCES = {VOTERS: 0.05, VOTE: 0.1, WON: 0.2, EPOCH: 0.5, SYNCED: 0.6, AGREED: 0.8}
"""The probability of a fault at each event. It is higher for those that a failover reaches last."""
_DELAYS_MS = {SYNCED: (0, 3, 100, 200), AGREED: (0, 20, 50, 200)}
"""After these events, the writes that are acknowledged next are at stake."""


class Aiming:
    """Injects the faults of kinds.AIMED. `state.hits` counts those that struck at each event.

    `change_voters` gives several primaries their first slot or takes their last, and returns how many.
    """

    def __init__(self, state: RunState, faults: Faults) -> None:
        self.change_voters: Callable[[], int] = lambda: 0
        self._state = state
        self._network = state.cluster.network
        self._faults = faults
        self._random = state.random("aiming")
        self._regrouping = Regrouping(state)
        self._event_strikes_left = _STRIKES_MAX * ("events" in state.kinds)
        self._is_striking = False
        self._winners: set[Machine] = set()

    def start(self) -> None:
        state, rng = self._state, self._random
        state.cluster.on_log = self._logged
        if state.has("mixed-settings", 0.35):
            MixedSettings(state).start()
        if state.has("slow-rewrite", 0.7 if state.any_crash else 0.2):
            rewrite_ms = rng.choice((500, 2000, 4000, 4000))
            state.note("FAULT", f"AOF rewrites take about {rewrite_ms} ms")
            for host in state.cluster.hosts:
                host.disk.rewrite_ms = int(rewrite_ms * rng.uniform(0.7, 1.3))
        if state.is_aimed:
            state.later(rng.uniform(100, 500), self._provoke)

    def stop(self) -> None:
        self._network.sides.clear()
        self._network.blocked.clear()
        for host in self._state.cluster.hosts:
            host.disk.rewrite_ms = 0

    def _provoke(self) -> None:
        state = self._state
        if primaries := state.primaries():
            weights = {
                "regroup": 2 * len(primaries) ** 2 // 3 + 2,
                "restart-replicas": 1 + 5 * state.any_crash,
                "blocked-replication": 2,
                "events": 1,
            }
            self._inject(weights, self._random.choice(primaries))
        if not state.is_over:
            state.later(self._random.uniform(2500, 6000), self._provoke)

    def _logged(self, host: Machine, line: str) -> None:
        state, rng = self._state, self._random
        if state.is_over or not (event := event_in(line)) or host not in state.cluster.hosts:
            return
        self._regrouping.reached(event, host)
        if event == WON:
            self._winners.add(host)
        acknowledges_nothing = event == AGREED and host.node_id in line and state.cluster.required_replicas
        if not self._event_strikes_left or self._is_striking or acknowledges_nothing:
            return
        if rng.random() < self._chance(event, host):
            self._is_striking = True
            if event == AGREED:
                start_burst(state, host)
            delay_ms = rng.choice(_DELAYS_MS.get(event, (0, 0, 2))) * rng.uniform(0.5, 1.5)
            state.later(delay_ms, partial(self._strike_at, event, host))

    def _chance(self, event: str, host: Machine) -> float:
        """Saves the few faults of a run for new kinds of events, and lets a regrouped partition play out."""
        state = self._state
        is_routine = event == AGREED and host not in self._winners
        reasons = state.hits[event] + is_routine + bool(self._network.sides) + (not state.is_aimed)
        return _CHANCES[event] * 0.2**reasons

    def _strike_at(self, event: str, host: Machine) -> None:
        state, self._is_striking = self._state, False
        primaries = [each for each in state.shard_of(host) if each.core.me.owned]
        victim = self._random.choice([host, *primaries * (4 if event == SYNCED else 1)])
        weights = {
            "events": 6,
            "regroup": 1,
            "restart-replicas": 1,
            "blocked-replication": 1,
            "blackout": state.any_crash * (20 if event == AGREED else 1),
        }
        if self._inject(weights, victim):
            self._event_strikes_left -= 1
            state.hits[event] += 1
            state.detail("FAULT", f"that was at the event '{event}' of {host.host}")

    def _inject(self, weights: dict[str, int], host: Machine) -> bool:
        state, logged = self._state, len(self._state.log)
        faults: dict[str, Callable[[Machine], object]] = {
            "events": self._strike_node,
            "regroup": self._regroup,
            "restart-replicas": self._restart_replicas,
            "blocked-replication": self._block_replication,
            "blackout": lambda _: self._faults.black_out(state.running(), 600),
        }
        if (kind := state.draw(self._random, weights)) and host.world.alive and may_disturb(state):
            faults[kind](host)
        return len(state.log) > logged

    def _strike_node(self, host: Machine) -> None:
        if self._faults.strike(host) and host.world.alive:
            watch_for_successor(self._state, host)

    def _regroup(self, _: Machine) -> None:
        state, rng = self._state, self._random
        if self._network.sides:
            return
        primaries = state.primaries()
        if rng.random() < (0.25 if len(primaries) > 3 else 0.8) and (count := self.change_voters()):
            self._regrouping.begin([], rng.choice((EPOCH, EPOCH, VOTERS)), count)
            return
        # Only a shard with the clients' keys can be seen to lose a write.
        primaries.sort(key=lambda host: (not state.slots_of(host), rng.random()))
        minority = max(1, (len(primaries) - 1) // 2)
        count = rng.choice((minority, rng.randint(1, minority)))
        event = rng.choice((VOTE, WON, WON, WON, WON, VOTERS, SYNCED))
        self._regrouping.begin(primaries[:count], event, rng.randint(1, 3) if event == VOTE else count)

    def _restart_replicas(self, host: Machine) -> None:
        for each in self._state.shard_of(host):
            if each.core.me.is_replica:
                self._faults.restart(each, self._random.randint(10, 100))

    def _block_replication(self, primary: Machine) -> None:
        state, rng = self._state, self._random
        replicas = [each.host for each in state.replicas_of(primary)]
        if not replicas:
            return
        replicas = rng.choice((replicas, replicas, [rng.choice(replicas)]))
        duration_ms = rng.choice((300, 1500, 4000, 4000))
        state.note("FAULT", f"replication from {primary.host} to {replicas} is blocked for {duration_ms} ms")
        links = {(replica, primary.address) for replica in replicas}
        self._network.blocked |= links
        state.later(duration_ms, partial(self._network.blocked.difference_update, links))
        start_burst(state, primary)
        if rng.random() < 0.7:
            # An election undoes the writes that the primary has executed meanwhile.
            state.later(rng.uniform(0.1, 1.5) * NODE_TIMEOUT_MS, partial(self._faults.strike, primary))
