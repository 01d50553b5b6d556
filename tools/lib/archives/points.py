"""A restore point, and the choice of the shard from which each slot is restored. It does no I/O."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field
from functools import lru_cache

from starling.protocol.archiving import NodeState
from starling.protocol.spread import ALL_SPREAD, HOME_SLOT, Spread, parse_spread
from starling.tools.lib.nodes.slots import ALL_SLOTS, from_ranges, show_slots
from starling.tools.lib.nodes.spread import is_mixed

_slots_of = lru_cache(maxsize=8)(from_ranges)
_spread_of = lru_cache(maxsize=8)(parse_spread)


@dataclass(frozen=True, slots=True)
class Snapshot:
    """An RDB file in the archive. The stream after its `offset` is in the segments from `first` on."""

    name: str
    size: int
    sha256: str
    offset: int
    first: int
    uptime_ms: int


@dataclass(slots=True)
class ShardPoint:
    """One primary at a restore point. Its data is the snapshot, and then the stream up to `state.offset`."""

    stream: str
    address: str
    state: NodeState
    read_ms: int
    """When the state was read."""
    reading: int = 0
    """A shard with a higher number was read after this one had answered, even for another point."""
    quiet_since: int | None = None
    """An earlier reading since which no key has moved out of the shard, and no slot state has changed."""
    is_stale: bool = False
    """The shard has not answered for this point. It has its last state, and any later writes that fit it."""
    snapshot: Snapshot | None = None
    earlier: Snapshot | None = None
    """The snapshot before that, which can stand in for it while its objects last."""
    flushes: int = 0
    deletions: int = 0
    """How many flushes and deleted keys the shard has had since the previous point."""
    stream_id: str = ""
    stream_end: int = 0
    """The replication id and offset up to which the stream is stored."""

    @property
    def last_departure(self) -> int:
        """Each key that the shard has moved away had reached its target by this reading."""
        return self.reading if self.quiet_since is None else self.quiet_since

    @property
    def claim(self) -> frozenset[int]:
        return _slots_of(tuple(map(tuple, self.state.slots)))

    @property
    def spread(self) -> Spread:
        return _spread_of(self.state.spread)


@dataclass(frozen=True, slots=True)
class Drop:
    """A flush, or the loss of many keys. The data was still whole at `since_ms`."""

    since_ms: int
    until_ms: int
    keys_before: int
    keys_after: int
    is_flush: bool

    def __str__(self) -> str:
        return f"the keys fell from {self.keys_before:,} to {self.keys_after:,}"


@dataclass(slots=True)
class Point:
    """What the archiver found at one time. Unless it has a `problem`, it is a restore point."""

    serial: int
    """It ascends with the points, unlike a clock."""
    number: int
    """That of its segment."""
    time_ms: int
    uptime_ms: int
    """It advances only while an archiver runs, and by a clock that cannot be set. Retention goes by it."""
    interval_ms: int
    current_until_ms: int
    """When the archiver last saw that the previous restore point still had all writes, or 0."""
    shards: list[ShardPoint]
    run: int = 0
    """The points of a run have ascending times, no gap, and the same objects, stale slots and problem."""
    needs: int = 0
    """This and all later points need no segment below that number."""
    members: list[str] = field(default_factory=list)
    shared: str = ""
    """The object with the shared users and settings."""
    problem: str = ""
    floor: int = 0
    """Retention may have deleted what only the points before this serial need."""
    is_final: bool = False
    """The archiver has stopped after it."""
    damaged: dict[str, str] = field(default_factory=dict)
    """The stamp of each object in which the archiver has found a wrong checksum."""
    drop: Drop | None = None
    """The last one so far. A new one begins a run."""

    @property
    def snapshots(self) -> list[Snapshot]:
        return [each.snapshot for each in self.shards if each.snapshot is not None]

    @property
    def spread(self) -> Spread:
        return _common_spread(owners(self.shards))

    @property
    def first(self) -> int:
        """The first segment that a restore of this point reads."""
        return min((each.first for each in self.snapshots), default=self.number)

    @property
    def keys(self) -> int:
        return sum(each.state.keys for each in self.shards if each.state.slots or each.state.importing)

    @property
    def tolerance_ms(self) -> int:
        """A longer time without a restore point is a gap."""
        return 2 * self.interval_ms + 1000


@dataclass(slots=True)
class Share:
    """What a point takes from one shard."""

    shard: ShardPoint
    owned: frozenset[int]
    arriving: dict[int, ShardPoint] = field(default_factory=dict)
    """The source of each slot that is moving here key by key. That has the last word on its keys."""
    spread: Spread = ALL_SPREAD
    """That of the point. Only the share with the home slot has the whole databases."""

    @property
    def slots(self) -> frozenset[int]:
        return self.owned.union(self.arriving) if self.arriving else self.owned


class NotRestorableError(Exception):
    """`unread` has the targets of moves that must be read again, after their sources."""

    def __init__(self, reason: str, unread: Sequence[ShardPoint] = ()) -> None:
        super().__init__(reason)
        self.unread = unread


def owners(shards: Sequence[ShardPoint]) -> list[Share]:
    """As in the cluster, the claim with the highest config epoch wins. A stale one loses a tie."""
    ranked = sorted(shards, key=lambda each: (-each.state.config_epoch, each.is_stale, -each.read_ms))
    claims = tuple(tuple(map(tuple, each.state.slots)) for each in ranked)
    return [*map(Share, ranked, _won(claims), strict=False)]


@lru_cache(maxsize=4)
def _won(claims: tuple[tuple[Sequence[int], ...], ...]) -> list[frozenset[int]]:
    """Gives each slot to its first claim. This takes milliseconds, and claims rarely change."""
    won, left = [], set(ALL_SLOTS)
    for claim in claims:
        won.append(_slots_of(claim) & left)
        left -= won[-1]
    return won


def choose_shares(shards: Sequence[ShardPoint]) -> list[Share]:
    """Returns the shards with keys of the point, the owner of slot 0 first. Raises NotRestorableError."""
    shares = owners(shards)
    if sum(len(each.owned) for each in shares) < len(ALL_SLOTS):
        unowned = ALL_SLOTS.difference(*(each.owned for each in shares))
        raise NotRestorableError(f"no primary has answered for the slots {show_slots(unowned)}")
    unread = [target for source in shares for target in _add_targets(source, shares)]
    if unread:
        # A key that moved between the two readings would be in neither shard.
        raise NotRestorableError(
            f"slots are moving to {unread[0].address}, which has not answered since its source", unread
        )
    spread = _common_spread(shares)
    for each in shares:
        each.spread = spread
    return sorted((each for each in shares if each.slots), key=lambda each: HOME_SLOT not in each.owned)


def _common_spread(shares: Sequence[Share]) -> Spread:
    """The set changes only while one shard has all slots. So if the shards differ, that one was read before a
    growth, and the others know the set by which they have got their keys.
    """
    spreads = (each.shard.spread for each in shares if each.owned)
    return max(spreads, key=lambda each: (is_mixed(each), bool(each)), default=ALL_SPREAD)


def _add_targets(source: Share, shares: list[Share]) -> list[ShardPoint]:
    """Notes the slots that leave a shard key by key, and returns the targets that were read too early."""
    shard, unread = source.shard, []
    for slot, target_id in shard.state.migrating.items():
        if int(slot) not in source.owned:
            continue
        others = [each for each in shares if each is not source]
        targets = [each for each in others if slot in each.shard.state.importing]
        if not shard.is_stale:  # Since an old reading, the target may have got the slot and passed it on.
            targets += [each for each in others if each.shard.state.node_id == target_id]
        if not targets:
            raise NotRestorableError(f"slot {slot} is moving to the node {target_id}, which has not answered")
        target = max(targets, key=lambda each: (each.shard.state.node_id == target_id, each.shard.reading))
        target.arriving[int(slot)] = shard
        if target.shard.reading <= shard.last_departure:
            unread.append(target.shard)
    return unread


def stale_slots(shares: Sequence[Share]) -> frozenset[int]:
    return frozenset().union(*(each.slots for each in shares if each.shard.is_stale))
