"""Merges the shards' parts of FT.SEARCH and FT.TAGVALS. A node without an index uses this module too."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from heapq import merge
from itertools import islice
from typing import TypeAlias

from starling.cluster.search.collecting.pages import (
    DAMAGED,
    check_size,
    check_tags,
    header_of,
    reply_end,
    reply_start,
    strings_of,
)
from starling.cluster.search.steps import Steps
from starling.cluster.spec.errors import CommandError
from starling.protocol.resp.types import Encoded, Reply, SetReply

_Row: TypeAlias = tuple[bytes, bytes, bytes, int]
"""The strings of a row, and the number of its part."""

_ROWS_PER_STEP = 1024
_ROW_BYTES = 512
"""Merging a row takes about as long as copying so many bytes."""


def merge_tags(parts: list[list[bytes]]) -> Steps[Reply]:
    found, tags = SetReply(), merge(*parts)
    while some := dict.fromkeys(islice(tags, _ROWS_PER_STEP)):
        if found:
            some.pop(found[-1], None)  # type: ignore[arg-type]  # a tag is bytes
            yield
        found += some
        check_tags(len(found))
    return found


def merge_page(parts: list[list[bytes]], protocol: int) -> Steps[Encoded | list[tuple[int, int]]]:
    """Returns the reply. If a result is not loaded, it returns where the page is in each part instead."""
    headers = [header_of(chunks) for chunks in parts]
    total, farthest = sum([each.total for each in headers]), None
    _, _, offset, limit, nearest, width, is_descending = headers[0]
    if 0 < nearest < total:
        total, farthest = nearest, (yield from _farthest(parts, nearest))
    left = max(min(limit, total - offset), 0)
    out = bytearray(reply_start(total, left, width, protocol))
    starts, ends, is_loaded, work = [0] * len(parts), [0] * len(parts), True, 0
    for rank, distance, result, number in _ordered(parts, is_descending):
        if not left:
            break
        ends[number] += 1
        if farthest is None or distance <= farthest:
            if offset:
                offset -= 1
                starts[number] = ends[number]
            else:
                left -= 1
                out += result
                is_loaded = is_loaded and len(result) > 0
        work += _ROW_BYTES + len(rank) + len(result)
        if work > _ROWS_PER_STEP * _ROW_BYTES:
            check_size(len(out))
            work = 0
            yield
    if left:
        raise CommandError(DAMAGED)
    out += reply_end(protocol)
    return Encoded(out) if is_loaded else list(zip(starts, ends, strict=True))


def _farthest(parts: list[list[bytes]], count: int) -> Steps[bytes]:
    """Returns the rank by distance of the last of the `count` nearest rows."""
    runs: list[list[bytes]] = [[]]
    for chunks in parts:
        for at in range(1, len(chunks)):
            if len(runs[-1]) > _ROWS_PER_STEP:
                runs.append([])
            runs[-1] += strings_of(chunks[at])[1::3]
            runs[-1].sort()
            if at > 1 or len(runs) > 1:
                yield
    ranks = iter(merge(*runs) if len(runs) > 1 else runs[0])
    while count > _ROWS_PER_STEP:
        next(islice(ranks, _ROWS_PER_STEP - 1, None), None)
        count -= _ROWS_PER_STEP
        yield
    return next(islice(ranks, count - 1, None), b"")


def _ordered(parts: list[list[bytes]], is_descending: bool) -> Iterable[_Row]:
    """Decodes only one block of each part at a time."""
    runs = [_rows(chunks, number) for number, chunks in enumerate(parts)]
    if max(map(len, parts)) > 2:
        return merge(*runs, reverse=is_descending)
    return sorted([row for run in runs for row in run], reverse=is_descending)


def _rows(chunks: list[bytes], number: int) -> Iterator[_Row]:
    for block in chunks[1:]:
        strings = strings_of(block)
        for at in range(0, len(strings), 3):
            yield strings[at], strings[at + 1], strings[at + 2], number
