"""Runs the two queries of FT.HYBRID on a snapshot."""

from __future__ import annotations

from itertools import islice
from typing import TYPE_CHECKING, Any, Final

from starling.cluster.search.aggregation.values import ID, Row, printable
from starling.cluster.search.bitmaps import bitmap_of
from starling.cluster.search.collecting.sorting import highest_scores
from starling.cluster.search.hybrid.request import KEY, Hybrid
from starling.cluster.search.planner import find
from starling.cluster.search.query.parser import parse_query
from starling.cluster.search.query.tree import Nearest, Node, Tags, VectorNode, VectorRange
from starling.cluster.search.ranking.counting import needs_statistics, scored_nodes
from starling.cluster.search.ranking.scorers import scored_kinds
from starling.cluster.search.ranking.scoring import Ranking
from starling.cluster.search.steps import Steps
from starling.cluster.spec.errors import CommandError

if TYPE_CHECKING:
    from starling.cluster.search.indexing.snapshot import Snapshot
    from starling.cluster.search.schema import Schema

TEXT_SCORE, DISTANCE = b"\0score", b"\0distance"
"""A row has these until the fusion, if that query has found its document."""
ROW_BYTES: Final = 700


def tie_rank(key: bytes) -> bytes:
    """Ties change fused scores. Redis prefers the older document, so doc:9 comes before doc:10 here too."""
    return len(key).to_bytes(4) + key


class _TieRanks:
    def __init__(self, keys: list[bytes]) -> None:
        self._keys = keys

    def __getitem__(self, id_: int) -> bytes:
        return tie_rank(self._keys[id_])


def _parsed(query: bytes, hybrid: Hybrid, schema: Schema) -> Node:
    tree = parse_query(query, schema, hybrid.request.options)
    for node in scored_nodes(tree):
        if isinstance(node, VectorNode):
            raise CommandError("Vector expressions are not allowed in the SEARCH or FILTER of FT.HYBRID")
        if isinstance(node, Tags) and node.weight == 1:
            node.weight = 0.0  # As in Redis, a tag is only a filter here, unless it has a $weight.
    return tree


def scored_tree(hybrid: Hybrid, schema: Schema) -> Node | None:
    """Returns the text query if its scores need the statistics of all shards."""
    tree = _parsed(hybrid.text.query, hybrid, schema)
    return tree if needs_statistics(tree, hybrid.request.options.scorer, is_shown=True) else None


def candidates(snapshot: Snapshot, hybrid: Hybrid) -> Steps[list[Row]]:
    """Returns a row for each of the best documents of either query."""
    text, among = (_parsed(each.query, hybrid, snapshot.schema) for each in (hybrid.text, hybrid.vector))
    ranks: Any = _TieRanks(snapshot.keys)
    distances = yield from _nearest(snapshot, hybrid, among, ranks)
    scores = yield from _best(snapshot, hybrid, text, ranks)
    rows: dict[int, Row] = {}
    for name, found in ((TEXT_SCORE, scores), (DISTANCE, distances)):
        for id_, value in found:
            rows.setdefault(id_, {ID: float(id_), KEY: snapshot.keys[id_]})[name] = float(value)
            snapshot.budget.hold(ROW_BYTES)
            if snapshot.budget.should_yield(1):
                yield
    snapshot.matches = bitmap_of(rows)
    return list(rows.values())


def _best(snapshot: Snapshot, hybrid: Hybrid, tree: Node, ranks: Any) -> Steps[list[tuple[int, float]]]:
    options = hybrid.request.options
    found = yield from find(snapshot, tree, options, scored_kinds(options.scorer))
    if not found.ids or not hybrid.text.count:
        return []
    ranking = Ranking(snapshot, options.scorer)
    yield from ranking.prepare(tree, found)
    rows = yield from highest_scores(ranks, found.ids, hybrid.text.count, ranking, snapshot.budget)
    ranking.close()
    return [(id_, -negated) for negated, _, id_ in rows]


def _nearest(snapshot: Snapshot, hybrid: Hybrid, tree: Node, ranks: Any) -> Steps[list[tuple[int, float]]]:
    name, count = hybrid.field_name, hybrid.vector.count
    field = snapshot.field(name)
    if field is None or field.vector is None:
        raise CommandError(f"Expected a VECTOR field `{printable(name)}`")
    snapshot.require((name,))
    attributes = hybrid.attributes
    if field.vector.algorithm != "HNSW":  # redisvl sends these for any index.
        attributes = {
            key: value for key, value in attributes.items() if key not in (b"EF_RUNTIME", b"EPSILON")
        }
    among = (yield from find(snapshot, tree, hybrid.request.options)).ids
    vectors: Any = snapshot.fields[name]  # Its class needs numpy.
    node: VectorNode
    if hybrid.radius is None:
        search, node = vectors.nearest, Nearest(name, hybrid.blob, attributes, b"", count, tree)
    else:
        search, node = vectors.within, VectorRange(name, hybrid.blob, attributes, b"", hybrid.radius)
    distances = yield from search(ranks, node, among, snapshot.budget)
    return list(islice(distances.items(), min(count, len(distances))))
