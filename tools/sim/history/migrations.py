"""Atomic slot migrations in `starling sim history`: starts and cancels them, aims faults at each of their
steps, and checks that they leave nothing behind.
"""

from __future__ import annotations

import itertools
from collections.abc import Callable
from functools import partial

from starling.cluster.core.data.migration_records import Phase
from starling.protocol.gossip import slotset
from starling.tools.lib.client.connection import Arg, Client
from starling.tools.lib.errors import AdminError
from starling.tools.sim.history.faults import Faults
from starling.tools.sim.history.machines import Machine
from starling.tools.sim.history.state import RunState

CLAIMED = "claimed"
STEPS = (
    Phase.COPYING, Phase.IMPORTING, Phase.HOLDING, Phase.READY, Phase.COMMITTED, CLAIMED, Phase.RELEASED,
    Phase.TRIMMING,
)  # fmt: skip
"""The steps at which faults are aimed: the phases of either side, and the target's claim."""
_WEIGHTS = (1, 1, 2, 3, 4, 4, 3, 1)
_AIMED_SHARE = 0.7
_POLL_MS = 0.25
_WATCH_MS = 400
_TIMEOUT_S = 2.0
_FEW_SLOTS = 1000
_NEIGHBOURS = 40
"""The most slots without keys that move along with a test slot, on each side of it."""


class Migrations:
    """Sends the commands of Redis and of Valkey that start and cancel an atomic migration.

    The `spawn` callback runs an operation as a simulated admin tool.
    """

    def __init__(
        self, state: RunState, faults: Faults, spawn: Callable[[str, Callable[[], None]], object]
    ) -> None:
        self._state = state
        self._faults = faults
        self._spawn = spawn
        self._random = state.random("migrations")

    def start(self) -> None:
        """Starts one migration, or several at once, and does not wait for their end."""
        slots = self._random.sample(self._state.slots, len(self._state.slots))
        for slot in slots[: self._random.choice((1, 1, 1, 2, 3))]:
            self._spawn("migrate-slots", partial(self._migrate, slot))

    def _migrate(self, slot: int) -> None:
        state, rng = self._state, self._random
        # A replaced primary that has not noticed yet is as good a choice as its successor.
        primaries = [host for host in state.members() if not host.core.me.is_replica]
        sources = [host for host in primaries if slotset.contains(host.core.me.owned, slot)]
        targets = [
            host
            for host in primaries
            if host not in sources and (host.core.me.owned or state.replicas_of(host))
        ]
        if not sources or not targets:
            raise AdminError(f"slot {slot} has no running source or target")
        source, target = rng.choice(sources), rng.choice(targets)
        slots = self._choose_slots(slot, source, target)
        self.aim(source, target, slot)
        self._move(slots, source, target)

    def change_voters(self) -> int:
        """Gives all primaries without slots their first, or else takes the last from all that have few.
        Returns the number of migrations that it has started.
        """
        state, rng = self._state, self._random
        large = [host for host in state.primaries() if host.core.me.owned.bit_count() > _FEW_SLOTS]
        if "change-voters" not in state.kinds or not large:
            return 0
        primaries = [host for host in state.members() if not host.core.me.is_replica]
        others = [host for host in primaries if host not in large and state.replicas_of(host)]
        rng.shuffle(large)
        pairs = list(zip(others, itertools.cycle(large)))
        moves = [
            (1 << rng.choice(list(slotset.to_slots(source.core.me.owned))), source, host)
            for host, source in pairs
            if not host.core.me.owned
        ] or [(host.core.me.owned, host, target) for host, target in pairs]
        for move in moves:
            self._spawn("change-voters", partial(self._move, *move))
        return len(moves)

    def _move(self, slots: int, source: Machine, target: Machine) -> None:
        ranges = slotset.to_ranges(slots)
        bounds = [bound for each in ranges for bound in each]
        self._state.note("ADMIN", f"migrate-slots: {list(ranges)} from {source.host} to {target.host}")
        if self._random.random() < 0.5:
            self._call(source, "CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", *bounds, "NODE", target.node_id)
        else:
            self._call(target, "CLUSTER", "MIGRATION", "IMPORT", *bounds)

    def _choose_slots(self, slot: int, source: Machine, target: Machine) -> int:
        """Returns a bitmap with `slot`, and perhaps with other test slots and neighbours of the source."""
        rng, test_slots = self._random, self._state.slots
        slots = slotset.from_slots(each for each in test_slots if each == slot or rng.random() < 0.3)
        # A primary that has only test slots keeps it that way, so that it can lose its last one.
        if target.core.me.owned.bit_count() > len(test_slots) and rng.random() < 0.4:
            slots |= slotset.from_ranges([(max(0, slot - rng.randint(0, _NEIGHBOURS)), slot + _NEIGHBOURS)])
        return slots & source.core.me.owned

    @staticmethod
    def _call(host: Machine, *args: Arg) -> None:
        Client(host.address, timeout_s=_TIMEOUT_S).call(*args)

    def aim(self, source: Machine, target: Machine, slot: int) -> None:
        """Usually arranges for a fault, a failover or a cancellation at a random step of the migration of
        `slot` that is about to start. An extra client keeps the slot busy meanwhile.
        """
        self._faults.prepare_move(source, target, [slot])
        if self._random.random() < _AIMED_SHARE:
            (step,) = self._random.choices(STEPS, _WEIGHTS)
            until_ms = self._state.now_ms + _WATCH_MS
            self._watch(source, target, slot, step, until_ms)

    def _watch(self, source: Machine, target: Machine, slot: int, step: str, until_ms: int) -> None:
        state = self._state
        if state.is_over or state.now_ms > until_ms:
            return
        records = (each for host in (source, target) for each in host.core.slot_map.own_migrations.values())
        steps: set[str] = {each.phase for each in records if slotset.contains(each.slots, slot)}
        if Phase.RELEASED in steps and step == Phase.TRIMMING and len(steps) == 1:
            steps.add(step)  # The few keys are deleted at once, so strike just before.
        if Phase.READY in steps and slotset.contains(target.core.me.owned, slot):
            steps.add(CLAIMED)
        if step in steps:
            delay_ms = self._random.choice((0, self._random.uniform(0, 3)))
            state.later(delay_ms, partial(self._strike, source, target, step))
        else:
            state.later(_POLL_MS, partial(self._watch, source, target, slot, step, until_ms))

    def _strike(self, source: Machine, target: Machine, step: str) -> None:
        state, rng = self._state, self._random
        if state.is_over:
            return
        state.detail("FAULT", f"at step {step}")
        self._faults.targets = source.host, target.host
        chance = rng.random()
        if chance < 0.1:
            self._spawn("cancel", partial(self._cancel, rng.choice((source, target))))
        elif chance < 0.3 and "failover" in state.kinds:
            self._faults.fail_over()
            state.struck_steps.append(step)
        elif self._faults.inject():
            state.struck_steps.append(step)
            if rng.random() < 0.3:
                state.later(rng.uniform(0, 5), self._faults.inject)

    def _cancel(self, host: Machine) -> None:
        command = self._random.choice(("CLUSTER CANCELSLOTMIGRATIONS", "CLUSTER MIGRATION CANCEL ALL"))
        self._state.note("ADMIN", f"{command} at {host.host}")
        self._call(host, *command.split())


