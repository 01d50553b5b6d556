"""Finds the lost shards whose slots the cluster has reassigned without their keys, as `starling fix` does."""

from __future__ import annotations

import shlex
from dataclasses import dataclass
from itertools import pairwise

from starling.protocol.gossip.slotset import ranges_text
from starling.tools.lib.archives.catalog import Catalog, show_time
from starling.tools.lib.archives.points import Point, owners
from starling.tools.lib.nodes.slots import ranges, show_slots
from starling.tools.lib.storage.locations import Location


@dataclass(slots=True)
class Loss:
    """The points from `serial` on lack keys of the `slots`. The point `before` has them all."""

    before: Point
    serial: int
    slots: frozenset[int] = frozenset()

    def describe(self, address: str, location: Location) -> str:
        time, slots = show_time(self.before.time_ms), ranges_text(ranges(self.slots), ",", is_short=True)
        source = shlex.quote(str(location))
        return (
            f"the slots {show_slots(self.slots)} were given up without their keys after {time}. To add them, "
            f"run `starling restore {address} {source} --at {time} --slots {slots} --skip-existing`"
        )


def given_up(catalog: Catalog) -> list[Loss]:
    """Returns the oldest first. A run of points ends whenever a stale shard loses slots."""
    losses: dict[str, Loss] = {}
    for older, newer in pairwise(reversed(catalog.spans())):
        before = older.last
        for share in (each for each in owners(before.shards) if each.shard.is_stale and each.owned):
            stream = share.shard.stream
            # A shard with a new stream is a successor, and one that imported the slots has their keys.
            others = {each.stream: each.state.importing for each in before.shards if each.stream != stream}
            slots = {
                slot
                for taker in owners(newer.first.shards)
                if taker.shard.stream in others
                for slot in taker.owned & share.owned
                if str(slot) not in others[taker.shard.stream]
            }
            if slots:
                losses.setdefault(stream, Loss(before, newer.first.serial)).slots |= slots
    return [*losses.values()]
