"""Checks the safety invariants of a self-managing cluster after every event that a node handles.

The checks compare what nodes do (their roles, slots, keys and files) with a ledger of the agreed records.
"""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Callable
from dataclasses import dataclass, field, replace
from functools import lru_cache
from typing import NamedTuple

from starling.cluster.core.data import saved_autopilot as saved
from starling.cluster.core.data.migration_records import Phase
from starling.protocol.gossip.autopilot_state import NO_RECORD, Record, Step, StepKind
from starling.protocol.gossip.slotset import without
from starling.protocol.spread import DatedSpread
from starling.tools.sim.autopilot.state import ManagedState
from starling.tools.sim.autopilot.voting import Voting
from starling.tools.sim.history.machines import MAIN, Machine
from starling.tools.sim.history.redundancy import is_in_sync

FOUNDING_MOMENTS = ("seated", "founded")
TRANSITIONS = ("proposed", "agreed", "started", "ended", "cancelled", "closed")
_NODES_CONF = "nodes.conf"
_SAVED_STATE = re.compile(rb" autopilot (\S+)")
_SAMPLE_MS = 100
_UNNOTICED_MS = 5000
"""A replica that was in sync this recently counts as a copy, because its loss may not be known yet."""

OnMoment = Callable[[str, Machine, Step | None], None]


class _Seen(NamedTuple):
    """The parts of a node's state that the checks follow."""

    node_id: str
    cluster_id: str
    is_founding: bool
    primary_id: str | None
    owned: int
    config_epoch: int
    member_ids: tuple[str, ...]
    removed: frozenset[str]
    coordinator_term: int
    record: Record
    agreed: Record
    last_step: int
    has_migrations: bool
    exports: tuple[str, ...]


class _Claim(NamedTuple):
    config_epoch: int
    node_id: str
    shard_id: str
    slots: int


@dataclass
class _Watched:
    """`accepted` is the step that was open when the node last took one on."""

    seen: _Seen
    shard_id: str
    nodes_conf: bytes | None = None
    saved_term: int = 0
    accepted: Step | None = None
    is_released: bool = False
    synced_ms: dict[str, int] = field(default_factory=dict)
    """When the node was last seen in sync, by the id of its primary."""


