"""Runs one history of a pair: forms the cluster, follows the plan, and waits for the recovery."""

from __future__ import annotations

from dataclasses import dataclass, field
from functools import partial
from typing import cast

from starling.protocol.gossip.autopilot_state import Shape
from starling.tools.sim.history import sickness
from starling.tools.sim.history.machines import Fleet
from starling.tools.sim.history.outcome import Outcome, evaluate
from starling.tools.sim.history.redundancy import differing_copy
from starling.tools.sim.history.run import SLOTS
from starling.tools.sim.history.runner import Preset, unsettled
from starling.tools.sim.history.state import POLL_MS, RunState, Setup
from starling.tools.sim.nodes.cluster import SimHost
from starling.tools.sim.nodes.disk import DiskFault
from starling.tools.sim.pairs.clients import ShardClients
from starling.tools.sim.pairs.plan import SCRIPTS, Plan

_LIMIT_MS = 60_000
_AT_START = {"repl_diskless_sync_delay": "0", "save": ""}
"""These get the plan's values later, so that forming the cluster is quick."""


@dataclass
class TimedOutcome(Outcome):
    """`unserved_ms` has the time without service, for the reads and for the writes of each shard."""

    unserved_ms: dict[str, int] = field(default_factory=dict)


class History(Preset[RunState, TimedOutcome]):
    def __init__(self, plan: Plan, *, is_on: bool) -> None:
        self._plan = plan
        self._is_on = is_on
        settings = plan.settings | {"cluster_sick_failover": "yes" if is_on else "no"}
        self._cluster = Fleet(plan.seed, real_defaults=False, **settings | _AT_START)
        self._state = RunState(
            self._cluster, frozenset(), list(SLOTS), Setup(Shape(plan.shards, plan.replicas))
        )
        self._shards: list[ShardClients] = []
        self._restarted: set[SimHost] = set()
        self._stopped: set[SimHost] = set()
        self._emptied: list[ShardClients] = []
        """The shards whose last copy the plan has stopped, with settings that promise nothing then."""
        self._has_failure = bool(plan.incident)
        """Whether a node or link was down, so that asynchronous replication may have lost writes."""
        self._state.run_for = self._run_for
        self._wait = partial(self._state.wait, "not recovered", timeout_ms=_LIMIT_MS)

    def _form(self) -> None:
        state, cluster, plan = self._state, self._cluster, self._plan
        for _ in range(plan.shards * (plan.replicas + 1)):
            state.add_machine()
        if "cluster_seeds" not in plan.settings:
            cluster.form(plan.shards)
        self._wait(self._unsettled)
        self._shards = [ShardClients(state, plan, host) for host in state.primaries()]
        self._wait(lambda: "" if all(each.create_keys() for each in self._shards) else "no first write")
        self._cluster.simulation.run_for(1000)
        for host in cluster.hosts:
            self._configure(host)

    def _configure(self, host: SimHost) -> None:
        for name in _AT_START:
            self._cluster.send(host.host, "CONFIG", "SET", name.replace("_", "-"), self._plan.settings[name])

    def _disturb(self) -> None:
        state, plan = self._state, self._plan
        for shard in self._shards:
            state.note("SETUP", f"slot {shard.slot}: {' '.join(host.host for host in shard.hosts)}")
            shard.start()
        for spell in plan.spells:
            shard = self._shards[spell.shard]
            if plan.kind in SCRIPTS:
                state.later(spell.begins_ms, partial(shard.start_scripts, spell.ends_ms - spell.begins_ms))
            else:
                state.later(spell.begins_ms, partial(self._break_disk, shard.hosts[spell.member]))
                state.later(spell.ends_ms, partial(self._repair_disk, shard.hosts[spell.member]))
        if plan.incident:
            state.later(plan.incident_ms, self._cause_incident)
        self._run_for(plan.ends_ms)
        state.note("CHECK", "faults end")

    def _break_disk(self, host: SimHost) -> None:
        plan = self._plan
        fault = None if plan.kind == "failed-snapshots" else cast(DiskFault, plan.kind)
        sickness.set_disk_fault(self._state, host, fault, plan.takes_ms)
        if plan.command:
            self._cluster.send(host.host, *plan.command.split())

    def _repair_disk(self, host: SimHost) -> None:
        self._state.note("FAULT", f"disk of {host.host}: repaired")
        sickness.repair_disk(host)

    def _cause_incident(self) -> None:
        """Picks its victim by role, since the same node could be the primary in one run only."""
        state, plan, blocked = self._state, self._plan, self._cluster.network.blocked
        shard = self._shards[plan.spells[0].shard - (plan.incident == "crash-elsewhere")]
        primary = max(shard.primaries() or shard.hosts, key=lambda host: host.core.me.config_epoch)
        replicas = [host for host in shard.hosts if host is not primary]
        if plan.incident == "reconnect":
            state.note("FAULT", f"the replicas lose {primary.host} for {plan.incident_lasts_ms} ms")
            pairs = {(host.host, primary.address) for host in replicas}
            for host in replicas:
                self._cluster.send(host.host, "CLIENT", "KILL", "TYPE", "master")
            state.later(5, partial(blocked.update, pairs))
            state.later(plan.incident_lasts_ms, blocked.clear)
        else:
            victim = replicas[-1] if plan.incident == "restart-replica" else primary
            if plan.incident == "crash-elsewhere" and plan.kind not in SCRIPTS:
                # A disk fault stays with its host. By role, only one run would lose the healthy node.
                victim = shard.hosts[0]
            state.note("FAULT", f"kill -9 {victim.host}")
            self._note_stop(victim)
            victim.crash()
            state.victims.append(victim)
            state.later(plan.incident_lasts_ms, state.victims.clear)

    def _note_stop(self, host: SimHost) -> None:
        self._stopped.add(host)
        shard = next(each for each in self._shards if host in each.hosts)
        if "appendonly" in self._plan.settings or self._cluster.write_acks or shard.missing_keys:
            return
        others = (each for each in shard.hosts if each is not host and each.world.alive)
        has_copy = any(each.node.server.stored_count() for each in others)
        if self._stopped.issuperset(shard.hosts) and not has_copy:
            self._emptied.append(shard)

    def _check(self) -> None:
        state = self._state
        if self._plan.kind == "endless-script":
            self._run_for(2 * self._plan.timeout_ms)
            self._wait(lambda: self._end_script() or self._unsettled())
        self._wait(self._unsettled)
        settled_ms = state.now_ms
        self._wait(lambda: "no service" * any(not it.is_served_since(settled_ms) for it in self._shards))
        readers = [shard.read_list() for shard in self._shards]
        self._wait(lambda: "no final read" * any(each.alive for each in readers) or differing_copy(state))

    def _end_script(self) -> str:
        """Does what the BUSY error advises an operator to do, on one node at a time."""
        for host in self._cluster.alive():
            if (running := host.node.server.scripting.running) is not None and running.is_busy:
                self._state.note("ADMIN", f"SHUTDOWN NOSAVE at {host.host}")
                self._state.hits["SHUTDOWN NOSAVE"] = 1
                self._note_stop(host)
                self._cluster.send(host.host, "SHUTDOWN", "NOSAVE")
                self._run_for(self._plan.timeout_ms)
                return f"{host.host} is busy"
        return ""

    def _unsettled(self) -> str:
        for host in self._cluster.hosts:
            core, server = host.core, host.node.server
            if host not in self._state.members() or not (core.me.owned or server.replica_side.link_up):
                return f"{host.host} is down, or does not replicate"
            if server.health or server.scripting.is_suspended:
                return f"{host.host} is sick: {server.sickness}"
            in_sync = len(core.agreed_in_sync or ())
            if core.me.owned and self._cluster.write_acks and in_sync < self._plan.replicas:
                return f"{host.host} has {in_sync} replicas in sync"
        if any(shard.sends_scripts for shard in self._shards):
            return "a script has no reply"
        return unsettled(self._state) or ("" if self._cluster.agree() else "the nodes' views differ")

    def _run_for(self, duration_ms: int) -> None:
        """Watches the nodes meanwhile, and restarts those that have exited once their disk works."""
        state = self._state
        for _ in range(0, duration_ms, POLL_MS):
            self._cluster.simulation.run_for(POLL_MS)
            for host in self._cluster.hosts:
                if health := host.node.server.health:
                    state.hits[health.label] = 1
                self._has_failure |= host.world.is_blocked or not host.world.alive
                if not (host.world.alive or host.disk.fault or host in state.victims):
                    state.note("ADMIN", f"{host.host} restarts")
                    self._restarted.add(host)
                    host.start()
                    self._configure(host)

    def _evaluate(self) -> TimedOutcome:
        state, acks = self._state, self._cluster.write_acks
        unserved_ms = {name: total for shard in self._shards for name, total in shard.unserved_ms()}
        for shard in self._shards:
            shard.stop()
        # Without the directive, nodes exit on disk errors, and can take every copy with them.
        has_copies = self._is_on or len(self._restarted) <= 1
        if has_copies:
            state.failures += filter(
                None, (it.missing_keys for it in self._shards if it not in self._emptied)
            )
        if not has_copies or (self._has_failure and not acks):
            state.operations.clear()
        return TimedOutcome(**vars(evaluate(state, ["failed"])), unserved_ms=unserved_ms)
