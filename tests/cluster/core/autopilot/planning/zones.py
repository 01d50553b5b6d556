"""Judges the zones of a layout, and finds by exhaustive search whether a safe layout exists."""

from collections import Counter
from functools import cache
from itertools import combinations_with_replacement


def is_safe(shards):
    """Whether every shard and a majority of the primaries survive the loss of any zone.

    Each shard is a sequence of zones, the primary's first.
    """
    largest = max(Counter(zones[0] for zones in shards).values())
    return 2 * (len(shards) - largest) > len(shards) and all(
        len(zones) == 1 or len(set(zones)) > 1 for zones in shards
    )


def can_be_safe(zones, shape):
    """Whether nodes in these zones can form a safe layout."""
    return _search("".join(sorted(zones)), "", shape.shards, shape.replicas)


@cache
def _search(free, primaries, shards, replicas):
    if len(primaries) == shards:
        return True
    for primary in set(free):
        if 2 * (shards - primaries.count(primary) - 1) <= shards:
            continue
        for others in combinations_with_replacement(sorted(set(free)), replicas):
            taken = Counter((primary, *others))
            if taken <= Counter(free) and (len(taken) > 1 or not replicas):
                rest = "".join(sorted((Counter(free) - taken).elements()))
                if _search(rest, "".join(sorted(primaries + primary)), shards, replicas):
                    return True
    return False
