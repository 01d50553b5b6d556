"""The scorers, which rank the documents that a query has found. Their statistics count only live ones."""

from __future__ import annotations

from collections.abc import Sequence
from heapq import heapreplace
from math import frexp, inf, log1p
from operator import attrgetter
from struct import Struct
from typing import TYPE_CHECKING, Any

from pyroaring import BitMap

from starling.cluster.search.query.tree import And, Everything, Nearest, Node, Not, Optional, Or, Tags, Term
from starling.cluster.search.steps import Steps
from starling.cluster.search.text.occurrences import Part, Reader, spread

if TYPE_CHECKING:
    from starling.cluster.search.indexing.snapshot import Snapshot
    from starling.cluster.search.planner import Found

SCORERS = ("BM25STD", "BM25", "TFIDF", "TFIDF.DOCNORM", "DISMAX", "DOCSCORE")
"""The first is the default."""

_BM25STD, _BM25, _TFIDF, _DOCNORM, _DISMAX = range(5)
_SINGLE = Struct("f")
_PRUNED_MAX = 10_000
"""So many scores can be compared in one step."""


def _single(number: float) -> float:
    """Rounds to single precision, in which Redis keeps its constants and a document's score."""
    return float(_SINGLE.unpack(_SINGLE.pack(number))[0])


_K1 = _single(1.2)
_K1_PLUS_1 = _single(2.2)
LENGTH_SHARE = 0.75
"""The parameter b of BM25STD, as in Redis 8. RediSearch 2.10 has 0.5."""


def scores(
    snapshot: Snapshot, tree: Node, found: Found, ids: BitMap, scorer: str, best: int = 0
) -> Steps[dict[int, float] | float]:
    """Returns the scores of some of the ids that were found, or one number if they cannot differ.

    If only so many of the `best` matter, it leaves out most others. Nobody may change `ids` meanwhile.
    """
    if scorer == "DOCSCORE" or not ids:
        return _single(snapshot.schema.score)
    scoring = _Scoring(snapshot, found, ids, SCORERS.index(scorer), best)
    return (yield from scoring.run(tree.child if isinstance(tree, Nearest) else tree))


