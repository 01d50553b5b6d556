"""Partitions, firewalls, packet loss, and changes of addresses and DNS records."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from functools import partial

from starling.tools.sim.history.clients import watch_for_successor
from starling.tools.sim.history.machines import ADMIN_HOST, CLIENT_HOST, OTHER, Cut, Machine
from starling.tools.sim.history.state import RunState
from starling.tools.sim.history.survival import may_disturb
from starling.tools.sim.nodes.network import Conditions


class NetworkFaults:
    """Each of these faults ends by itself, or at stop()."""

    def __init__(self, state: RunState) -> None:
        self._state = state
        self._fleet = state.cluster
        self._random = state.random("network faults")

    def stop(self) -> None:
        self._state.partitions.heal(*self._state.partitions.cuts)
        self._fleet.stale.clear()
        self._fleet.network.lookup_ms = 0
        self._fleet.network.conditions = Conditions()

    def cut(
        self,
        side: Collection[Machine],
        duration_ms: int,
        other: Collection[Machine | str] = (),
        rejects: str = "",
    ) -> None:
        state, cut = self._state, Cut(side, other, rejects)
        how, rest = f"rejected {rejects}" if rejects else "cut off", " ".join(map(str, other)) or "the rest"
        state.note("FAULT", f"{how} from {rest} for {duration_ms} ms:", side)
        state.partitions.add(cut)
        state.later(duration_ms, partial(state.partitions.heal, cut))

    def partition(self, directions: Sequence[str], machine: Machine, duration_ms: int) -> None:
        """Isolates a node, perhaps with others. `directions` has the choices for `Cut.rejects`."""
        state, rng, machines = self._state, self._random, self._state.machines()
        chosen = {machine, *rng.sample(machines, min(len(machines), rng.choice((0, 0, 0, 1, 2, 3))))}
        if rng.random() < 0.2:
            chosen.update(state.replicas_of(machine))
        side, rejects = [each for each in machines if each in chosen], rng.choice(directions)
        self.cut(side, duration_ms, rejects=rejects)
        state.rejected.update(side if rejects else ())
        if rejects == "in and out" and rng.random() < 0.5:
            # A write that waits for acks would hold up all reads, and so hide a stale one.
            self.cut(side, duration_ms, [CLIENT_HOST], "in")
            for replica in (replica for each in side for replica in state.replicas_of(each)):
                self._fleet.send(replica.host, "CLIENT", "KILL", "TYPE", "master")
        for each in side:
            watch_for_successor(state, each)
        voters = {each for each in machines if each.node_id in each.core.voters}
        for group in (side, [each for each in machines if each not in chosen]):
            if "partition-admin" not in state.kinds and 2 * len(voters.intersection(group)) <= len(voters):
                self.cut(group, duration_ms, [ADMIN_HOST])

    def degrade(self) -> None:
        """Loses and delays packets for a while, and often again afterwards."""
        state, rng, network = self._state, self._random, self._fleet.network
        if not may_disturb(state):
            return
        latency_us, jitter_us = rng.choice(((500, 500), (500, 20_000), (5_000, 100_000)))
        network.conditions = Conditions(latency_us, jitter_us, rng.choice((0.0, 0.01, 0.05, 0.3)))
        duration_ms = rng.randint(100, 2500)
        state.note("FAULT", f"{network.conditions} for {duration_ms} ms")
        state.later(duration_ms, partial(setattr, network, "conditions", Conditions()))
        if rng.random() < 0.7:
            state.later(duration_ms + rng.choice((0, 1000)), self.degrade)

    def move(self, machine: Machine, address: str = "", *, may_be_stale: bool = True) -> None:
        """Gives a stopped machine another address, by default a new one."""
        before, machine.host = machine.host, address or self._fleet.new_address()
        self._fleet.records[machine.name] = machine.host
        self._state.moved.add(machine)
        self._state.partitions.apply()
        if may_be_stale and "stale-dns" in self._state.kinds and self._random.random() < 0.6:
            self._answer_for_a_while(machine, (before,))

    def hide_name(self, machine: Machine) -> None:
        """Makes a seed's name resolve to nothing, or to `machine`, as if that had got its old address."""
        # Only its hostname shows that the node which answers is not the seed.
        may_mislead = self._state.setup.has_hostnames and not self._state.machines(OTHER)
        is_wrong = self._random.random() < 0.5 and may_mislead
        if seeds := self._state.seeds():
            self._answer_for_a_while(self._random.choice(seeds), (machine.host,) if is_wrong else ())

    def _answer_for_a_while(self, machine: Machine, addresses: tuple[str, ...]) -> None:
        duration_ms = self._random.choice((500, 1500, 3000))
        self._state.note("FAULT", f"{machine.name} resolves to {list(addresses)} for {duration_ms} ms")
        self._state.hits["stale DNS"] += 1
        self._fleet.stale[machine.name] = addresses
        self._state.later(duration_ms, partial(self._fleet.stale.pop, machine.name, None))