def open_slots(state: RunState) -> str:
    """Returns a message such as "slots [5] at 10.0.0.1" for the first primary that is migrating or importing
    slots, or "" if none is.
    """
    for host in state.members():
        core = host.core
        if not core.me.is_replica and (core.migrating or core.importing):
            return f"slots {sorted({*core.migrating, *core.importing})} at {host.host}"
    return ""


def unfinished(state: RunState) -> str:
    """Describes the first node that still has a migration's record, or a slot that does not have exactly one
    owner. Returns "" if there is none.
    """
    members = state.members()
    for host in members:
        for record in host.core.slot_map.migrations.values():
            # A replica whose primary is lost for good cannot learn more.
            if not host.core.me.is_replica or host.node.server.replica_side.link_up:
                return f"{host.host} stays in phase {record.phase}"
    for slot in state.slots:
        owners = [host.host for host in members if slotset.contains(host.core.me.owned, slot)]
        if len(owners) != 1:
            return f"slot {slot} is owned by {owners}"
    return ""


def stray_keys(state: RunState) -> str:
    """Describes the first node that has keys, hidden or not, in a test slot of another shard, or hides one of
    its own shard's slots. Returns "" if there is none.
    """
    for host in state.members():
        core, databases = host.core, host.node.server.databases
        if core.me.is_replica and not host.node.server.replica_side.link_up:
            continue
        owned = (core.members.my_primary() or core.me).owned
        counts = {slot: sum(each.slot_count(slot) for each in databases) for slot in state.slots}
        if foreign := [slot for slot, count in counts.items() if count and not slotset.contains(owned, slot)]:
            return f"{host.host} has keys in slots {foreign}"
        if (visible := sum(map(len, databases))) != sum(counts.values()):
            return f"{host.host} shows {visible!r} of {sum(counts.values())} keys"
    return ""