class _Scoring:
    def __init__(self, snapshot: Snapshot, found: Found, ids: BitMap, scorer: int, best: int) -> None:
        self._snapshot, self._matched, self._ids, self._scorer = snapshot, found.matched, ids, scorer
        self._unfiltered = found.unfiltered
        self._text: Any = snapshot.text
        self._corpus: Any = None if self._text is None else self._text.corpus
        self._reader = Reader([], [], bytearray(), {}) if self._corpus is None else self._corpus.reader()
        self._reader.is_for_scores = True
        self._reader.needs_positions = scorer not in (_BM25STD, _DISMAX)
        self._documents = len(snapshot.live)
        self._average = 0.0
        if self._corpus is not None:
            self._average = self._corpus.total_length(snapshot.live) / self._documents
        self._factor = _single(snapshot.schema.score)
        self._share = LENGTH_SHARE
        self._damping = _K1 * (0.5 + 0.5 * self._average) if scorer == _BM25 else _K1
        self._parts = self._bounded_from = 0
        self._highest, self._floor = [0.0] * best if best < len(ids) else [], 0.0
        """A heap of the best scores so far, and the lowest of them."""
        self._hopeful_length = -1
        """Up to this length, the ceiling is known to reach the floor."""
        self._varies = False
        """Whether the documents differ in the parts that they match."""

    def run(self, tree: Node) -> Steps[dict[int, float] | float]:
        root = yield from self._part(tree)
        if not self._varies and not self._reader.watched:
            score = self._score(root, self._ids.min())
            if not score or not self._average or self._scorer in (_BM25, _DISMAX):
                return score
        by_id: dict[int, float] = {}
        ids, at = self._ordered_ids(), 0
        while (at := self._step(root, ids, at, by_id)) < len(ids):
            yield
        if self._highest and len(by_id) < _PRUNED_MAX:
            return {id_: score for id_, score in by_id.items() if score >= self._floor}
        return by_id

    def _ordered_ids(self) -> Sequence[int]:
        """Those to which the ceiling does not apply come first. Their rare words raise the floor early."""
        if self._reader.unbounded is None or not self._highest:
            return self._ids.to_array()
        first = self._ids & self._reader.unbounded
        self._bounded_from = len(first)
        return first.to_array() + (self._ids - first).to_array()

    def _step(self, root: Part, ids: Sequence[int], start: int, by_id: dict[int, float]) -> int:
        """Returns the position in `ids` at which the next step starts."""
        for at in range(start, len(ids)):
            id_ = self._reader.id_at(ids, at)
            if not self._reader.is_hopeless(id_):
                self._rank(root, id_, by_id, is_bounded=at >= self._bounded_from)
            if self._reader.ends_step():
                return at + 1
        return len(ids)

    def _rank(self, root: Part, id_: int, by_id: dict[int, float], is_bounded: bool) -> None:
        score = self._score(root, id_)
        self._reader.work += 3 * self._parts
        if score >= self._floor:
            by_id[id_] = score
            if score > self._floor and self._highest:
                heapreplace(self._highest, score)
                self._floor, self._hopeful_length = self._highest[0], -1
        elif is_bounded and self._scorer == _BM25STD and self._average:
            length = self._corpus.length(id_)
            if self._hopeful_length < length < self._reader.hopeless_length:
                # The margin exceeds any rounding error.
                if self._ceiling(root, self._damping_at(length)) * self._factor * 1.000001 < self._floor:
                    self._reader.hopeless_length = length
                else:
                    self._hopeful_length = length

    def _ceiling(self, part: Part, damping: float) -> float:
        """Returns a bound on _sum() for BM25STD, and sets the bits with which a document can exceed it."""
        total = 0.0
        for child in part.children:
            total += self._ceiling(child, damping)
        if not part.children:
            self._reader.hopeful_bits |= part.bits
            frequency = part.words if part.needed else 1
            total = (part.common_idf or part.idf) * frequency * _K1_PLUS_1 / (frequency + damping)
        return part.weight * total

    def _damping_at(self, length: float) -> float:
        return _K1 * (1 - self._share + self._share * length / self._average)

    def _part(self, node: Node) -> Steps[Part]:
        matched = self._matched.get(node)
        if not matched:
            return Part([], 1, 0.0)
        self._parts += 1
        if isinstance(node, Term):
            part: Part = yield from self._text.term_part(node, self._reader, self._weigh)
            return part
        if isinstance(node, Tags):
            return (yield from self._tags_part(node))
        if isinstance(node, (And, Or)):
            return (yield from self._group_part(node))
        part = Part([], 0, node.weight)
        part.count = self._documents
        if isinstance(node, Optional):
            part.children.append((yield from self._part(node.child)))
        elif isinstance(node, Not) or (self._scorer == _BM25STD and not isinstance(node, Everything)):
            part.weight = 0.0
        self._restrict(part, matched)
        return part

    def _group_part(self, node: And | Or) -> Steps[Part]:
        part = Part([], 1, node.weight)
        for child in node.children:
            part.children.append((yield from self._part(child)))
            yield
        counts = [each.count for each in part.children]
        part.count = sum(counts)
        if isinstance(node, And):
            part.needed, part.count = len(counts), min(counts, default=0)
            if not node.is_in_order:
                part.children.sort(key=attrgetter("count"))  # Redis measures distances in this order.
            if node.slop is not None:
                self._restrict(part, self._matched[node])
        return part

    def _tags_part(self, node: Tags) -> Steps[Part]:
        field: Any = self._snapshot.fields[node.name]
        whole = Part([], 1, node.weight)
        for pattern in node.patterns:
            if len(node.patterns) == 1:
                ids = self._unfiltered[node]
            else:
                yield
                ids = yield from field.match(Tags(node.name, [pattern]))
            part = Part([], 0, 1.0)
            self._weigh(part, ids)
            whole.count += part.count
            if ids.intersect(self._ids):
                self._restrict(part, ids)
                whole.children.append(part)
                self._parts += 1
        return whole

    def _restrict(self, part: Part, ids: BitMap) -> None:
        if not self._ids.issubset(ids):
            part.ids, self._varies = ids & self._ids, True

    def _weigh(self, part: Part, postings: BitMap) -> None:
        part.count = count = postings.intersection_cardinality(self._snapshot.live)
        if self._scorer == _BM25STD:
            part.idf = log1p((self._documents - count + 0.5) / (count + 0.5))
        else:
            part.idf = frexp(1 + (self._documents + 1) / max(count, 1))[1] - 1

    def _score(self, root: Part, id_: int) -> float:
        self._reader.read(id_)
        if not root.matches(id_):
            return 0.0
        length = self._corpus.length(id_) if self._average else 0.0
        if self._scorer == _BM25STD and self._average:
            self._damping = self._damping_at(length)
        score = self._sum(root, id_)
        if self._scorer != _DISMAX:
            score *= self._factor
        if not score > 0:  # Also NaN, which cannot be sorted.
            return 0.0
        if self._scorer in (_TFIDF, _DOCNORM):
            if not length:
                return inf
            score /= self._corpus.top_frequency(id_, self._reader) if self._scorer == _TFIDF else length
        return score / spread(root, id_) if self._reader.needs_positions else score

    def _sum(self, part: Part, id_: int) -> float:
        frequency, total = part.frequency, 0.0
        if part.children:
            takes_best = self._scorer == _DISMAX and part.needed == 1
            for child in part.children:
                if child.found_in == id_:
                    score = self._sum(child, id_)
                    total = max(total, score) if takes_best else total + score
        elif self._scorer == _BM25STD:
            total = part.idf * frequency * _K1_PLUS_1 / (frequency + self._damping)
        elif self._scorer == _BM25:
            total = part.idf * frequency / (frequency + self._damping)
        else:
            total = frequency if self._scorer == _DISMAX else part.idf * frequency
        return part.weight * total
