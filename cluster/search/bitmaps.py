"""Builds short-lived sets of ids, for which pyroaring's defaults cost more than they save."""

from __future__ import annotations

from collections.abc import Iterable

from pyroaring import BitMap

_PAIRWISE_MAX = 6


def bitmap_of(ids: Iterable[int]) -> BitMap:
    """Unlike BitMap() and copy(), it does not search for runs."""
    return BitMap(ids, optimize=False)


def united(parts: list[BitMap]) -> BitMap:
    """The result can be one of the parts. BitMap.union() scans 8 kB for every 65,536 ids, however sparse."""
    if len(parts) > _PAIRWISE_MAX:
        return BitMap.union(*parts)
    found = parts[0] if parts else BitMap()
    for at in range(1, len(parts)):
        found = found | parts[at]
    return found
