"""Runs one seed of `starling sim history`, whose cluster is formed and changed by hand."""

from __future__ import annotations

import random
from functools import partial
from itertools import product

from starling.cluster.core.failover.handover.step_down import PROBATION_MAX_MS
from starling.cluster.core.membership.forgetting import OBJECTION_MS
from starling.protocol.gossip.autopilot_state import Shape
from starling.protocol.keyslot import key_slot
from starling.tools.sim.history import migrations
from starling.tools.sim.history.admin import Admin
from starling.tools.sim.history.kinds import ARCHIVE, DEFAULT, KEY_BY_KEY, SEARCH, draw_outage, is_aimed
from starling.tools.sim.history.machines import Machine
from starling.tools.sim.history.migrations import open_slots
from starling.tools.sim.history.operator import HOSTS_MAX
from starling.tools.sim.history.outcome import Outcome, evaluate
from starling.tools.sim.history.phases import RECOVERY_MS, Run, new_state
from starling.tools.sim.history.runner import simulate, unsettled
from starling.tools.sim.history.sickness import unwell
from starling.tools.sim.history.state import NotRecovered, RunState, Setup
from starling.tools.sim.nodes.cluster import PORT

DURATION_MS = 5000
SLOTS = tuple(key_slot(tag) for tag in (b"3", b"1", b"0"))
"""The three slots that hold all test keys: one in each third of the slot range."""
_SETUP_MS = 60_000
_TOOLS_MS = 150_000
"""The time limit for an admin tool, long enough for a MIGRATE with the default timeout."""
_FIX_ATTEMPTS = 3
_SHAPES = ((3, 1), (3, 1), (3, 1), (3, 2), (4, 1), (4, 1))
"""The numbers of shards and of replicas of each of the first three. The others have as few as they need."""
_AIMED_SHAPES = ((3, 1), (3, 2), (3, 2), (4, 2), (5, 2), (5, 2))
"""Only with a second replica can a successor acknowledge writes while its predecessor is away."""
_SMALL_SHAPES = tuple(product((1, 2, 3), (0, 1, 2)))
"""Half of the runs with the defaults have one of these, of which most cannot fail over automatically."""
_ARCHIVED_SHAPES = ((2, 0), (2, 0), (2, 0), (2, 1), (3, 0), (3, 1))
"""Most of the CPU time goes to the nodes' gossip, so --archive has few nodes unless --shards is given."""


def try_history(
    seed: int,
    acks: int | None = None,
    kinds: frozenset[str] = DEFAULT,
    *,
    duration_ms: int = DURATION_MS,
    with_timeline: bool = False,
    shards: int | None = None,
) -> Outcome:
    """Simulates a cluster with clients, admin operations and faults for one seed, and returns the result of
    the checks.

    With a number for `acks`, the seed picks the AOF settings. Otherwise the nodes have their defaults.
    `kinds` names the enabled operations and faults (see kinds.py), which go on for `duration_ms`. By default,
    the seed picks the number of `shards`.
    """
    return simulate(lambda: _RunByHand(_new_state(seed, acks, kinds, shards), duration_ms), with_timeline)


def _new_state(seed: int, acks: int | None, kinds: frozenset[str], shards: int | None) -> RunState:
    rng = random.Random(f"history {seed}")
    shapes = _AIMED_SHAPES if is_aimed(seed, kinds) or draw_outage(seed, kinds) else _SHAPES
    drawn, replicas = rng.choice(_SMALL_SHAPES if acks is None and rng.random() < 0.5 else shapes)
    if ARCHIVE in kinds and not shards:
        drawn, replicas = rng.choice(_ARCHIVED_SHAPES)
    shards, least = shards or drawn, min(replicas, 1) if acks is None else min(max(acks, 1), 2)
    setup = Setup(Shape(shards, least), seeds=(0, 1, 2), spares=min(shards, 3) * (replicas > least))
    setup.zones, setup.has_hostnames = rng.choice((0, 2, 4, 4)), rng.random() < 0.5
    slots = (0, *SLOTS[1:]) if SEARCH in kinds else SLOTS  # The owner of slot 0 changes the indexes.
    return new_state(RunState, seed, kinds, acks, slots, setup)


