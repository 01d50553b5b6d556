"""Faults that last until the cluster serves in spite of them.

Each strikes a cluster that is otherwise well, so that the time without service has a bound (service.py).
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Collection

from starling.tools.sim.history import sickness
from starling.tools.sim.history.events import VOTE, event_in
from starling.tools.sim.history.machines import Machine
from starling.tools.sim.history.service import Service
from starling.tools.sim.history.state import NODE_TIMEOUT_MS, POLL_MS, RunState
from starling.tools.sim.nodes.cluster import SimHost

BOUND_MS = 10_000
_LONG_TIMEOUT_MS = 6000
"""With this node timeout, a cluster that waits for two of them exceeds the bound."""
_CALM_MS = 1200
_WATCH_MS = 8000
_KEEP_THE_PRIMARY = ("replica-loss", "majority-returns")
"""The outages that also suit a shard that cannot fail over."""


class Outage:
    """One outage. Its victims are in `state.victims`, which no supervisor restarts."""

    def __init__(self, state: RunState) -> None:
        self._state = state
        self._cluster = state.cluster
        self._random = state.random("outage")
        self._service = Service(state)

    def run(self) -> None:
        """Injects the fault if the cluster has the nodes to survive it, requires service, and repairs it."""
        state, rng, kind = self._state, self._random, self._state.outage
        faults: dict[str, Callable[[Machine], None]] = {
            "sick-disk": self._break_disks,
            "all-sick": self._fail_all_snapshots,
            "stuck-script": self._loop,
            "hanging-resolver": self._hang_resolver,
            "majority-returns": self._cut_power,
            "replica-loss": self._lose_replicas,
            "dead-candidate": self._kill_candidate,
            "founder-loss": self._stop,
        }
        if kind != "founder-loss":
            self._configure("cluster-node-timeout", NODE_TIMEOUT_MS)
            self._state.run_for(_CALM_MS)
        logged = len(state.log)
        primaries = [host for host in state.primaries() if state.slots_of(host)]
        if kind not in _KEEP_THE_PRIMARY:
            primaries = [host for host in primaries if self._can_spare([host])]
        if primaries:
            faults[kind](rng.choice(primaries))
        if state.victims:
            self._service.require(state.victims, BOUND_MS)
        state.hits[kind] += len(state.log) > logged
        self._end()

    def _end(self) -> None:
        self._state.note("CHECK", "the outage ends")
        self._service.stop()
        self._cluster.network.lookup_ms = 0
        self._cluster.network.blocked.clear()
        while self._state.victims:
            host = self._state.victims.pop()
            sickness.repair_disk(host)
            host.world.resume()
            if not host.world.alive:
                host.start()

    def _configure(self, name: str, value: object) -> None:
        for host in self._state.running():
            host.configure(name, value)

    def _can_spare(self, hosts: Collection[SimHost]) -> bool:
        """Returns whether the others are a majority of the voters, with a complete copy of every shard."""
        state = self._state
        others = {host.node_id for host in state.members() if host not in hosts}
        for primary in state.primaries():
            core = primary.core
            copies = {
                host.node_id for host in state.replicas_of(primary) if host.node.server.replica_side.link_up
            }
            if self._cluster.write_acks:
                copies &= {*(core.agreed_in_sync or ())}
            if not (
                others & {primary.node_id, *copies} and core.voters.is_majority(dict.fromkeys(others, ()))
            ):
                return False
        return True

    def _minority(self, primary: Machine, among: list[Machine]) -> list[Machine]:
        """Picks nodes that the cluster can do without, usually including `primary`."""
        rng = self._random
        chosen = [primary] if rng.random() < 0.75 and self._can_spare([primary]) else []
        for host in rng.sample(among, len(among)):
            if host not in chosen and (not chosen or rng.random() < 0.5) and self._can_spare([*chosen, host]):
                chosen.append(host)
        return chosen

    def _kill(self, host: Machine) -> None:
        self._state.note("FAULT", f"kill -9 {host.host}, which stays down")
        self._state.victims.append(host)
        host.crash()

    def _stop(self, host: Machine) -> None:
        if self._random.random() < 0.6:
            self._kill(host)
        else:
            self._state.note("FAULT", f"SIGSTOP {host.host}, which stays suspended")
            self._state.victims.append(host)
            host.world.pause()

    def _lose_replicas(self, primary: Machine) -> None:
        state, rng = self._state, self._random
        self._service.refusal = ""
        for host in state.replicas_of(primary):
            if not self._can_spare([*state.victims, host]):
                break
            if rng.random() < 0.25 and self._cluster.acknowledges_alone:
                state.note("FAULT", f"replication to {host.host} stays blocked")
                self._cluster.network.blocked.add((host.host, primary.address))
                state.victims.append(host)
            else:
                self._stop(host)
            state.run_for(rng.choice((0, 0, 300, 1500)))
        state.run_for(2 * NODE_TIMEOUT_MS)
        if self._cluster.acknowledges_alone and self._service.refusal:
            state.failures.append(f"a lost replica causes errors: {self._service.refusal}")

    def _break_disks(self, primary: Machine) -> None:
        state = self._state
        state.victims += self._minority(primary, state.shard_of(primary))
        may_fail_over = primary not in state.victims and self._can_spare([primary, *state.victims])
        for host in state.victims:
            sickness.break_disk(state, host, self._random)
        if may_fail_over:
            self._state.run_for(self._random.randint(0, 2000))
            self._stop(primary)

    def _fail_all_snapshots(self, _: Machine) -> None:
        """A primary may hand over before it learns that its successor is sick too, but only once."""
        state, changes = self._state, Counter[int]()
        hosts, before = state.members(), state.primaries()
        for host in hosts:
            sickness.fail_snapshots(state, host)
        for _poll in range(_WATCH_MS // POLL_MS):
            self._state.run_for(POLL_MS)
            changes.update(host.core.me.owned for host in state.primaries() if host not in before)
            before = state.primaries()
        if (most := max(changes.values(), default=0)) > 1:
            state.failures.append(f"primaries flap: a shard had {most} failovers while all nodes were sick")
        for host in hosts:
            sickness.repair_disk(host)
        self._service.require((), BOUND_MS)

    def _loop(self, primary: Machine) -> None:
        self._state.victims.append(primary)
        sickness.start_stuck_script(self._state, primary, BOUND_MS + 500)

    def _hang_resolver(self, primary: Machine) -> None:
        sickness.hang_resolver(self._state)
        self._state.run_for(self._random.randint(0, 1500))
        self._stop(primary)

    def _cut_power(self, primary: Machine) -> None:
        state, rng = self._state, self._random
        hosts = rng.choice((state.members(), state.shard_of(primary)))
        absent = self._minority(primary, hosts)
        state.victims += hosts
        # A failover during the cut could turn several absent nodes into a majority of the voters.
        spread_ms = rng.choice((0, 3, 100)) if len(absent) == 1 else 0
        order = rng.sample(hosts, len(hosts))
        if self._cluster.acknowledges_alone:
            # The last node to lose power may have become the only in-sync copy.
            order.sort(key=lambda host: host not in absent)
        for host in order:
            state.note("FAULT", f"power cut at {host.host}" + ", which stays down" * (host in absent))
            host.crash()
            host.disk.cut_power(rng)
            self._state.run_for(rng.randint(0, spread_ms))
        if "hanging-resolver" in state.kinds and rng.random() < 0.3:
            sickness.hang_resolver(state)
        for host in rng.sample(hosts, len(hosts)):
            if host not in absent:
                self._state.run_for(rng.choice((1, 10, 100, 1500)))
                state.note("FAULT", f"{host.host} starts")
                state.victims.remove(host)
                host.start()

    def _kill_candidate(self, primary: Machine) -> None:
        state, cluster = self._state, self._cluster
        spare = [host for host in state.replicas_of(primary) if self._can_spare([primary, host])]
        if not spare:
            return
        self._configure("cluster-fast-failover", "yes")
        self._configure("cluster-node-timeout", _LONG_TIMEOUT_MS)
        self._state.run_for(_CALM_MS)
        candidates: list[Machine] = []

        def logged(voter: Machine, line: str) -> None:
            if event_in(line) == VOTE:
                candidates.extend(host for host in spare if host.node_id in line and host is not voter)

        cluster.on_log = logged
        self._kill(primary)
        if cluster.simulation.run_until(lambda: bool(candidates), BOUND_MS):
            self._kill(candidates[0])
