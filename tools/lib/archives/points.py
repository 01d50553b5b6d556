"""A restore point, and the choice of the shard from which each slot is restored. It does no I/O."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field
from functools import lru_cache

from starling.protocol.archiving import NodeState
from starling.tools.lib.nodes.slots import ALL_SLOTS, from_ranges, show_slots


@dataclass(frozen=True, slots=True)
class Snapshot:
    """An RDB file in the archive. The stream after its `offset` is in the segments from `first` on."""

    name: str
    size: int
    sha256: str
    offset: int
    first: int
    time_ms: int


@dataclass(slots=True)
class ShardPoint:
    """One primary at a restore point. Its data is the snapshot, and then the stream up to `state.offset`."""

    stream: str
    address: str
    state: NodeState
    read_ms: int
    """When the state was read."""
    reading: int = 0
    """A shard with a higher number was read after this one had answered."""
    is_stale: bool = False
    """The shard has not answered for this point. It has its last state, and all that has arrived since."""
    snapshot: Snapshot | None = None
    stream_id: str = ""
    stream_end: int = 0
    """The replication id and offset up to which the stream is stored."""

    @property
    def claim(self) -> frozenset[int]:
        return from_ranges(self.state.slots)


@dataclass(slots=True)
class Share:
    """What a point takes from one shard."""

    shard: ShardPoint
    owned: frozenset[int]
    arriving: dict[int, ShardPoint] = field(default_factory=dict)
    """The source of each slot that is moving here key by key. That has the last word on its keys."""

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
    return [*map(Share, ranked, _won(claims))]


@lru_cache(maxsize=4)
def _won(claims: tuple[tuple[Sequence[int], ...], ...]) -> list[frozenset[int]]:
    """Gives each slot to its first claim. This takes milliseconds, and claims rarely change."""
    won, left = [], set(ALL_SLOTS)
    for claim in claims:
        won.append(from_ranges(claim) & left)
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
        raise NotRestorableError(f"slots are moving to {unread[0].address}, which was read too early", unread)
    return sorted((each for each in shares if each.slots), key=lambda each: 0 not in each.owned)


def _add_targets(source: Share, shares: list[Share]) -> list[ShardPoint]:
    """Notes the slots that leave a shard key by key, and returns the targets that were read too early."""
    shard, unread = source.shard, []
    leaving = dict(shard.state.migrating)
    if shard.is_stale:  # A move may have begun since it last answered.
        leaving = {slot: "" for each in shares for slot in each.shard.state.importing} | leaving
    for slot, target_id in leaving.items():
        if int(slot) not in source.owned:
            continue
        others = [each for each in shares if each is not source]
        targets = [each for each in others if slot in each.shard.state.importing]
        targets += [each for each in others if target_id and each.shard.state.node_id == target_id]
        if not targets and target_id:
            raise NotRestorableError(f"slot {slot} is moving to the node {target_id}, which has not answered")
        for target in sorted(targets, key=lambda each: (each.shard.is_stale, -each.shard.read_ms))[:1]:
            target.arriving[int(slot)] = shard
            if target.shard.reading <= shard.reading and not (shard.is_stale or target.shard.is_stale):
                unread.append(target.shard)
    return unread


def stale_slots(shares: Sequence[Share]) -> frozenset[int]:
    return frozenset().union(*(each.slots for each in shares if each.shard.is_stale))
