"""Sorts the members into shards, spares and orphans."""

from __future__ import annotations

from collections.abc import Mapping

from starling.cluster.core.autopilot.planning.spread import Zones
from starling.cluster.core.autopilot.snapshot import Liveness, Member, Snapshot


def is_up(member: Member) -> bool:
    return member.liveness is Liveness.UP


def is_down(member: Member) -> bool:
    return member.liveness is Liveness.DOWN


class Shard:
    """A primary that has slots or replicas.

    - `replicas`: all other members, including dead ones and those that do not replicate the primary yet.
    - `in_sync`: the replicas that are known to be up and to have all the data.
    - `prepared`: those of them that would also answer the primary's searches at once.
    - `placed`: the members that fill a place of the shape. A dead member does so until it is to be replaced.
    - `active`: the placed members that are not down.
    """

    def __init__(self, primary: Member, replicas: list[Member], unwanted: set[str]) -> None:
        self.primary = primary
        self.replicas = replicas
        self.members = [primary, *replicas]
        synced = set(primary.in_sync) if is_up(primary) else set()
        self.in_sync = [
            each
            for each in replicas
            if is_up(each) and each.node_id in synced and each.primary_id == primary.node_id
        ]
        self.prepared = [each for each in self.in_sync if not each.indexes.is_behind(primary.indexes)]
        wanted = [each for each in self.members if each.node_id not in unwanted]
        self.active = [each for each in wanted if not is_down(each)]
        # Keeping a dead member's place saves a full sync, which costs nothing in a shard without data.
        self.placed = wanted if primary.slots else self.active
        self.zones: Zones = tuple(sorted(each.zone for each in self.placed))

    @property
    def name(self) -> str:
        return f"the shard of {self.primary.address}"

    @property
    def has_dead_member(self) -> bool:
        return any(map(is_down, self.members))

    @property
    def syncing(self) -> list[Member]:
        return [each for each in self.replicas if not is_down(each) and each not in self.in_sync]

    @property
    def successors(self) -> list[Member]:
        """The replicas that stay and may be promoted, once they are in sync."""
        return [each for each in self.active if each is not self.primary and not each.no_failover]

    def can_lose(self, replica: Member, replicas: int) -> bool:
        """Whether the shard keeps `replicas` replicas in sync without this one, or has no data to protect."""
        if not self.primary.slots and not self.primary.is_migrating:
            return True
        # A replica that has its indexes stays until its replacement has built them too.
        equals = self.prepared if replica in self.prepared else self.in_sync
        return is_up(self.primary) and sum(each is not replica for each in equals) >= replicas


def group_members(snapshot: Snapshot, unwanted: set[str]) -> tuple[list[Shard], list[Member], list[Member]]:
    """Returns the shards, the spares, and the orphans: replicas that belong to no known primary.

    The members in `unwanted` fill no place in their shards.
    """
    by_id = {member.node_id: member for member in snapshot.members}
    owners = {member.shard_id: member for member in snapshot.members if member.slots and member.shard_id}
    groups: dict[str, list[Member]] = {}
    orphans = []
    for member in snapshot.members:
        primary = _shard_primary(member, by_id, owners)
        if primary is None:
            orphans.append(member)
        else:
            replicas = groups.setdefault(primary.node_id, [])
            if primary is not member:
                replicas.append(member)
    shards, spares = [], []
    for node_id, replicas in sorted(groups.items()):
        if replicas or by_id[node_id].slots:
            shards.append(Shard(by_id[node_id], replicas, unwanted))
        else:
            spares.append(by_id[node_id])
    return shards, spares, orphans


def _shard_primary(
    member: Member, by_id: Mapping[str, Member], owners: Mapping[str, Member]
) -> Member | None:
    """Follows a chain of replicas to its end. A primary that has been replaced leads on to its successor."""
    seen = set()
    while member.primary_id in by_id and not member.slots and member.node_id not in seen:
        seen.add(member.node_id)
        member = by_id[member.primary_id]
    if member.slots:
        return member
    return owners.get(member.shard_id, None if member.primary_id else member)
