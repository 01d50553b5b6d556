"""Finds the documents that match a query tree.

Each node is matched among the documents that its siblings have left, and cheap conditions go first. So a
selective tag spares most of the work of a phrase or a vector range.
"""

from __future__ import annotations

from typing import Any

from pyroaring import BitMap

from starling.cluster.search.bitmaps import bitmap_of
from starling.cluster.search.indexing.snapshot import Snapshot
from starling.cluster.search.indexing.stored_numbers import exactly_within
from starling.cluster.search.query.options import QueryOptions
from starling.cluster.search.query.tree import (
    And,
    Circle,
    FieldNode,
    Missing,
    Nearest,
    Node,
    Not,
    Optional,
    Or,
    Range,
    Tags,
    Term,
    VectorRange,
)
from starling.cluster.search.steps import Steps

_NO_IDS = BitMap()
_KEYS_PER_STEP = 2000
_NODE_BYTES = 400
_DISTANCE_BYTES = 130
_COSTS = {
    kind: cost
    for cost, kind in enumerate((Tags, Missing, Term, Range, Or, And, Not, Circle, VectorRange, Optional))
}


class Found:
    """`ids` is the result. `distances` has those of each vector condition, by its distance name.

    `matched` has the matches of those children of unions and optional terms that are of the `kept_kinds`.
    They are complete for the documents that all ancestors match. Nobody may change these sets.
    """

    __slots__ = ("distances", "ids", "kept_kinds", "matched")

    def __init__(self, kept_kinds: tuple[type[Node], ...]) -> None:
        self.ids, self.kept_kinds = _NO_IDS, kept_kinds
        self.distances: dict[bytes, dict[int, float]] = {}
        self.matched: dict[Node, BitMap] = {}


def find(
    snapshot: Snapshot, tree: Node, options: QueryOptions, kept_kinds: tuple[type[Node], ...] = ()
) -> Steps[Found]:
    among = None if options.in_keys is None else (yield from _ids_of(snapshot, options.in_keys))
    found = Found(kept_kinds)
    found.ids = snapshot.matches = yield from _match(snapshot, tree, among, found)
    snapshot.budget.hold_bitmap(found.ids)
    return found


def _ids_of(snapshot: Snapshot, keys: list[bytes]) -> Steps[BitMap]:
    ids = BitMap()
    for start in range(0, len(keys), _KEYS_PER_STEP):
        if start:
            yield
        ids.update(
            [id_ for id_ in map(snapshot.id_of, keys[start : start + _KEYS_PER_STEP]) if id_ is not None]
        )
    return ids & snapshot.live


def _cost(node: Node) -> int:
    return _COSTS.get(type(node), 0)


def _match(snapshot: Snapshot, node: Node, among: BitMap | None, found: Found) -> Steps[BitMap]:
    """Visits every node even if no candidate is left, so that errors do not depend on the data.

    None stands for all documents, since a reference to `snapshot.live` is valid only until the next yield.
    """
    if snapshot.unbuilt and isinstance(node, (Term, FieldNode)):
        snapshot.require(node.fields if isinstance(node, Term) else (node.name,))
    snapshot.budget.hold(_NODE_BYTES)
    ids = among
    if type(node) is And:
        for child in sorted(node.children, key=_cost):
            ids = yield from _match(snapshot, child, ids, found)
            yield
        if node.slop is not None and ids and snapshot.text is not None:
            ids = yield from snapshot.text.near(node, ids, snapshot.budget)
    elif type(node) is Or:
        ids = BitMap()
        for child in node.children:
            ids |= _noted(snapshot, child, (yield from _match(snapshot, child, among, found)), found)
            yield
    elif type(node) is Not:
        excluded = yield from _match(snapshot, node.child, among, found)
        ids = _candidates(snapshot, among) - excluded
    elif type(node) is Optional:
        _noted(snapshot, node.child, (yield from _match(snapshot, node.child, among, found)), found)
    elif type(node) is Missing:
        ids = _candidates(snapshot, among) & snapshot.missing(node.name)
    elif type(node) is Nearest or type(node) is VectorRange:
        ids = yield from _match_vectors(snapshot, node, among, found)
    elif isinstance(node, (Term, FieldNode)) and _candidates(snapshot, among):
        field: Any = snapshot.text if isinstance(node, Term) else snapshot.fields[node.name]
        unfiltered = _NO_IDS if field is None else (yield from field.match(node))
        ids = _candidates(snapshot, among) & unfiltered
        if type(node) is Range and (type(node.low) is int or type(node.high) is int):
            ids = yield from exactly_within(snapshot, node, ids)
    return _kept(snapshot, ids)


def _noted(snapshot: Snapshot, node: Node, ids: BitMap, found: Found) -> BitMap:
    """Tags have postings of their own."""
    if isinstance(node, found.kept_kinds) and type(node) is not Tags:
        found.matched[node] = ids
        snapshot.budget.hold_bitmap(ids)
    return ids


def _candidates(snapshot: Snapshot, among: BitMap | None) -> BitMap:
    return snapshot.live if among is None else among


def _kept(snapshot: Snapshot, among: BitMap | None) -> BitMap:
    """Like _candidates(), but the result stays valid."""
    return bitmap_of(snapshot.live) if among is None else among


def _match_vectors(
    snapshot: Snapshot, node: Nearest | VectorRange, among: BitMap | None, found: Found
) -> Steps[BitMap]:
    vectors: Any = snapshot.fields[node.name]  # Its class needs numpy.
    if isinstance(node, Nearest):
        among = yield from _match(snapshot, node.child, among, found)
        distances = yield from vectors.nearest(snapshot.keys, node, among, snapshot.budget)
    else:
        distances = yield from vectors.within(snapshot.keys, node, _kept(snapshot, among), snapshot.budget)
    if node.distance_name:
        hold = snapshot.budget.hold if found.distances else snapshot.budget.hold_result
        hold(len(distances) * _DISTANCE_BYTES)
        found.distances[node.distance_name] = distances
    return bitmap_of(distances)
