"""Merges old segments into larger objects, so that listings and restores take few requests.

The segments of each small block are merged first, and those objects again once their large block is complete.
A round deletes only the sources of an earlier round's objects, after it has read those back.
"""

from __future__ import annotations

from collections.abc import Container
from itertools import groupby
from typing import NamedTuple

from starling.tools.lib.archives import names
from starling.tools.lib.archives.names import block_start
from starling.tools.lib.archives.objects import BadObjectError, Extent, Objects, batches, cover, damage_of
from starling.tools.lib.archives.segments import Builder

_READ_AT_ONCE = 128


class Plan(NamedTuple):
    merges: list[list[Extent]]
    replaced: dict[Extent, list[Extent]]
    """The objects that each merged one makes unnecessary."""


class Progress(NamedTuple):
    start: int
    """The first large block that may need another round."""
    damaged: dict[str, str]


def plan(extents: list[Extent], damaged: Container[str], stored: int) -> Plan:
    """Takes the objects of one large block. The newest segment, `stored`, keeps a second archiver out."""
    usable = cover(extents, damaged)
    replaced: dict[Extent, list[Extent]] = {}
    for whole in (each for each in usable if each.first < each.last):
        if sources := [
            each for each in extents if whole.first <= each.first <= each.last <= whole.last and each != whole
        ]:
            replaced[whole] = sources
    size = (
        names.BLOCKS[-1] if usable and block_start(usable[0].first) < block_start(stored) else names.BLOCKS[0]
    )
    complete = (each for each in usable if each.last < block_start(stored, size) and each not in replaced)
    blocks = groupby(complete, lambda each: block_start(each.first, size))
    merges = [batch for _, block in blocks for batch in batches(block) if len(batch) > 1]
    return Plan([each for each in merges if _name_of(each) not in damaged], replaced)


def _name_of(sources: list[Extent]) -> str:
    return names.segments_name(sources[0].first, sources[-1].last)


def merge_block(start: int, stored: int, known: Container[str], objects: Objects) -> Progress:
    """Runs one round in the first large block from `start` on that has objects. `known` are damaged."""
    listed = objects.extents(start, names.BLOCKS[-1] + names.BLOCKS[0])
    start = block_start(min([stored, *(each.first for each in listed)]))
    found = plan([each for each in listed if block_start(each.first) == start], known, stored)
    damaged: dict[str, str] = {}

    def note(error: BadObjectError, suspects: list[Extent]) -> None:
        damaged.update(
            (each.name, each.stamp) for each in suspects if each.name == error.name and not error.is_missing
        )

    for whole, sources in found.replaced.items():
        try:
            objects.segments(whole)
            objects.map(objects.location.delete, [each.name for each in sources])
        except BadObjectError as error:
            note(error, [whole])
    for sources in found.merges:
        try:
            _merge(sources, objects)
        except BadObjectError as error:
            note(error, sources)
    is_done = not (found.merges or found.replaced) and start < block_start(stored)
    return Progress(start + names.BLOCKS[-1] * is_done, damaged)


def _merge(sources: list[Extent], objects: Objects) -> None:
    builder, previous, end = Builder(), None, ""
    for at in range(0, len(sources), _READ_AT_ONCE):
        batch = sources[at : at + _READ_AT_ONCE]
        for extent, source in zip(batch, objects.read_all(objects.segments, batch), strict=True):
            if isinstance(source, BadObjectError):
                raise source
            if end and source.summary.previous not in (end, ""):
                raise BadObjectError(extent.name, "it does not follow the segment before it")
            with damage_of(extent.name):
                builder.add_object(source)
            previous, end = source.summary.previous if previous is None else previous, source.checksum
    objects.create(_name_of(sources), builder.finish(objects.identity, previous or "", end))
