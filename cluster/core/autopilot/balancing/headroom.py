"""How much data a shard can take before one of its members comes close to maxmemory.

A member reports the memory limit of its cgroup instead if that is lower. A cache reports no limit, because it
evicts keys to make room.
"""

from __future__ import annotations

from collections.abc import Iterable

from starling.cluster.core.autopilot.snapshot import Member
from starling.protocol.gossip.usage import MOVE_BYTES_MAX, UNLIMITED, Metric, Move

MEMORY_SHARE_MAX = 0.8
"""A move leaves this share of maxmemory in use at most. The rest is for the writes that clients make."""
USEFUL_ROOM_SHARE = 0.01
"""A shard counts as full if less than this share of maxmemory is left, so that moves do not get ever smaller.
"""
ADVICE = "raise maxmemory or the container's memory limit, or delete keys"


class Headroom:
    """The free memory of each shard, which is that of its fullest member."""

    def __init__(self, members: Iterable[Member]) -> None:
        by_id = {member.node_id: member for member in members}
        self._fullest: dict[str, tuple[int, Member]] = {}
        for member in by_id.values():
            primary = by_id.get(member.primary_id, member)
            if member.usage.maxmemory:
                # A replica that is still syncing will hold what its primary holds.
                used_bytes = max(member.usage.used_bytes, primary.usage.data_bytes)
                room = max(int(MEMORY_SHARE_MAX * member.usage.maxmemory) - used_bytes, 0)
                if room < self.room_bytes(primary):
                    self._fullest[primary.node_id] = room, member

    def room_bytes(self, primary: Member) -> int:
        return self._fullest.get(primary.node_id, (UNLIMITED,))[0]

    def fits(self, source: Member, target: Member) -> bool:
        """Returns whether the shard of `target` has room for a useful move from `source`."""
        if target.node_id not in self._fullest or not source.usage.keys:
            return True
        room, fullest = self._fullest[target.node_id]
        usage = source.usage
        useful_bytes = min(usage.data_bytes, USEFUL_ROOM_SHARE * fullest.usage.maxmemory, MOVE_BYTES_MAX)
        return room >= max(useful_bytes, usage.needed_bytes, 1)

    def why_full(self, target: Member) -> str:
        """Explains why fits() is false for this target."""
        fullest = self._fullest[target.node_id][1]
        return f"more slots would take {fullest.address} above {MEMORY_SHARE_MAX:.0%} of maxmemory; {ADVICE}"

    def move(self, target: Member, metric: Metric, amount: int, *, is_leaving: bool) -> Move:
        """Returns a move that fits into the shard of `target`. `is_leaving` applies to the source."""
        room = self.room_bytes(target)
        return Move(
            metric,
            amount,
            max_bytes=min(room, MOVE_BYTES_MAX),
            # A move that makes one voter and removes another would change the majority by two.
            may_empty=is_leaving and target.slots > 0,
            max_slot_bytes=room if is_leaving else 0,
        )
