"""The faults of `starling sim autopilot`."""

from __future__ import annotations

from collections.abc import Callable, Collection, Sequence
from functools import partial

from starling.tools.sim.autopilot.machines import Machine
from starling.tools.sim.autopilot.state import OTHER, SETTLE_MS, ManagedState
from starling.tools.sim.autopilot.survival import may_crash, may_disturb, may_lose
from starling.tools.sim.history import sickness
from starling.tools.sim.nodes.cluster import SimHost
from starling.tools.sim.nodes.network import Conditions

_DURATIONS_MS = (20, 200, 600, 1500, 2200, 4500)
"""How long a node stays away: unnoticed, until its failover, or until it has been replaced and removed."""
_SUPERVISOR_MS = 100
_LONELY_MS = SETTLE_MS + 1700
"""How long wiped seeds stay cut off with blank nodes. It is enough to found a cluster."""

Fault = Callable[[Machine], None]


class Faults:
    """Injects faults into the machines, and restarts the nodes that have stopped."""

    def __init__(self, state: ManagedState) -> None:
        self._state = state
        self._fleet = state.fleet
        self._random = state.random("faults")
        self._down: dict[Machine, Callable[[], None]] = {}
        """Maps each stopped machine to the callback that restarts it."""
        self._sick: set[Machine] = set()
        self._borrowed: list[Machine] = []
        self._of_one = self._enabled(
            {
                "crash": (5, self.restart),
                "wipe": (2, self._wipe),
                "machine-loss": (1, self._lose_machine),
                "partition": (3, self._partition),
                "firewall": (2, self._reject),
                "pause": (3, self._pause),
                "new-address": (1, self._change_address),
                "sick-disk": (3, self._break_disk),
                "stuck-script": (1, self._loop),
            }
        )
        self._of_many = self._enabled(
            {
                "zone-loss": (3, self._lose_zone),
                "sigterm": (2, self._terminate_many),
                "stale-dns": (1, self._hide_name),
                "hanging-resolver": (1, self._hang_resolver),
                "bad-network": (2, self._degrade_network),
            }
        )

    def _enabled(self, weighted: dict[str, tuple[int, Fault]]) -> list[Fault]:
        kinds = self._state.kinds
        return [fault for kind, (weight, fault) in weighted.items() if kind in kinds for _ in range(weight)]

    def inject(self) -> bool:
        """Injects a random fault into a random node. Returns False if the cluster could not survive it."""
        running = self._state.running()
        return bool(running) and self._apply(self._of_one + self._of_many, self._random.choice(running))

    def may_disturb(self) -> bool:
        return may_disturb(self._state)

    def strike(self, machine: SimHost) -> bool:
        """Kills, wipes, pauses or cuts off one node. Returns False if the cluster could not survive that."""
        assert isinstance(machine, Machine)
        return any(self._apply(self._of_one, machine) for _ in range(3))

    def _apply(self, choices: Sequence[Fault], machine: Machine) -> bool:
        logged = len(self._state.log)
        if choices and machine.is_up and may_disturb(self._state):
            self._random.choice(choices)(machine)
        return len(self._state.log) > logged

    def stop(self) -> None:
        """Ends all faults, and restarts the nodes that are down and not retired."""
        self._return_borrowed()
        self._state.partitions.heal()
        self._fleet.stale.clear()
        self._fleet.network.lookup_ms = 0
        self._fleet.network.conditions = Conditions()
        for machine in self._state.machines():
            self._repair(machine, machine.world)
            self._resume(machine)
        for restart in list(self._down.values()):
            restart()

    def _note(self, text: str, machines: Collection[Machine] = ()) -> None:
        self._state.note("FAULT", " ".join([text, *(f"{each.name} ({_role(each)})" for each in machines)]))

    def _duration_ms(self) -> int:
        return self._random.choice(_DURATIONS_MS)

    # Stopping and starting

    def _kill(self, machine: Machine) -> None:
        machine.crash()
        self._state.paused.discard(machine)
        if "power-cut" in self._state.kinds and self._random.random() < 0.3:
            self._note("power cut at", [machine])
            machine.disk.cut_power(self._random)

    def _restart_after(self, machine: Machine, delay_ms: float) -> None:
        def restart() -> None:
            if self._down.get(machine) is not restart:
                return
            if machine.world.alive:
                self._state.later(_SUPERVISOR_MS, restart)  # It is still shutting down.
                return
            del self._down[machine]
            if not machine.is_retired:
                self._start(machine)

        self._down[machine] = restart
        self._state.later(delay_ms, restart)

    def _start(self, machine: Machine) -> None:
        state, rng = self._state, self._random
        if "slow-load" in state.kinds and not state.is_protected and rng.random() < 0.15:
            machine.load_ms = rng.choice((100, 1000, 3000))
        load_ms = machine.load_ms
        state.note("FAULT", f"{machine.name} starts at {machine.host}, and loads for {load_ms} ms")
        self._sick.discard(machine)
        sickness.repair_disk(machine)
        machine.start()
        state.failing.add(machine.host)
        self._watch_load(machine, machine.world)
        if not machine.node.is_loaded:
            state.hits["slow load"] += 1
            if rng.random() < 0.3 and not state.is_over:
                state.later(rng.uniform(0, load_ms - 1), partial(self._interrupt_load, machine))

    def _watch_load(self, machine: Machine, process: object) -> None:
        """Counts the node as a holder of its data again once it has loaded it."""
        if machine.world is not process or machine in self._down:
            return
        if machine.node.is_loaded:
            self._state.failing.discard(machine.host)
        else:
            self._state.later(_SUPERVISOR_MS, partial(self._watch_load, machine, process))

    def _interrupt_load(self, machine: Machine) -> None:
        if machine.is_retired or not may_disturb(self._state):
            return
        if self._random.random() < 0.5:
            self._note("SIGTERM during its load:", [machine])
            self.terminate(machine, 100)
        else:
            self._note("kill -9 during its load:", [machine])
            self._kill(machine)
            self._restart_after(machine, 100)

    def exited(self) -> list[Machine]:
        """Returns the machines whose node has exited although nothing stopped it."""
        machines = self._fleet.machines
        return [each for each in machines if not (each.world.alive or each.is_retired or each in self._down)]

    def restart(self, machine: SimHost, downtime_ms: int = 0) -> None:
        """Kills a node if the cluster can survive that, by default for a random time."""
        assert isinstance(machine, Machine)
        if may_crash(self._state, machine):
            self._note("kill -9", [machine])
            self._kill(machine)
            self._restart_after(machine, downtime_ms or self._duration_ms())

    def _destroy(self, machine: Machine) -> None:
        self._state.lost[machine.node_id] = machine, machine.host
        self._state.paused.discard(machine)
        machine.crash()
        machine.wipe()

    def _wipe(self, machine: Machine) -> None:
        if may_lose(self._state, [machine]):
            self._note("kill -9 and wipe", [machine])
            self._destroy(machine)
            if self._random.random() < 0.3 and "new-address" in self._state.kinds:
                self._move(machine, self._fleet.new_address())
            self._restart_after(machine, self._duration_ms())

    def _lose_machine(self, machine: Machine) -> None:
        self._lose_for_good([machine])

    def _lose_for_good(self, machines: Collection[Machine]) -> None:
        state = self._state
        # Founding needs every seed, and new machines need one through which to join.
        seeds = [each for each in state.machines() if each.ordinal in state.setup.seeds]
        is_founded = any(each.is_member for each in state.machines())
        if (is_founded or not set(seeds) & set(machines)) and may_lose(state, machines):
            self._note("lost for good:", machines)
            for machine in machines:
                self._destroy(machine)
                state.retire(machine)

    def terminate(self, machine: Machine, downtime_ms: float) -> None:
        """Sends SIGTERM to a node, and restarts it after `downtime_ms` or when it has exited."""
        self._state.failing.add(machine.host)
        self._resume(machine)
        machine.terminate(failover=self._random.random() < 0.7)
        self._restart_after(machine, downtime_ms)

    def _terminate_many(self, _: Machine) -> None:
        running, rng = [each for each in self._state.running() if each not in self._sick], self._random
        machines = rng.sample(running, min(len(running), rng.choice((2, 3, len(running)))))
        self._note("SIGTERM", machines)
        downtime_ms = rng.choice((100, 600, 1500))
        for machine in machines:
            self.terminate(machine, downtime_ms + rng.uniform(0, 500))

    # Sick nodes

    def _break_disk(self, machine: Machine) -> None:
        state = self._state
        if machine.host not in state.failing and may_crash(state, machine):
            self._sick.add(machine)
            state.failing.add(machine.host)
            sickness.break_disk(state, machine, self._random)
            state.later(
                self._random.choice(sickness.DURATIONS_MS), partial(self._repair, machine, machine.world)
            )

    def _repair(self, machine: Machine, process: object) -> None:
        if machine in self._sick and machine.world is process:
            self._sick.remove(machine)
            sickness.repair_disk(machine)
            if machine in self.exited():
                self._restart_after(machine, 0)
            self._watch_load(machine, process)

    def _loop(self, machine: Machine) -> None:
        sickness.start_stuck_script(self._state, machine, self._random.choice(sickness.DURATIONS_MS))

    def _hang_resolver(self, _: Machine) -> None:
        network = self._fleet.network
        network.lookup_ms = self._random.choice(sickness.DURATIONS_MS)
        self._note(f"lookups take {network.lookup_ms} ms")

    # Partitions and pauses

    def _partition(self, machine: Machine) -> None:
        running, rng = self._state.running(), self._random
        others = rng.sample(running, min(len(running), rng.choice((0, 0, 0, 1, 2, 3))))
        self.cut([machine, *(each for each in others if each is not machine)], None, self._duration_ms())

    def cut(self, side: Collection[Machine], other: Collection[Machine] | None, duration_ms: int) -> None:
        """Separates `side` from `other`, or from all other machines if that is None."""
        rest = "the rest" if other is None else " ".join(each.name for each in other)
        self._note(f"cut off from {rest} for {duration_ms} ms:", side)
        self._state.later(duration_ms, self._state.partitions.cut(side, other))

    def _reject(self, machine: Machine) -> None:
        direction, duration_ms = self._random.choice(("in", "out", "in and out")), self._duration_ms()
        self._note(f"a firewall rejects traffic {direction} for {duration_ms} ms:", [machine])
        self._state.later(duration_ms, self._state.partitions.cut([machine], None, direction))

    def _pause(self, machine: Machine) -> None:
        duration_ms = self._duration_ms()
        self._note(f"SIGSTOP for {duration_ms} ms:", [machine])
        self._state.paused.add(machine)
        machine.world.pause()
        self._state.later(duration_ms, partial(self._resume, machine))

    def _resume(self, machine: Machine) -> None:
        if machine in self._state.paused:
            self._state.paused.remove(machine)
            machine.world.resume()

    def _degrade_network(self, _: Machine) -> None:
        rng, network = self._random, self._fleet.network
        latency_us, jitter_us = rng.choice(((500, 500), (500, 20_000), (5_000, 100_000)))
        network.conditions = Conditions(latency_us, jitter_us, rng.choice((0.01, 0.05, 0.3)))
        self._note(str(network.conditions))
        self._state.later(rng.uniform(300, 2500), partial(setattr, network, "conditions", Conditions()))

    def _lose_zone(self, machine: Machine) -> None:
        state, chance = self._state, self._random.random()
        if not machine.zone:
            return
        machines = [each for each in state.running() if each.zone == machine.zone]
        logged = len(state.log)
        if chance < 0.35:
            self._lose_for_good(machines)
        elif chance < 0.7:
            duration_ms = self._duration_ms()
            for each in machines:
                if may_crash(state, each):
                    self._note(f"{machine.zone} is down: kill -9", [each])
                    self._kill(each)
                    self._restart_after(each, duration_ms + self._random.uniform(0, 300))
        else:
            self.cut(machines, None, self._duration_ms())
        state.hits["zone loss"] += len(state.log) > logged

    # Addresses and DNS

    def _move(self, machine: Machine, address: str, *, may_be_stale: bool = True) -> None:
        before, machine.host = machine.host, address
        self._fleet.records[machine.name] = address
        self._state.partitions.apply()
        if may_be_stale and "stale-dns" in self._state.kinds and self._random.random() < 0.6:
            self._answer_for_a_while(machine, (before,))

    def _answer_for_a_while(self, machine: Machine, addresses: tuple[str, ...]) -> None:
        duration_ms = self._random.choice((500, 1500, 3000))
        self._state.note("FAULT", f"{machine.name} resolves to {list(addresses)} for {duration_ms} ms")
        self._state.hits["stale DNS"] += 1
        self._fleet.stale[machine.name] = addresses
        self._state.later(duration_ms, partial(self._fleet.stale.pop, machine.name, None))

    def _hide_name(self, machine: Machine) -> None:
        """Makes a seed's name resolve to nothing, or to the machine that has taken over its old address."""
        seeds = [each for each in self._state.machines() if each.ordinal in self._state.setup.seeds]
        # Only its hostname shows that the node which answers is not the seed.
        may_mislead = self._state.setup.has_hostnames and not self._state.machines(OTHER)
        is_wrong = self._random.random() < 0.5 and may_mislead
        if seeds:
            self._answer_for_a_while(self._random.choice(seeds), (machine.host,) if is_wrong else ())

    def _change_address(self, machine: Machine) -> None:
        if may_crash(self._state, machine):
            self._note("kill -9, to restart at a new address:", [machine])
            self._kill(machine)
            self._move(machine, self._fleet.new_address())
            self._restart_after(machine, self._duration_ms())

    def swap_with_other_cluster(self) -> None:
        """Restarts a node of each cluster at the other's address."""
        state, rng = self._state, self._random
        ours = [each for each in state.running() if may_crash(state, each)]
        theirs = [each for each in state.machines(OTHER) if each.is_up and each.is_member]
        if not (ours and theirs and may_disturb(state)):
            return
        pair = rng.choice(ours), rng.choice(theirs)
        self._note("kill -9, to swap addresses:", pair)
        state.hits["reused address"] += 1
        for machine, address in zip(pair, (pair[1].host, pair[0].host), strict=True):
            self._kill(machine)
            # Only the cluster name can keep a blank node from joining the cluster that its seed name leads
            # to.
            self._move(machine, address, may_be_stale=bool(pair[1].settings["cluster_name"]))
            self._restart_after(machine, rng.choice((20, 200, 1500)))

    # Wiped seeds

    def wipe_seeds(self, side: list[Machine] | None = None) -> None:
        """Wipes two seeds, each as soon as the cluster can lose it, and cuts them off together with enough
        blank machines to found a cluster. They are a majority of the seeds, and must not found one.
        """
        state, side = self._state, [] if side is None else side
        if state.is_over:
            return
        seeds = [each for each in state.running() if each.ordinal in state.setup.seeds and each not in side]
        # A voter can be lost only while there is no partition, so it goes first.
        for seed in sorted(seeds, key=lambda each: not each.core.me.owned):
            if len(side) < 2 and may_disturb(state) and may_lose(state, [seed]):
                self._note("kill -9 and wipe the seed", [seed])
                self._destroy(seed)
                self._down[seed] = partial(self._restart_after, seed, 0)
                side.append(seed)
        if len(side) < 2:
            state.later(_SUPERVISOR_MS, partial(self.wipe_seeds, side))
            return
        state.hits["wiped seeds"] += 1
        self.cut(side, None, _LONELY_MS)
        for seed in side:
            self._restart_after(seed, 0)
        while len(side) < state.setup.shape.size:
            side.append(state.add_machine(100 + len(side)))
            self._borrowed.append(side[-1])
            state.partitions.apply()
        state.later(_LONELY_MS - 1, self._return_borrowed)

    def _return_borrowed(self) -> None:
        while self._borrowed:
            machine = self._borrowed.pop()
            machine.crash()
            if not machine.is_retired:
                self._state.retire(machine)


def _role(machine: Machine) -> str:
    core = machine.core
    if not machine.is_member:
        return "founding" if core.management.cluster_id else "blank"
    if core.autopilot.is_coordinator:
        return "coordinator"
    return "replica" if core.me.is_replica else "primary" if core.me.owned else "no slots"
