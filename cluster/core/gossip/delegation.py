"""Divides the recipients of a gossip message (a rumor) among forwarders, which forms a broadcast tree.

A *duty* is the set of members that a node is responsible for sending a rumor to. In a small cluster it is a
list of ids. In a large one it is a range of the ring of sorted ids, which two ids describe however many
members it contains. A node splits its duty into one part per forwarder. The first member of each part is the
forwarder, and the rest of the part becomes the forwarder's duty. Each member therefore receives the rumor
once, within a logarithmic number of hops.

A range is bounded by ids rather than list indexes. Nodes with different member lists may split it
differently, but each sends only within the range and reaches every member that it knows there.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Callable, Sequence
from itertools import pairwise
from typing import TypeAlias

from starling.protocol.values import value


@value
class Names:
    """The recipients of a gossip message, as a list of node ids in sending order."""

    ids: tuple[str, ...]


@value
class Arc:
    """The recipients of a gossip message, as a range of the sorted node ids that may wrap around.

    The range runs from `after` (exclusive) to `until` (inclusive), and is empty if the two are equal.
    """

    after: str
    until: str


@value
class Ring:
    """All members as the recipients of a gossip message, in id order from an index that `seed` determines.

    Nodes that start to gossip the same update use the same seed, so they choose the same forwarders.
    """

    seed: int


Duty: TypeAlias = Names | Arc | Ring
Part: TypeAlias = tuple[str, Names | Arc]
"""The id of a node that forwards a gossip message, and the members that it must forward the message to."""


def split(
    duty: Duty,
    parts: int,
    member_ids: Sequence[str],
    can_forward: Callable[[str], bool],
    is_leaf: Callable[[str], bool] = lambda _: False,
) -> list[Part]:
    """Splits the recipients of a gossip message (`duty`) into at most `parts` groups of about equal size.

    Returns each group as its first member, which forwards the message, and the rest. `member_ids` must be
    sorted. A member for which the `can_forward` callback is false (this node, or a failing one) is skipped in
    favor of the next. If `is_leaf` is true for it, it is returned as well, with no members to forward to.
    """
    if isinstance(duty, Names):
        forwarders = [node_id for node_id in duty.ids if can_forward(node_id)]
        leaves = [
            (node_id, Names(())) for node_id in duty.ids if is_leaf(node_id) and not can_forward(node_id)
        ]
        return [*_split_names(forwarders, parts), *leaves]
    start, count = _span(duty, member_ids)
    result: list[Part] = []
    for part in range(parts):
        first, end = count * part // parts, count * (part + 1) // parts
        while first < end and not can_forward(node_id := member_ids[(start + first) % len(member_ids)]):
            if is_leaf(node_id):
                result.append((node_id, Arc(node_id, node_id)))
            first += 1
        if first < end:
            forwarder = member_ids[(start + first) % len(member_ids)]
            result.append((forwarder, Arc(forwarder, member_ids[(start + end - 1) % len(member_ids)])))
    return result


def _split_names(ids: list[str], parts: int) -> list[Part]:
    bounds = [len(ids) * part // parts for part in range(parts + 1)]
    chunks = [ids[first:end] for first, end in pairwise(bounds) if first < end]
    return [(chunk[0], Names(tuple(chunk[1:]))) for chunk in chunks]


def _span(duty: Arc | Ring, member_ids: Sequence[str]) -> tuple[int, int]:
    """Returns the index in `member_ids` at which the range of recipients `duty` starts, and its size."""
    if isinstance(duty, Ring):
        return duty.seed % len(member_ids), len(member_ids)
    start = bisect_right(member_ids, duty.after)
    count = bisect_right(member_ids, duty.until) - start
    return start, count if duty.after <= duty.until else count + len(member_ids)


def covers(outer: Arc, inner: Arc) -> bool:
    """Returns whether the range of node ids `outer` contains all of `inner`. Ranges may wrap around."""
    return _lies_in(outer, inner.after) and _lies_in(outer, inner.until) and not _wraps(outer, inner)


def _lies_in(arc: Arc, node_id: str) -> bool:
    if arc.after <= arc.until:
        return arc.after <= node_id <= arc.until
    return node_id >= arc.after or node_id <= arc.until


def _wraps(outer: Arc, inner: Arc) -> bool:
    """Returns whether the id range `inner` wraps past the start of the range `outer`, on the ring of sorted
    node ids.

    If so, `outer` does not contain all of `inner`, even if it contains both ends of `inner`.
    """
    return _ring_order(outer.after, inner.after) > _ring_order(outer.after, inner.until)


def _ring_order(origin: str, node_id: str) -> tuple[bool, str]:
    """Returns a sort key that orders node ids upward from `origin`, wrapping around after the greatest id."""
    return node_id < origin, node_id
