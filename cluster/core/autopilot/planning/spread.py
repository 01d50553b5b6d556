"""Measures how well an arrangement of nodes can survive the loss of one zone.

Two things must hold: no shard lies within one zone, and no zone has so many primaries that the others are no
majority. Both limit how many shards may be *confined* to a group of zones, that is, have no member outside
it:

- One zone may confine no shard. Without replicas it may confine `primaries_max` shards.
- A group of n zones may confine n * `primaries_max` shards. By Hall's theorem, failovers alone can then bring
  every zone down to `primaries_max` primaries.

The measure therefore ignores roles, and a failover never changes it. Nodes without a zone count as one zone.

With fewer than three shards the members vote, so the limit applies to them: no zone may have half of them.
One member of a second shard has no vote. It counts all the same, so that the limit holds whichever that is.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from itertools import combinations
from typing import Final, NamedTuple

GROUPED_ZONES_MAX: Final = 6
"""Groups of several zones are formed from this many of the largest zones, which bounds their number."""

Zones = tuple[str, ...]
"""The zone of each member of one shard."""


class Risk(NamedTuple):
    """The shards beyond the limits of single zones and of groups. Less is better, in the order of the fields.

    The `unfilled` counts remain when the free nodes have filled the vacant places in the best way. The
    `unexchanged` counts remain when free nodes have also replaced members of complete shards.
    """

    unexchanged_in_zone: int
    unfilled_in_zone: int
    unexchanged_in_group: int
    unfilled_in_group: int


def primaries_max(shards: int) -> int:
    """The most primaries that can fail together while the others are still a majority."""
    return (shards - 1) // 2


def confinement_limits(nodes: Counter[str], shards: int, shard_size: int) -> dict[frozenset[str], int]:
    """How many shards each group of zones may confine, given the number of `nodes` in each zone."""
    most = primaries_max(shards)
    zones = sorted(nodes, key=lambda zone: (-nodes[zone], zone))
    limits = {frozenset([zone]): most if shard_size == 1 else 0 for zone in zones}
    for count in (2, 3):
        if count * most < shards:
            limits |= {
                frozenset(group): count * most for group in combinations(zones[:GROUPED_ZONES_MAX], count)
            }
    return limits


class ZoneSpread:
    """The zones of the shards' members, and of the `free` nodes that are in no shard."""

    def __init__(self, shards: Sequence[Zones], free: Iterable[str], shard_size: int) -> None:
        self.free = Counter(free)
        self._shard_size = shard_size
        self._shard_count = len(shards)
        self._nodes = self.free + Counter(zone for zones in shards for zone in zones)
        self._all = Counter(frozenset(zones) for zones in shards)
        self._incomplete = Counter(frozenset(zones) for zones in shards if len(zones) < shard_size)
        self._groups = [
            (group, limit, _subsets(group))
            for group, limit in confinement_limits(self._nodes, len(shards), shard_size).items()
        ]

    def change(self, old: Zones, new: Zones) -> None:
        """Changes the members of one shard. Those that join were free, and those that leave become free."""
        self.free.update(old)
        self.free.subtract(new)
        for zones, count in ((old, -1), (new, 1)):
            self._all[frozenset(zones)] += count
            if len(zones) < self._shard_size:
                self._incomplete[frozenset(zones)] += count

    def risk(self) -> Risk:
        counts = [0, 0, 0, 0]
        for group, _, unexchanged, unfilled in self._crowded_groups():
            index = 0 if len(group) == 1 else 2
            counts[index] += unexchanged
            counts[index + 1] += unfilled
        return Risk(*counts)

    def risk_after(self, old: Zones, new: Zones) -> Risk:
        self.change(old, new)
        risk = self.risk()
        self.change(new, old)
        return risk

    def improvable_groups(self) -> list[frozenset[str]]:
        """The groups that will confine too many shards, although enough nodes exist to confine fewer."""
        nodes = self._nodes.total()
        return [
            group
            for group, limit, _, unfilled in self._crowded_groups()
            if limit + unfilled > self._shard_count - (nodes - sum(self._nodes[zone] for zone in group))
        ]

    def best_addition(self, choices: Iterable[tuple[Zones, str]]) -> tuple[Zones, str]:
        """The first choice of a shard and a free node's zone that adds no risk, or else the least risky."""
        current = self.risk()
        risks: dict[tuple[Zones, str], Risk] = {}
        for zones, zone in choices:
            risks[zones, zone] = self.risk_after(zones, (*zones, zone))
            if risks[zones, zone] <= current:
                return zones, zone
        return min(risks, key=risks.__getitem__)

    def _crowded_groups(self) -> Iterator[tuple[frozenset[str], int, int, int]]:
        """Each group that filling the vacant places leaves above its limit, that limit, and the group's
        unexchanged and unfilled counts.
        """
        free = self.free.total()
        for group, limit, subsets in self._groups:
            excess = sum(self._all.get(subset, 0) for subset in subsets) - limit
            if excess > 0:
                outside = free - sum(self.free[zone] for zone in group)
                fillable = min(outside, sum(self._incomplete.get(subset, 0) for subset in subsets))
                if excess > fillable:
                    yield group, limit, max(0, excess - outside), excess - fillable


class VoterSpread(ZoneSpread):
    """The zones of one or two shards. In place of the groups, its risk counts the voters beyond the limits of
    their zones.
    """

    def risk(self) -> Risk:
        most = primaries_max(self._shard_count * self._shard_size)
        excess = sum(max(0, count - most) for count in (self._nodes - self.free).values())
        confined = super().risk() if self._shard_size > 1 else Risk(0, 0, 0, 0)
        return Risk(confined.unexchanged_in_zone, confined.unfilled_in_zone, excess, excess)


def _subsets(group: frozenset[str]) -> list[frozenset[str]]:
    return [frozenset(zones) for count in range(len(group) + 1) for zones in combinations(group, count)]
