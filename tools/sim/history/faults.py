"""The fault engine, which picks the faults and their victims in every kind of cluster."""

from __future__ import annotations

import math
import random
import sys
from collections import Counter
from collections.abc import Callable, Collection, Sequence
from functools import partial

from starling.tools.sim.history import liveness, sickness
from starling.tools.sim.history.clients import HistoryClient
from starling.tools.sim.history.kinds import ARCHIVE, SEARCH
from starling.tools.sim.history.machines import OTHER, Machine
from starling.tools.sim.history.network_faults import NetworkFaults
from starling.tools.sim.history.overlaps import Overlap
from starling.tools.sim.history.state import POLL_MS, SETTLE_MS, RunState
from starling.tools.sim.history.supervisor import Supervisor
from starling.tools.sim.history.survival import may_crash, may_disturb, may_lose, may_move

_SHORT_MS, _LONG_MS = (10, 100, 200, 600), (1500, 2200, 3000, 4500)
"""How long a node stays away: unnoticed, or until its failover or even its removal."""
_ANY_MS = _SHORT_MS + _LONG_MS
_CUT_MS = (20, 200, 600, 1000, *_LONG_MS)
_LONELY_MS = SETTLE_MS + 1700
"""How long wiped seeds stay cut off with blank nodes. It is enough to found a cluster."""
_STRIKES_MAX = 3

_Table = dict[str, tuple[int, Sequence[int], Callable[[Machine, int], object]]]
"""The weight of each kind, its possible durations, and the function that takes a victim and a duration."""


