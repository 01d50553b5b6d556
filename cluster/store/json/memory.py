"""Measures, frees and defragments a document, each with a bounded amount of work at a time."""

from __future__ import annotations

from array import array
from collections.abc import Iterator
from sys import getsizeof
from typing import TypeVar

from starling.cluster.store.json.branch import Branch, Node, Part
from starling.cluster.store.json.document import Document
from starling.protocol.value_types import Mover

_T = TypeVar("_T")

_SEEN_PER_SAMPLE = 32
"""Looking at a part's length is this much cheaper than measuring it."""


def allocations(document: Document, samples: int) -> list[tuple[int, float]]:
    """Returns (bytes, count) pairs. `samples` limits the parts that are measured on each level."""
    found = [(getsizeof(document), 1.0)]
    _add_node(found, document.root, samples, samples, 1.0)
    return found


def _add_node(found: list[tuple[int, float]], node: Node, samples: int, width: int, weight: float) -> None:
    """Descends into at most `width` large items.

    Samples are scaled to the length of the text, which is known. So a huge item counts once, whether or not
    it is among them.
    """
    found.append((getsizeof(node), weight))
    if isinstance(node, bytes):
        return
    found += ((size, weight) for size in _structure(node) if size)
    seen = _spread(node.parts, samples * _SEEN_PER_SAMPLE)
    runs = [part for part in seen if isinstance(part, bytes)]
    items = sorted((part for part in seen if not isinstance(part, bytes)), key=lambda item: -item.size)
    total = node.size + len(node.parts) - 1
    in_runs = min(total, sum(map(len, runs)) * len(node.parts) // max(1, len(seen)))
    runs, items = _spread(runs, 2 * samples), _spread(items, width)
    scale = weight * in_runs / max(1, sum(map(len, runs)))
    found += ((getsizeof(run), scale) for run in runs)
    measured = sum(item.size for item in items)
    for item in items:
        scale = weight * (total - in_runs) / measured
        found += ((getsizeof(each), scale) for each in (item, item.name) if each)
        _add_node(found, item.node, samples, width and max(1, width * item.size // measured), scale)
    if not items and total > in_runs:
        found.append((total - in_runs, weight))


def _spread(parts: list[_T], count: int) -> list[_T]:
    """Returns up to `count` evenly spaced parts, or all for 0."""
    return parts[:: (len(parts) - 1) // count + 1] if 0 < count < len(parts) else parts


def _structure(branch: Branch) -> list[int]:
    """Returns the sizes of a branch's own allocations. A list or array has two."""
    list_head, array_head = getsizeof([]), getsizeof(array("i"))
    sizes = [
        list_head,
        getsizeof(branch.parts) - list_head,
        array_head,
        getsizeof(branch.starts) - array_head,
    ]
    if branch.index is not None:
        sizes += getsizeof(branch.index), array_head, getsizeof(branch.index.cells) - array_head
    return sizes


def free(document: Document, count: int) -> Iterator[bool]:
    """Frees `count` parts in each step."""
    lists: list[list[Part]] = [] if isinstance(document.root, bytes) else [document.root.parts]
    freed = 0
    while lists:
        if not lists[-1]:
            lists.pop()
        elif not isinstance(part := lists[-1].pop(), bytes) and isinstance(part.node, Branch):
            lists.append(part.node.parts)
        freed += 1
        if not freed % count:
            yield True


def defragment(document: Document, mover: Mover, position: list[int]) -> bool:
    """`position` has the number of parts that are left on each level."""
    return _defragment(document.root, mover, position, 0)


def _defragment(node: Node, mover: Mover, position: list[int], level: int) -> bool:
    if isinstance(node, bytes):
        return True
    if len(position) == level:
        position.append(len(node.parts))
        for name in ("parts", "starts", "index"):
            mover.move_attribute(node, name)
        if node.index is not None:
            mover.move_attribute(node.index, "cells")
    for number in reversed(range(min(position[level], len(node.parts)))):
        mover.move_item(node.parts, number)
        if not isinstance(part := node.parts[number], bytes):
            mover.move_attribute(part, "name")
            mover.move_attribute(part, "node")
            if not _defragment(part.node, mover, position, level + 1):
                return False
        position[level:] = [number]
        if mover.is_spent():
            return False
    return True