class Invariants:
    """`steps` lists the agreed steps of the cluster under test, and `latest` is its newest agreed record.

    `on_moment` is called at each of FOUNDING_MOMENTS and TRANSITIONS, with the node that got there.
    """

    def __init__(self, state: ManagedState, on_moment: OnMoment) -> None:
        self.steps: list[Step] = []
        self.latest = NO_RECORD
        self._state = state
        self._on_moment = on_moment
        self._watched: dict[Machine, _Watched] = {}
        self._founded: dict[str, str] = {}
        self._cluster_of: dict[str, str] = {}
        self._coordinators: dict[int, str] = {}
        self._agreed: dict[int, Record] = {}
        self._holders: dict[Record, set[str]] = defaultdict(set)
        self._claims: dict[str, _Claim] = {}
        self._voters_before: set[str] = set()
        self._voting = Voting(state) if state.setup.shape.is_unsharded else None
        state.cluster.on_start = self._started
        state.cluster.on_event = self._check
        state.later(_SAMPLE_MS, self._sample)

    def _started(self, machine: Machine) -> None:
        now, before = _look_at(machine), self._watched.get(machine)
        self._state.names[now.node_id] = machine.name
        watched = self._watched[machine] = _Watched(now, machine.shard_id)
        if before is not None and before.seen.node_id == now.node_id:
            watched.synced_ms = before.synced_ms
            watched.is_released = before.is_released and now.primary_id is None

    def _check(self, machine: Machine) -> None:
        watched = self._watched[machine]
        self._read_disk(machine, watched)
        if self._voting is not None and machine.group == MAIN and machine.is_member:
            self._voting.check(machine)
        before, now = watched.seen, _look_at(machine)
        # A winner sends nothing until its own promise is on disk, so a power cut can still undo the win.
        if 0 < now.coordinator_term <= watched.saved_term and machine.group == MAIN and machine.is_member:
            self._check_term(now)
        if now == before:
            return
        watched.seen = now
        self._check_identity(machine, before, now)
        if machine.group == MAIN and machine.is_member:
            if now.owned or now.node_id in self._claims:
                self._claims[now.node_id] = _Claim(now.config_epoch, now.node_id, machine.shard_id, now.owned)
            if now.coordinator_term:
                self._check_coordinator(machine, before, now)
            if before.node_id == now.node_id and before.cluster_id and not before.is_founding:
                self._check_actions(machine, watched, before)
        if (before.node_id, before.primary_id) != (now.node_id, now.primary_id):
            watched.shard_id = machine.shard_id

    def _read_disk(self, machine: Machine, watched: _Watched) -> None:
        """Notes which term and record the node has fsynced."""
        text = machine.disk.durable(_NODES_CONF)
        if text is not watched.nodes_conf:
            watched.nodes_conf = text
            if found := _SAVED_STATE.search(text or b""):
                watched.saved_term, record = _saved_in(found[1])
                self._holders[record].add(machine.node_id)

    # Founding and membership

    def _check_identity(self, machine: Machine, before: _Seen, now: _Seen) -> None:
        violated = self._state.violated
        self._state.names[now.node_id] = machine.name
        if machine.is_member:
            self._cluster_of[now.node_id] = now.cluster_id
            if self._founded.setdefault(machine.group, now.cluster_id) != now.cluster_id:
                if now.cluster_id in self._founded.values():
                    violated("isolation", "a node has joined the other cluster")
                else:
                    violated("one-cluster", "two clusters")
            if any(self._cluster_of.get(each, now.cluster_id) != now.cluster_id for each in now.member_ids):
                violated("isolation", f"{machine.name} lists a member of another cluster")
        if now.node_id == before.node_id and before.removed.intersection(now.member_ids) - {now.node_id}:
            violated("clean-removal", f"{machine.name} lists a member that it knew to be removed")
        has_changed = (before.cluster_id, before.is_founding) != (now.cluster_id, now.is_founding)
        if has_changed and now.cluster_id and machine.group == MAIN:
            self._on_moment("seated" if now.is_founding else "founded", machine, None)

    # The coordinator

    def _check_term(self, now: _Seen) -> None:
        if self._coordinators.setdefault(now.coordinator_term, now.node_id) != now.node_id:
            self._state.violated("one-step", f"term {now.coordinator_term} has two coordinators")

    def _check_coordinator(self, machine: Machine, before: _Seen, now: _Seen) -> None:
        if now.agreed is not before.agreed and now.agreed.term:
            self._check_agreed(machine, now.agreed)
        proposal, open_step = now.record, now.agreed.step
        if proposal is before.record or not now.agreed.term or proposal is now.agreed:
            return
        if proposal.step != open_step:
            self._on_moment(
                "ended" if proposal.step is None else "proposed", machine, proposal.step or open_step
            )
        elif proposal.is_cancelled and not now.agreed.is_cancelled:
            self._on_moment("cancelled", machine, open_step)

    def _check_agreed(self, machine: Machine, record: Record) -> None:
        violated, voters = self._state.violated, machine.core.voters.ids
        # A sole voter counts itself before its fsync, for which its messages then wait.
        if len(voters) > 1 and 2 * len(self._holders[record].intersection(voters)) <= len(voters):
            violated(
                "agreed-first", f"record {record.number} counts as agreed, but no majority has it on disk"
            )
        # Each term dates the record and its spread anew.
        content = replace(record, term=0, spread=DatedSpread(spread=record.spread.spread))
        if record.number in self._agreed:
            if self._agreed[record.number] != content:
                violated("one-step", f"two different records are agreed under the number {record.number}")
            return
        self._agreed[record.number] = content
        before, self.latest = self.latest, record
        if before.step is not None and record.step != before.step:
            if record.step is not None:
                violated(
                    "one-step", f"step {record.step.number} is agreed while step {before.step.number} is open"
                )
            self._check_closed(before, before.step, record)
            self._on_moment("closed", machine, before.step)
        if record.step is not None and record.step != before.step:
            self.steps.append(record.step)
            self._voters_before = {each.shard_id for each in self._owners()}
            self._on_moment("agreed", machine, record.step)

    def _check_closed(self, before: Record, step: Step, record: Record) -> None:
        state, owners = self._state, self._owners()
        source = state.by_id(step.node_id)
        is_moving = step.kind is StepKind.MOVE and source is not None and source.is_up and _exports(source)
        if is_moving and not before.is_cancelled:
            state.violated("one-step", f"step {step.number} is closed, but its migration is still running")
        if len(self._voters_before ^ {each.shard_id for each in owners}) > 1:
            state.violated("one-voter-change", f"step {step.number} has changed the voters by more than one")
        if any(each.node_id in record.config.removed for each in owners):
            state.violated("enough-copies", f"step {step.number} has removed a node that owns slots")

    def _owners(self) -> list[_Claim]:
        """Returns the claims that own slots, from each claimant's own state instead of a view."""
        owners, taken = [], 0
        for claim in sorted(self._claims.values(), reverse=True):
            if without(claim.slots, taken):
                owners.append(claim)
                taken |= claim.slots
        return owners

    # The participants

    def _check_actions(self, machine: Machine, watched: _Watched, before: _Seen) -> None:
        now, open_step = watched.seen, self.latest.step
        if now.last_step != before.last_step:
            is_open = open_step is not None and open_step.number == now.last_step
            watched.accepted = open_step if is_open else None
            step = next((each for each in self.steps if each.number == now.last_step), None)
            if step is None:
                self._state.violated(
                    "agreed-first", f"{machine.name} takes on step {now.last_step}, which is not agreed"
                )
            elif step.kind is StepKind.FAILOVER and machine.core.is_failing_over:
                self._require(machine, open_step, StepKind.FAILOVER)
            if is_open:
                self._on_moment("started", machine, open_step)
        if set(now.exports) - set(before.exports):
            self._require(machine, watched.accepted, StepKind.MOVE)
        # A failover changes roles too, but only within a shard.
        if now.primary_id != before.primary_id and not (before.owned or now.owned):
            if now.primary_id is None and machine.shard_id != watched.shard_id:
                self._require(machine, open_step, StepKind.RELEASE)
                self._check_copies(machine, before.primary_id or "")
                watched.is_released = True
            elif before.primary_id is None and machine.shard_id != watched.shard_id:
                self._require(machine, open_step, StepKind.ATTACH)
        if now.primary_id is not None or now.has_migrations:
            watched.is_released = False

    def _require(self, machine: Machine, step: Step | None, kind: StepKind) -> None:
        if step is None or (step.kind, step.node_id) != (kind, machine.node_id):
            self._state.violated(
                "agreed-first", f"{machine.name} acts on a {kind.name} step that is not open"
            )

    def _check_copies(self, released: Machine, primary_id: str) -> None:
        state = self._state
        self._note_synced()
        if all(each.node_id != primary_id for each in self._owners()):
            return
        primary = state.by_id(primary_id)
        if primary is not None and primary.is_up and released.node_id in primary.core.voters:
            state.violated("voter-lists", f"{released.name} is released while it is a voter")
        copies = sum(
            state.now_ms - watched.synced_ms.get(primary_id, 0) <= _UNNOTICED_MS
            for machine, watched in self._watched.items()
            if machine is not released
        )
        # A change of the shape cancels the step, but the command may be on its way by then.
        step = self.latest.step
        if step is not None and copies < self._agreed[step.number].config.shape.replicas:
            state.violated(
                "enough-copies", f"the release of {released.name} leaves only {copies} replicas in sync"
            )

    # Data

    def _note_synced(self) -> None:
        state = self._state
        for machine in state.running():
            primary = state.by_id(machine.core.me.primary_id)
            if primary is not None and is_in_sync(machine, primary):
                self._watched[machine].synced_ms[primary.node_id] = state.now_ms

    def _sample(self) -> None:
        state = self._state
        self._note_synced()
        for machine in state.running():
            if self._watched[machine].is_released and (machine.core.me.owned or machine.data_bytes()):
                state.violated("clean-removal", f"{machine.name} was released, and still has slots or keys")
            if 0 < machine.node.options.maxmemory < machine.data_bytes():
                state.violated("memory-limit", f"{machine.name} has more data than its maxmemory")
        state.later(_SAMPLE_MS, self._sample)


def _look_at(machine: Machine) -> _Seen:
    core = machine.core
    me, autopilot = core.me, core.autopilot
    return _Seen(
        me.node_id,
        core.management.cluster_id,
        core.management.is_founding,
        me.primary_id,
        me.owned,
        me.config_epoch,
        core.members.ids,
        core.management.removed,
        autopilot.term if autopilot.is_coordinator else 0,
        autopilot.record,
        autopilot.agreed_record,
        core.management.saved.last_step,
        bool(core.slot_map.own_migrations),
        _exports(machine) if core.slot_map.own_migrations else (),
    )


def _exports(machine: Machine) -> tuple[str, ...]:
    """Returns the ids of the node's outgoing migrations that it has not committed yet."""
    records = machine.core.slot_map.own_migrations
    return tuple(key for key, each in records.items() if each.phase in (Phase.COPYING, Phase.HOLDING))


@lru_cache(maxsize=256)
def _saved_in(text: bytes) -> tuple[int, Record]:
    state = saved.from_text(text.decode())
    return state.term, state.record