class Faults:
    """Injects faults, and skips those that the cluster could not survive (survival.py).

    `targets` has the IP addresses of the nodes in the latest slot migration, which are hit more often.
    `longest_ms` limits the duration of the random faults.
    """

    def __init__(self, state: RunState) -> None:
        self.targets: Sequence[str] = ()
        self.longest_ms = sys.maxsize
        self.supervisor = supervisor = Supervisor(state)
        self.network = network = NetworkFaults(state)
        self._overlap = Overlap(state, supervisor, network)
        self._state = state
        self._random = state.random("faults")
        self._backups: dict[str, dict[str, bytes]] = {}
        self._borrowed: list[Machine] = []
        self._strikes = Counter[str]()
        self._of_one: _Table = {
            "crash": (4, _LONG_MS, self.restart),
            "quick-restart": (5, _SHORT_MS, self.restart),
            "changed-settings": (1, _ANY_MS, partial(self.restart, damage="changed-settings")),
            "lost-files": (1, _ANY_MS, partial(self.restart, damage="lost-files")),
            "wipe": (2, _ANY_MS, self._wipe),
            "machine-loss": (1, _ANY_MS, lambda machine, _: self._lose_for_good([machine])),
            "new-address": (1, _ANY_MS, self._change_address),
            "partition": (4, _CUT_MS, partial(network.partition, [""])),
            "reject": (2, _CUT_MS, partial(network.partition, ["in and out"])),
            "one-way-reject": (2, _CUT_MS, partial(network.partition, ["in", "in", "out"])),
            "pause": (3, _CUT_MS, lambda machine, duration_ms: supervisor.pause([machine], duration_ms)),
            "syscall-errors": (2, sickness.DURATIONS_MS, partial(self._sicken, sickness.fail_system_calls)),
            "sick-disk": (3, sickness.DURATIONS_MS, partial(self._sicken, sickness.break_disk)),
            "stuck-script": (2, sickness.DURATIONS_MS, partial(sickness.start_stuck_script, state)),
            "slow-disk": (3, sickness.SLOW_DURATIONS_MS, partial(self._sicken, sickness.slow_down_disk)),
            "flapping-disk": (3, sickness.SLOW_DURATIONS_MS, partial(self._sicken, sickness.flap_disk)),
        }
        self._of_many: _Table = {
            "zone-loss": (3, _ANY_MS, self._lose_zone),
            "blackout": (3 * state.any_crash, _ANY_MS, self._black_out_some),
            "sigterm": (2, (100, 600, 1500), self._terminate_many),
            "stale-dns": (1, _ANY_MS, lambda machine, _: network.hide_name(machine)),
            "hanging-resolver": (1, sickness.DURATIONS_MS, lambda _, ms: sickness.hang_resolver(state, ms)),
            "bad-network": (1, _ANY_MS, lambda *_: network.degrade()),
            "all-slow-disks": (1, sickness.SLOW_DURATIONS_MS, self._slow_down_all),
        }

    def start(self, duration_ms: int) -> None:
        """Starts injecting faults at random times."""
        state, rng = self._state, self._random
        if not state.is_aimed:
            factor = 3 if {SEARCH, ARCHIVE} & state.kinds else 1  # These need all shards at once.
            state.repeat(partial(rng.uniform, 50, factor * rng.choice((1500, 1800, 3500))), self.inject)
            self._overlap.start()
        state.repeat(partial(rng.uniform, 50, 700), self._save)
        if "bad-network" in state.kinds and rng.random() < 0.3:
            self.network.degrade()
        for _ in range(2 * bool(state.machines(OTHER))):
            state.later(rng.uniform(0, duration_ms), self._swap_with_other_cluster)
        if state.has("wiped-seeds", 0.1):
            self._wipe_seeds([])

    def stop(self, timeout_ms: int) -> None:
        """Ends all faults, and restarts the nodes that are down. One primary stays down until the cluster has
        replaced it (liveness.py), for which it has `timeout_ms`.
        """
        state, supervisor = self._state, self.supervisor
        supervisor.down = dict.fromkeys(supervisor.down, math.inf)
        state.run_for(max(0, self._overlap.ends_ms - state.now_ms))
        self._return_borrowed()
        self.network.stop()
        for machine in state.machines():
            supervisor.repair(machine, machine.world)
            machine.world.resume()
        down = [each for each in state.machines() if not each.world.alive and each.core.me.owned]
        supervisor.restart([each for each in supervisor.down if each not in down])
        if dead := next((each for each in down if liveness.holders(state, each)), None):
            supervisor.restart([each for each in down if each is not dead])
            state.checked_liveness |= liveness.must_be_replaced(state, dead)
            state.note("CHECK", f"{dead.host} stays down")
            state.wait("needs an operator", partial(liveness.unserved, state, dead), timeout_ms)
        supervisor.restart(down)

    def inject(self) -> bool:
        """Injects a random fault into a random node, and returns whether it did."""
        rng, machines = self._random, self._state.running()
        if (targeted := [each for each in machines if each.host in self.targets]) and rng.random() < 0.7:
            machines = (rng.random() < 0.25 and self._targeted_replicas()) or targeted
        return bool(machines) and self._apply(self._of_one | self._of_many, rng.choice(machines))

    def strike(self, machine: Machine) -> bool:
        """Injects a random fault into one node, and returns whether it did."""
        return any(self._apply(self._of_one, machine) for _ in range(3))

    def cause(self, kind: str, machine: Machine, duration_ms: int) -> None:
        """Injects a fault of the given kind and duration, even if the run does not draw that kind."""
        (self._of_one | self._of_many)[kind][2](machine, duration_ms)

    def strike_at(self, moment: str, kind: str, machine: Machine | None) -> None:
        """Strikes a node, unless this run has had its few strikes of that `kind`, and counts the `moment`."""
        if machine is not None and self._strikes[kind] < _STRIKES_MAX and self.strike(machine):
            self._strikes[kind] += 1
            self._state.hits[moment] += 1
            self._state.detail("FAULT", f"that was aimed at: {moment}")

    def _apply(self, table: _Table, machine: Machine) -> bool:
        state, logged = self._state, len(self._state.log)
        kind = state.draw(self._random, {kind: weight for kind, (weight, *_) in table.items()})
        if kind and machine.is_up and may_disturb(state):
            _, durations_ms, fault = table[kind]
            fault(machine, min(self._random.choice(durations_ms), self.longest_ms))
        return len(state.log) > logged

    # Migrations and failovers

    def prepare_move(self, source: Machine, target: Machine, slots: Sequence[int]) -> None:
        """Keeps one of the `slots` busy during a migration, and sometimes stalls the migration."""
        state, rng = self._state, self._random
        self.targets = source.host, target.host
        if slots:
            state.spawn(HistoryClient(state).burst, rng.choice(slots))
        if "stalled-move" in state.kinds and rng.random() < 0.15:
            state.later(rng.uniform(0, 10), partial(self._stall, source, target))

    def _stall(self, source: Machine, target: Machine) -> None:
        if may_disturb(self._state):
            self.network.cut([source], self._random.choice((1000, 2500)), [target])
            # The autopilot cancels the migration if a shard loses its replica.
            self._state.later(self._random.uniform(0, 300), self.inject)

    def fail_over(self) -> None:
        """Starts a manual failover, usually of one of the `targets`."""
        state, rng = self._state, self._random
        replicas = [each for each in state.members() if each.core.me.is_replica]
        if replicas and may_disturb(state):
            machine = rng.choice((rng.random() < 0.7 and self._targeted_replicas()) or replicas)
            command = rng.choice(("CLUSTER FAILOVER", "CLUSTER FAILOVER FORCE"))
            state.note("ADMIN", f"{command} at", [machine])
            state.cluster.send(machine.host, *command.split())

    def _targeted_replicas(self) -> list[Machine]:
        targeted = (each for each in self._state.members() if each.host in self.targets)
        return [replica for each in targeted for replica in self._state.replicas_of(each)]

    # Crashes and damaged files

    def restart(self, machine: Machine, downtime_ms: float, damage: str = "") -> bool:
        """Kills a node, perhaps changes its settings or files, and returns whether it did."""
        state, rng = self._state, self._random
        if not may_crash(state, machine):
            return False
        self.supervisor.kill(machine, downtime_ms)
        if not damage and rng.random() < 0.4:
            damage = state.draw(rng, {"changed-settings": 1, "lost-files": 1})
        if damage == "changed-settings" and not state.any_crash:
            is_on, fsync = rng.choice(("yes", "no")), rng.choice(("always", "always", "everysec", "no"))
            machine.settings |= {"appendonly": is_on, "appendfsync": fsync}
            state.note("FAULT", f"{machine.host} gets appendonly {is_on} and appendfsync {fsync}")
        elif damage == "lost-files" and not state.any_crash:
            self._lose_files(machine)
        return True

    def black_out(self, machines: Collection[Machine], longest_ms: int) -> None:
        """Kills nodes at the same instant, and restarts them in any order."""
        self._state.note("FAULT", "blackout")
        for machine in machines:
            self.restart(machine, self._random.randint(10, longest_ms))

    def _black_out_some(self, machine: Machine, longest_ms: int) -> None:
        rng, running = self._random, self._state.running()
        some = rng.sample(running, rng.randint(1, len(running)))
        self.black_out(rng.choice((running, self._state.shard_of(machine), some)), longest_ms)

    def _lose_files(self, machine: Machine) -> None:
        rng, disk, both = self._random, machine.disk, ("appendonly", "dump")
        older = self._backups.get(machine.node_id, {}) if rng.random() < 0.5 else {}
        prefixes = both if older else rng.choice((both[:1], both[1:], both))
        self._state.note("FAULT", f"{machine.host} {'gets older' if older else 'loses'} files: {prefixes}")
        for name in [name for name in (*disk.contents, *disk.unsynced) if name.startswith(prefixes)]:
            disk.contents.pop(name, None)
            disk.synced(name)
        disk.contents.update({name: data for name, data in older.items() if name.startswith(prefixes)})

    def _save(self) -> None:
        """Sends BGSAVE, so that a restart loads stale data, and keeps an early backup of each node."""
        machine = self._random.choice(self._state.machines())
        self._backups.setdefault(machine.node_id, dict(machine.disk.contents))
        if self._random.random() < 0.5:
            self._state.cluster.send(machine.host, "BGSAVE")

    def _sicken(
        self, fault: Callable[[RunState, Machine, random.Random], None], machine: Machine, duration_ms: int
    ) -> None:
        if machine not in self._state.failing and may_crash(self._state, machine):
            fault(self._state, machine, self._random)
            self.supervisor.repair_after(machine, duration_ms)

    def _slow_down_all(self, _: Machine, duration_ms: int) -> None:
        for machine in self._state.running():
            self._sicken(sickness.slow_down_disk, machine, duration_ms)

    def _terminate_many(self, _: Machine, downtime_ms: int) -> None:
        rng, running = self._random, [it for it in self._state.running() if it not in self._state.failing]
        for machine in rng.sample(running, min(len(running), rng.choice((2, 3, len(running))))):
            self.supervisor.terminate(machine, downtime_ms + rng.uniform(0, 500))

    def _change_address(self, machine: Machine, downtime_ms: int) -> None:
        if self.restart(machine, downtime_ms) and may_move(self._state, machine):
            self.network.move(machine)

    def _swap_with_other_cluster(self) -> None:
        """Restarts a node of each cluster at the other's address."""
        state, rng = self._state, self._random
        ours = [each for each in state.running() if may_crash(state, each) and may_move(state, each)]
        theirs = [each for each in state.machines(OTHER) if each.is_up and each.is_member]
        if not (ours and theirs and may_disturb(state)):
            return
        pair = rng.choice(ours), rng.choice(theirs)
        state.hits["reused address"] += 1
        for machine, address in zip(pair, (pair[1].host, pair[0].host), strict=True):
            self.supervisor.kill(machine, rng.choice((20, 200, 1500)))
            # Only the cluster name keeps a blank node from joining the cluster that its seed name leads to.
            self.network.move(machine, address, may_be_stale=bool(pair[1].settings["cluster_name"]))

    # Lost disks and machines

    def _wipe(self, machine: Machine, downtime_ms: int) -> None:
        if may_lose(self._state, [machine]):
            self.supervisor.wipe(machine, downtime_ms)
            if self._random.random() < 0.3 and "new-address" in self._state.kinds:
                self.network.move(machine)

    def _lose_for_good(self, machines: Collection[Machine]) -> None:
        state = self._state
        # Founding needs every seed, and new machines need one through which to join.
        is_founded = any(each.is_member for each in state.machines())
        if (is_founded or not set(state.seeds()) & set(machines)) and may_lose(state, machines):
            state.note("FAULT", "lost for good:", machines)
            for machine in machines:
                state.lost[machine.node_id] = machine, machine.host
                state.retire(machine)

    def _lose_zone(self, machine: Machine, duration_ms: int) -> None:
        state, chance, logged = self._state, self._random.random(), len(self._state.log)
        if not machine.zone:
            return
        machines = [each for each in state.running() if each.zone == machine.zone]
        if chance < 0.35:
            self._lose_for_good(machines)
        elif chance < 0.7:
            for each in machines:
                self.restart(each, duration_ms + self._random.uniform(0, 300))
        else:
            self.network.cut(machines, duration_ms)
        state.hits["zone loss"] += len(state.log) > logged

    def _wipe_seeds(self, side: list[Machine]) -> None:
        """Wipes two seeds, each as soon as the cluster can lose it, and cuts them off together with enough
        blank machines to found a cluster. They are a majority of the seeds, and must not found one.
        """
        state = self._state
        if state.is_over:
            return
        # A voter can be lost only while there is no partition, so it goes first.
        for seed in sorted(state.seeds(), key=lambda each: not each.core.me.owned):
            if len(side) < 2 and may_disturb(state) and may_lose(state, [seed]):
                self.supervisor.wipe(seed)
                side.append(seed)
        if len(side) < 2:
            state.later(POLL_MS, partial(self._wipe_seeds, side))
            return
        state.hits["wiped seeds"] += 1
        self.network.cut(side, _LONELY_MS)
        self.supervisor.restart(side)
        while side[0].is_self_managing and len(side) < state.setup.shape.size:
            side.append(state.add_machine(100 + len(side)))
            self._borrowed.append(side[-1])
            state.partitions.apply()
        state.later(_LONELY_MS - 1, self._return_borrowed)

    def _return_borrowed(self) -> None:
        while self._borrowed:
            self._state.retire(self._borrowed.pop())
