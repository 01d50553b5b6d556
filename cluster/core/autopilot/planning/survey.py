"""What the planner's rules need to know about a snapshot, computed once.

A shard with slots is *kept* or *retiring*. One without is *forming*, from nodes that the kept shards do not
need, or *leftover*. The shards with the most leaving members retire, but never the one with the whole
databases. Ties go to one that has clearly fewer slots, lies within one zone, has a dead member, has the
fewest seeds, or has the fewest keys. The planner's own steps only confirm this order, so the choice holds
from call to call.
"""

from __future__ import annotations

from collections import Counter
from dataclasses import replace
from functools import cached_property

from starling.cluster.core.autopilot.planning.hosts import hosts_as_zones
from starling.cluster.core.autopilot.planning.shards import Shard, group_members, is_down, is_up
from starling.cluster.core.autopilot.planning.spread import VoterSpread, ZoneSpread
from starling.cluster.core.autopilot.snapshot import Member, Snapshot
from starling.protocol.gossip import slotset
from starling.protocol.gossip.autopilot_state import SHARDS_MIN, VOTERS_MIN
from starling.protocol.keyslot import SLOTS
from starling.protocol.spread import HOME_SLOT


class Survey:
    """The members and shards of a snapshot, by what is to become of them.

    Members:
    - `leaving`: the ids of those that are drained, by name or by their ordinal.
    - `expired`: the ids of the dead ones whose return is no longer awaited.
    - `idle`: all primaries without slots or replicas. `spares` are those that can be used now.
    - `orphans`: replicas that belong to no known primary.
    - `free`: those that are in no shard of the final shape, and can be used now or after other steps.

    Shards:
    - `kept` and `retiring` have slots. The latter are to be emptied, because the shape has fewer shards.
    - `forming` and `leftover` have none. The former will get slots, and the latter are taken apart.
    - `unstarted` is the number of further shards that there are enough nodes for.
    """

    def __init__(self, snapshot: Snapshot) -> None:
        by_host = hosts_as_zones(snapshot.members)
        self._zone_noun = "host" if by_host else "zone"
        self.snapshot = snapshot = replace(snapshot, members=by_host or snapshot.members)
        self.shape = shape = snapshot.config.shape
        self.shard_size = 1 + shape.replicas
        self.leaving = set(snapshot.config.drained)
        self.leaving.update(each.node_id for each in snapshot.members if 0 < shape.nodes <= each.ordinal)
        self.expired = self._expired()
        self.shards, self.idle, self.orphans = group_members(snapshot, self.leaving | self.expired)
        self.unassigned_slots = SLOTS - sum(shard.primary.slots for shard in self.shards)

        self.serving = [shard for shard in self.shards if shard.primary.slots]
        self.kept, self.retiring = self._choose_retiring()
        # The keys of an interrupted migration are being deleted, so such a node will be usable.
        blank = [each for each in self._usable(self.idle) if each.is_migrating or not each.usage.keys]
        self.spares = [each for each in blank if is_up(each) and not each.is_migrating and self.may_use(each)]
        self.free = blank + [each for shard in self.retiring for each in shard.active]
        if self.has_all_slots:
            self.free += self._usable(self.orphans)

        # Shards with data come first: new ones are formed only from the nodes that those do not need.
        empty = [shard for shard in self.shards if not shard.primary.slots]
        available = len(self.free) + sum(len(shard.active) for shard in empty)
        available += sum(self.surplus(shard) - self.vacancies(shard) for shard in self.kept)
        missing = shape.shards - len(self.kept)
        self.nodes_needed = max(0, missing * self.shard_size - available)
        new = max(0, min(missing, available // self.shard_size)) if self.kept else 0
        self.forming, self.leftover = self._choose_forming(empty, new)
        self.unstarted = new - len(self.forming)
        self.free += [each for shard in self.leftover for each in shard.active]
        self.final = self.kept + self.forming

    def vacancies(self, shard: Shard) -> int:
        return max(0, self.shard_size - len(shard.placed))

    def surplus(self, shard: Shard) -> int:
        return max(0, len(shard.active) - self.shard_size)

    def may_shrink(self, shard: Shard) -> bool:
        """Returns whether a shard should lose a surplus member now."""
        # A leaving primary hands over first, so that its only possible successor is not released.
        if not self.surplus(shard) or self.is_leaving(shard.primary):
            return False
        if self.shape.shards == 1 or not self.shape.replicas or self.serving != [shard]:
            return True
        # A growing cluster keeps three voters until its second shard has slots, unless that needs the node.
        others = len(self.free) + sum(len(each.active) for each in self.forming)
        is_needed = bool(self.forming or self.unstarted) and others < self.shard_size
        return len(shard.active) > VOTERS_MIN or is_needed

    def is_leaving(self, member: Member) -> bool:
        return member.node_id in self.leaving

    def may_use(self, member: Member) -> bool:
        return member.node_id not in self.snapshot.failures

    def zone_name(self, zone: str) -> str:
        return f"{self._zone_noun} {zone}" if zone else "the unnamed zone"

    @cached_property
    def has_all_slots(self) -> bool:
        """Whether every slot has a live owner. If not, an orphan may hold the last copy of some keys."""
        return self.unassigned_slots <= 0 and not any(is_down(shard.primary) for shard in self.serving)

    @property
    def members_vote(self) -> bool:
        """Whether the nodes suffice for so few shards that their replicas vote too."""
        return len(self.final) + self.unstarted < SHARDS_MIN

    @cached_property
    def zone_spread(self) -> ZoneSpread:
        """The zones of the final shape's shards."""
        shards = [shard.zones for shard in self.final] + [()] * self.unstarted
        kind = VoterSpread if self.members_vote else ZoneSpread
        return kind(shards, (each.zone for each in self.free), self.shard_size)

    @cached_property
    def primaries_in_zone(self) -> Counter[str]:
        return Counter(shard.primary.zone for shard in self.final)

    @cached_property
    def members_in_zone(self) -> Counter[str]:
        return Counter(each.zone for shard in self.final for each in shard.active)

    def _usable(self, members: list[Member]) -> list[Member]:
        return [each for each in members if not is_down(each) and not self.is_leaving(each)]

    def _expired(self) -> set[str]:
        """A dead member is given up after the delay, if it is leaving, or if a new node runs in its stead."""
        members = self.snapshot.members
        # A founding member that has merely been given the dead one's IP address is not such a node.
        newcomers = [
            each
            for each in members
            if is_up(each) and (each.attached_step or not (each.slots or each.primary_id))
        ]
        machines = {each.machine for each in newcomers} - {""}
        ordinals = {each.ordinal for each in newcomers} - {-1}
        # A new coordinator does not know the ordinals of the dead. If live members have all those that stay,
        # a dead one is leaving or has been replaced.
        live = {each.ordinal for each in members if is_up(each)}
        if self.shape.nodes and -1 not in live and all(each in live for each in range(self.shape.nodes)):
            ordinals.add(-1)
        return {
            each.node_id
            for each in filter(is_down, members)
            if each.down_ms >= self.snapshot.policy.replace_after_ms
            or self.is_leaving(each)
            or each.machine in machines
            or each.ordinal in ordinals
        }

    def _choose_retiring(self) -> tuple[list[Shard], list[Shard]]:
        count = len(self.serving) - self.shape.shards
        if count <= 0:
            return self.serving, []
        ranked = sorted(self.serving, key=self._cost_of_retiring)
        return ranked[count:], ranked[:count]

    def _cost_of_retiring(self, shard: Shard) -> tuple[bool, int, int, bool, bool, int, int, int]:
        """Puts first the shards that would need the most work if they were kept, and then the smallest.

        The planner has no memory, so its own steps must only confirm the order: slots move from the retiring
        shards to the others, and only the others lose their leaving members. The rough number of slots comes
        before all that can change by itself, so that a shard that has shrunk or grown keeps its fate. Keys
        are counted because `data_bytes` is a noisy estimate. Seeds stay if possible, because the freed nodes
        are likely to be stopped.
        """
        fifths_of_mean = round(5 * shard.primary.slots * len(self.serving) / SLOTS)
        is_confined = self.shape.replicas > 0 and len({each.zone for each in shard.members}) == 1
        return (
            self.snapshot.spread.has_whole and slotset.contains(shard.primary.owned, HOME_SLOT),
            -sum(map(self.is_leaving, shard.members)),
            fifths_of_mean,
            not is_confined,
            not shard.has_dead_member,
            sum(each.is_seed for each in shard.members),
            shard.primary.usage.keys,
            shard.primary.slots,
        )

    def _choose_forming(self, empty: list[Shard], count: int) -> tuple[list[Shard], list[Shard]]:
        suitable = [
            shard
            for shard in empty
            if self.shape.replicas
            and shard.primary in shard.active
            and (shard.primary.is_migrating or not shard.primary.usage.keys)
        ]
        forming = sorted(suitable, key=lambda shard: -len(shard.active))[:count]
        chosen = set(forming)
        return forming, [shard for shard in empty if shard not in chosen]