class _RunByHand(Run[RunState, Outcome]):
    def __init__(self, state: RunState, duration_ms: int) -> None:
        super().__init__(state, duration_ms)
        self._admin = Admin(state, self._faults)
        self._aiming.change_voters = self._admin.migrations.change_voters

    def _found(self) -> None:
        state = self._state
        for _ in range(state.setup.shape.size + state.setup.spares):
            state.add_machine()
        _join(state, state.setup.shape.shards, self._random)
        for host in state.machines():
            # Nobody would repeat the commands if a power cut undid them.
            for name in list(host.disk.unsynced):
                host.disk.synced(name)
        self._disturb_founding()
        if not self._strikes_founding:
            self._use_every_key("unreachable at the start")
        self._start_clients(self._random.choice((3, 4)), pause_s_max=0.08)

    def _disturb(self) -> None:
        self._admin.start()
        super()._disturb()
        self._admin.stop()

    def _recover(self) -> None:
        """Checks that all test keys are readable and writable without any repair, that atomic migrations
        end by themselves, and that `starling fix` leaves no slot open. Raises NotRecovered otherwise.
        """
        state = self._state
        self._await_tools()
        state.later(1500, self._replace_lost_replicas)
        # A node that was elected during its removal returns only when the members cancel that.
        self._use_every_key("unreachable without fix", 0 if self._all_know_each_other() else OBJECTION_MS)
        state.wait("did not recover", self._unhealthy, RECOVERY_MS + OBJECTION_MS)
        # A source waits for `repl-timeout` if the target has lost the replica that must acknowledge the keys.
        patience_ms = RECOVERY_MS + state.cluster.options().repl_timeout * 1000
        state.wait("migration does not end", partial(migrations.unfinished, state), patience_ms)
        if state.kinds & KEY_BY_KEY:
            self._repair()
        else:
            state.wait("needs fix", lambda: open_slots(state) or migrations.stray_keys(state), RECOVERY_MS)

    def _check_recovery(self) -> None:
        self._use_every_key("unreachable after the outage")
        self._state.wait("did not recover", self._unhealthy, RECOVERY_MS)
        self._check_data()

    def _settle(self) -> None:
        state, timeout_ms = self._state, RECOVERY_MS + PROBATION_MAX_MS
        state.wait("did not recover", lambda: unwell(state) or self._unhealthy(), timeout_ms)

    def _repair(self) -> None:
        state, problem = self._state, ""
        for _ in range(_FIX_ATTEMPTS):
            state.note("CHECK", "running fix")
            self._admin.spawn("fix", self._fix)
            self._await_tools()
            if not (problem := open_slots(state)):
                break
            state.run_for(1000)
        if problem:
            raise NotRecovered(f"open after fix: {problem}")

    def _all_know_each_other(self) -> bool:
        members = self._state.members()
        return all(other.node_id in host.core.peers for host in members for other in members)

    def _fix(self) -> None:
        if not self._faults.supervisor.down:  # A node may exit only now, after an earlier SIGTERM.
            self._admin.operator.forget_absent()
        self._admin.operator.fix()

    def _await_tools(self) -> None:
        self._state.wait("tool hangs", lambda: "" if self._admin.is_idle else "it did not finish", _TOOLS_MS)

    def _replace_lost_replicas(self) -> None:
        """Once per second, adds a replica to a primary that has too few, as an administrator would.

        With a number for `cluster-write-acks`, a primary with fewer replicas rejects all writes.
        """
        state = self._state
        may_repair = self._admin.is_idle and not (state.victims or state.is_protected)
        if may_repair and len(state.cluster.hosts) < 2 * HOSTS_MAX:
            for host in state.members():
                if self._serves(host) and len(state.replicas_of(host)) < state.cluster.required_replicas:
                    self._admin.spawn("add-replica", partial(self._add_replica, host.node_id))
                    break
        state.later(1000, self._replace_lost_replicas)

    def _add_replica(self, primary_id: str) -> None:
        self._admin.operator.forget_absent()
        self._admin.operator.add_replica(primary_id)

    @staticmethod
    def _serves(host: Machine) -> bool:
        core = host.core
        return not core.me.is_replica and bool(core.me.owned or core.importing)

    def _unhealthy(self) -> str:
        return unsettled(self._state) or ("" if self._admin.is_idle else "add-node did not finish")

    def _evaluate(self) -> Outcome:
        return evaluate(self._state, self._unreachable)


def _join(state: RunState, shards: int, rng: random.Random) -> None:
    """Joins the simulated nodes into a cluster and assigns the slots.

    Up to three primaries share the slots and never lose all of them. Only slot owners can vote, so three
    leave two voters when one fails. Each further primary starts with at most one slot, to test gaining a
    first slot and losing the last one.
    """
    cluster = state.cluster
    hosts = cluster.hosts
    large = min(shards, 3)
    owners = [min(slot // (16384 // large), large - 1) for slot in range(16384)]
    if shards == 4 and rng.random() < 0.5:
        owners[rng.choice(state.slots)] = 3
    elif shards == 5 and (rng.random() < 0.65 or "change-voters" not in state.kinds):
        owners[-2:] = 3, 4
    edges = [slot for slot in range(16384) if slot == 0 or owners[slot] != owners[slot - 1]]
    commands = [(host, f"CLUSTER SET-CONFIG-EPOCH {epoch}") for epoch, host in enumerate(hosts, 1)]
    commands += [
        (hosts[owners[first]], f"CLUSTER ADDSLOTSRANGE {first} {end - 1}")
        for first, end in zip(edges, [*edges[1:], 16384], strict=True)
    ]
    commands += [(hosts[0], f"CLUSTER MEET {host.host} {PORT}") for host in hosts[1:]]
    joins = [
        (host, f"CLUSTER REPLICATE {hosts[index % shards].node_id}")
        for index, host in enumerate(hosts[shards:])
    ]
    ids = {host.node_id for host in hosts}
    for step in (commands, joins):
        for host, command in step:
            host.call_ok(*command.split())
        cluster.until(lambda: cluster.agree() and all(ids <= it.core.peers.keys() for it in hosts), _SETUP_MS)
