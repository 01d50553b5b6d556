"""The faults of `starling sim history`: crashes, restarts with lost files, partitions, pauses and packet
loss.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial

from starling.cluster.node.clients.ports import StartError
from starling.tools.sim.history import liveness, sickness
from starling.tools.sim.history.clients import CLIENT_HOST, watch_for_successor
from starling.tools.sim.history.overlaps import Overlap
from starling.tools.sim.history.redundancy import is_redundant, is_replaceable
from starling.tools.sim.history.state import ADMIN_HOST, RunState, core_of, id_of
from starling.tools.sim.nodes.cluster import SimHost
from starling.tools.sim.nodes.network import Conditions

_NODES_CONF = "nodes.conf"
_ERRORS = ("EMFILE", "ENOSPC", "EIO", "ENOMEM")
_SUPERVISOR_MS = 250


class Faults:
    """Injects faults into the simulated cluster at random times.

    `targets` has the IP addresses of the nodes involved in the current slot migration, which are hit more
    often.
    """

    def __init__(self, state: RunState) -> None:
        self.targets: Sequence[str] = ()
        self._state = state
        self._cluster = state.cluster
        self._random = state.random("faults")
        self._down: dict[str, Callable[[], None]] = {}
        """Maps the IP address of each crashed node to a callback that restarts it."""
        self._backups: dict[str, dict[str, bytes]] = {}
        self._has_wiped = False
        self._held_until_ms = 0
        weighted: dict[str, tuple[int, Callable[[SimHost], None]]] = {
            "crash": (2, partial(self._crash, (1800, 2500, 4000))),
            "quick-restart": (3, partial(self._crash, (10, 100, 600))),
            "partition": (2, partial(self._partition, cut=self._cut)),
            "reject": (2, partial(self._partition, cut=self._reject)),
            "one-way-reject": (1, partial(self._partition, cut=self._reject_one_way)),
            "pause": (1, self._pause),
            "syscall-errors": (1, self._fail_system_calls),
            "sick-disk": (2, self._break_disk),
            "stuck-script": (1, self._loop),
        }
        self._choices = [
            fault for kind, (weight, fault) in weighted.items() if kind in state.kinds for _ in range(weight)
        ]

    def start(self) -> None:
        """Starts injecting faults at random times, along with periodic BGSAVEs and restarts of nodes that
        exit.
        """
        if not self._state.is_aimed:
            self._state.later(self._random.uniform(100, 2000), self._inject_repeatedly)
            Overlap(self._state, self._lose, self._hold_up).start()
        self._state.later(self._random.uniform(100, 1000), self._save_repeatedly)
        self._supervise()
        if "bad-network" in self._state.kinds and self._random.random() < 0.4:
            self._vary_network()

    def stop(self) -> SimHost | None:
        """Ends all faults and restarts the nodes that are down, except for one primary that the cluster must
        replace by itself (liveness.py). Returns that primary, which restart_all() starts.
        """
        state = self._state
        self._cluster.simulation.run_for(max(0, self._held_until_ms - self._cluster.simulation.now_ms))
        self._heal()
        self._cluster.network.conditions = Conditions()
        for host in self._cluster.hosts:
            sickness.repair_disk(host)
            host.world.resume()
        down = [host for host in self._cluster.hosts if host.host in self._down]
        for host in [host for host in down if not core_of(host).me.owned]:
            down.remove(host)
            self._down[host.host]()
        dead = next((host for host in down if core_of(host).me.owned and liveness.holders(state, host)), None)
        for host in down:
            if host is not dead:
                self._down[host.host]()
        return dead

    def restart_all(self) -> None:
        for restart in list(self._down.values()):
            restart()

    def inject(self) -> bool:
        """Injects one random fault into a random node now, preferring nodes that are migrating a slot.
        Returns False if it has injected none, because the cluster could not survive it.
        """
        hosts = self._cluster.alive()
        targeted = [host for host in hosts if host.host in self.targets]
        if targeted and self._random.random() < 0.7:
            hosts = targeted
            if self._random.random() < 0.25:
                hosts = [each for host in targeted for each in self._state.replicas_of(host)] or targeted
        return bool(hosts) and self.strike(self._random.choice(hosts))

    def may_disturb(self) -> bool:
        return not self._state.is_over and self._state.may_disturb()

    def restart(self, host: SimHost, downtime_ms: int) -> None:
        self._crash((downtime_ms,), host)

    def strike(self, host: SimHost) -> bool:
        """Injects one random fault into a node. Returns False if the cluster could not survive it."""
        logged = len(self._state.log)
        if self._choices and host.world.alive and self.may_disturb():
            self._random.choice(self._choices)(host)
            self._state.is_disturbed = True
        return len(self._state.log) > logged

    def _note(self, text: str) -> None:
        self._state.note("FAULT", text)

    def _inject_repeatedly(self) -> None:
        if not self._state.is_over:
            self.inject()
            self._state.later(self._random.uniform(100, 1800), self._inject_repeatedly)

    # Crashes and restarts

    def _crash(self, downtimes_ms: Sequence[int], host: SimHost) -> None:
        state, driver = self._state, host.node.driver
        if len(core_of(host).peers) == 1 and driver is not None and not driver.is_config_saved:
            return  # The crash would undo a CLUSTER RESET, and bring back a forgotten node.
        if state.any_crash or is_redundant(state, host):
            self._kill(host, "" if state.any_crash else self._choose_damage(host), downtimes_ms)

    def _kill(self, host: SimHost, damage: str, downtimes_ms: Sequence[int]) -> None:
        state, rng = self._state, self._random
        self._note(f"kill -9 {host.host} ({'replica' if core_of(host).me.is_replica else 'primary'})")
        host.crash()
        if "power-cut" in state.kinds and rng.random() < 0.3:
            self._note(f"power cut at {host.host}")
            host.disk.cut_power(rng)
        world = host.world

        def restart() -> None:
            if host.world is world and host.host in self._down:
                del self._down[host.host]
                self._damage(host, damage)
                self._start(host)

        self._down[host.host] = restart
        if downtimes_ms:
            state.later(rng.choice(downtimes_ms), lambda: None if state.is_over else restart())

    def _lose(self, host: SimHost) -> None:
        """Kills a node that stays down until the faults have ended."""
        self._kill(host, "", ())
        self._state.is_disturbed = True

    def _choose_damage(self, host: SimHost) -> str:
        state = self._state
        is_primary = not core_of(host).me.is_replica
        is_undisturbed = not state.is_disturbed or "wipe-overlap" in state.kinds
        # Wipe at most one node per run: a second wipe could leave no majority for an election.
        may_wipe = not self._has_wiped and (is_undisturbed or not is_primary) and is_replaceable(state, host)
        kinds = ["changed-settings", "lost-files", *(["wipe"] if may_wipe else [])]
        damage = self._random.choice([*(kind for kind in kinds if kind in state.kinds), "", ""])
        if damage == "wipe":
            self._has_wiped = True
            state.wiped_primary = id_of(host) if is_primary else ""
        return damage

    def _damage(self, host: SimHost, kind: str) -> None:
        rng, disk = self._random, host.disk
        if kind == "changed-settings":
            host.settings["appendonly"] = rng.choice(("yes", "no"))
            host.settings["appendfsync"] = rng.choice(("always", "always", "everysec", "no"))
            self._note(f"{host.host} is configured with {host.settings}")
        elif kind == "wipe":
            self._note(f"{host.host} loses all files, and with them its node id")
            self._state.former_ids[id_of(host)] = host.host
            self._replace_files(host, lambda _: True, {})
        elif kind == "lost-files" and host.host in self._backups and rng.random() < 0.5:
            self._note(f"{host.host} gets older data files")
            self._replace_files(host, lambda name: _NODES_CONF not in name, self._backups[host.host])
        elif kind == "lost-files":
            prefixes = rng.choice((("appendonly",), ("dump",), ("appendonly", "dump")))
            if any(name.startswith(prefixes) for name in disk.contents):
                self._note(f"{host.host} loses {' and '.join(f'{each}*' for each in prefixes)}")
                self._replace_files(host, lambda name: name.startswith(prefixes), {})

    @staticmethod
    def _replace_files(host: SimHost, matches: Callable[[str], bool], files: dict[str, bytes]) -> None:
        disk = host.disk
        for name in [name for name in (*disk.contents, *disk.unsynced) if matches(name)]:
            disk.contents.pop(name, None)
            disk.synced(name)
        disk.contents.update({name: data for name, data in files.items() if matches(name)})

    def _start(self, host: SimHost) -> None:
        self._note(f"{host.host} starts")
        sickness.repair_disk(host)
        try:
            host.start()
        except StartError as error:
            self._state.failures.append(f"node does not start: {host.host}: {error}")
            self._down[host.host] = lambda: None
            host.crash()

    def _supervise(self) -> None:
        """Restarts nodes that have exited by themselves, as an init system would."""
        for host in self._cluster.hosts:
            if not host.world.alive and host.host not in self._down and host not in self._state.victims:
                if host.host not in self._state.failing:
                    self._state.failures.append(f"node exited: {host.host}: {host.world.lines[-1]}")
                self._start(host)
        self._state.later(_SUPERVISOR_MS, self._supervise)

    def _save_repeatedly(self) -> None:
        """Periodically sends BGSAVE to a random node, so that a later restart loads stale data.

        It also keeps one early copy of each node's files, which a fault can restore to simulate an old
        backup.
        """
        if self._state.is_over:
            return
        host = self._random.choice(self._cluster.hosts)
        self._backups.setdefault(host.host, dict(host.disk.contents))
        if self._random.random() < 0.5:
            self._cluster.send(host.host, "BGSAVE")
        self._state.later(self._random.uniform(50, 700), self._save_repeatedly)

    def _fail_system_calls(self, host: SimHost) -> None:
        """Makes a node's system calls fail for a while, with an error such as ENOSPC.

        The node may exit as a result, so this is skipped if a crash of the node could lose acknowledged
        writes.
        """
        rng = self._random
        if not self._may_fail(host):
            return
        error, probability = rng.choice(_ERRORS), rng.choice((0.1, 0.5, 1.0))
        duration_ms = rng.choice((200, 1000, 3000))
        self._note(f"{error} at {host.host} for {duration_ms} ms, with probability {probability}")
        host.disk.errors.fail(error, probability=probability, seed=rng.getrandbits(32))
        self._repair_after(host, duration_ms)

    def _break_disk(self, host: SimHost) -> None:
        if self._may_fail(host):
            sickness.break_disk(self._state, host, self._random)
            self._repair_after(host, self._random.choice(sickness.DURATIONS_MS))

    def _loop(self, host: SimHost) -> None:
        sickness.start_stuck_script(self._state, host, self._random.choice(sickness.DURATIONS_MS))

    def _may_fail(self, host: SimHost) -> bool:
        state = self._state
        return host.host not in state.failing and (state.any_crash or is_redundant(state, host))

    def _repair_after(self, host: SimHost, duration_ms: int) -> None:
        state = self._state
        state.failing.add(host.host)
        state.later(duration_ms, lambda: None if state.is_over else sickness.repair_disk(host))
        state.later(duration_ms + 2 * _SUPERVISOR_MS, partial(state.failing.discard, host.host))

    # Network faults and pauses

    def _partition(self, host: SimHost, cut: Callable[[list[str], list[str]], None]) -> None:
        rng, hosts = self._random, self._cluster.hosts
        isolated = {host.host, *(each.host for each in rng.sample(hosts, rng.choice((0, 0, 1, 2, 3))))}
        if rng.random() < 0.2:
            isolated.update(each.host for each in self._state.replicas_of(host))
        sides = [sorted(isolated), [each.host for each in hosts if each.host not in isolated]]
        cut(*sides)
        voters = {each.host for each in hosts if core_of(each).me.owned}
        for each in hosts:
            if each.host in isolated & voters:
                watch_for_successor(self._state, each)
        for side in sides:
            if "partition-admin" not in self._state.kinds and 2 * len(voters.intersection(side)) <= len(
                voters
            ):
                self._cluster.network.cut(side, [ADMIN_HOST])
        self._state.later(rng.uniform(200, 3500), self._heal)

    def _cut(self, isolated: list[str], others: list[str]) -> None:
        self._note(f"cut off: {isolated}")
        self._cluster.network.cut(isolated, others)

    def _reject(self, isolated: list[str], others: list[str]) -> None:
        self._note(f"rejected both ways: {isolated}")
        self._state.rejected.update(isolated)
        self._cluster.network.reject(isolated, others)
        self._cluster.network.reject(others, isolated)
        if self._random.random() < 0.5:
            # A write that waits for acks would hold up all reads, and so hide a stale one.
            self._note("the clients are rejected too, and replication links are reset")
            self._cluster.network.reject([CLIENT_HOST], isolated)
            for host in self._cluster.alive():
                if host.host in isolated:
                    for replica in self._state.replicas_of(host):
                        self._cluster.send(replica.host, "CLIENT", "KILL", "TYPE", "master")

    def _reject_one_way(self, isolated: list[str], others: list[str]) -> None:
        sources, targets = (isolated, others) if self._random.random() < 0.3 else (others, isolated)
        self._note(f"rejected from {sources} to {targets}")
        self._state.rejected.update(isolated)
        self._cluster.network.reject(sources, targets)

    def _heal(self) -> None:
        self._note("healed")
        self._cluster.network.heal()

    def _pause(self, host: SimHost) -> None:
        duration_ms = self._random.choice((200, 1500, 3000))
        self._note(f"SIGSTOP {host.host} for {duration_ms} ms")
        host.world.pause()
        self._state.later(duration_ms, host.world.resume)

    def _hold_up(self, hosts: Sequence[SimHost], duration_ms: int) -> None:
        """Suspends or cuts off nodes, beyond the end of the other faults if need be."""
        state, names = self._state, [host.host for host in hosts]
        state.is_disturbed = True
        self._held_until_ms = self._cluster.simulation.now_ms + duration_ms
        if self._random.random() < 0.3:
            self._cut(names, [host.host for host in self._cluster.hosts if host not in hosts])
            state.later(duration_ms, self._heal)
            return
        self._note(f"SIGSTOP {', '.join(names)} for {duration_ms} ms")
        for host in hosts:
            host.world.pause()
            state.later(duration_ms, host.world.resume)

    def _vary_network(self) -> None:
        if self._state.is_over:
            return
        rng = self._random
        latency_us, jitter_us = rng.choice(((500, 500), (500, 500), (500, 20_000), (5_000, 100_000)))
        conditions = Conditions(latency_us, jitter_us, rng.choice((0.0, 0.0, 0.05, 0.3)))
        self._note(str(conditions))
        self._cluster.network.conditions = conditions
        self._state.later(rng.uniform(100, 2000), self._vary_network)
