"""Computes scores for a block of ids at a time. Each clause adds to those of its own documents."""

from __future__ import annotations

from array import array
from collections.abc import MutableSequence, Sequence
from math import tanh
from operator import add

from pyroaring import BitMap

from starling.cluster.search.bitmaps import block_of
from starling.cluster.search.indexing.snapshot import Snapshot
from starling.cluster.search.planner import Found
from starling.cluster.search.query.tree import Nearest, Node
from starling.cluster.search.ranking.clauses import Clause, ClauseBuilder
from starling.cluster.search.ranking.scorers import BY_NAME, Scorer, single
from starling.cluster.search.steps import Steps
from starling.cluster.search.text.corpus import Corpus

BLOCK_IDS = 8192
_IDS_PER_WORD = 16
"""Each block costs some time for every word, so a query with many gets larger blocks."""
_BLOCK_BYTES_PER_ID = 48
_SCORE_BYTES = 120
_IDS_PER_WORK = 64
_TANH_FACTOR = 4
_ZERO, _ZERO_ID = array("d", [0.0]), array("I", [0])
_NO_TEXT = Corpus("english", frozenset())


class Ranking:
    def __init__(self, snapshot: Snapshot, scorer: str) -> None:
        """The snapshot must have documents."""
        self._snapshot, self._budget, self._is_constant = snapshot, snapshot.budget, scorer not in BY_NAME
        self._name = scorer
        self._corpus = _NO_TEXT if snapshot.text is None else snapshot.text.corpus
        if snapshot.statistics and snapshot.statistics.documents:
            documents, total_length = snapshot.statistics.documents, snapshot.statistics.total_length
        else:
            documents = len(snapshot.live)
            total_length = 0 if snapshot.text is None else self._corpus.total_length(snapshot.live)
        self._scorer = BY_NAME.get(scorer, Scorer)(documents, total_length / documents)
        self._reader = self._corpus.reader(is_for_scores=True)
        self._root, self._size_bytes, self.block_ids = Clause(1, 0.0), 0, BLOCK_IDS

    def prepare(self, tree: Node, found: Found) -> Steps[None]:
        if not self._is_constant:
            builder = ClauseBuilder(self._snapshot, found, self._scorer, self._reader)
            self._root = yield from builder.build(tree.child if type(tree) is Nearest else tree, True)  # noqa: FBT003
            self.block_ids = max(BLOCK_IDS, _IDS_PER_WORD * self._reader.watched)
            self._budget.hold_result(block_bytes := min(len(found.ids), self.block_ids) * _BLOCK_BYTES_PER_ID)
            self._size_bytes = builder.size_bytes + block_bytes

    def close(self) -> None:
        """Call it just before dropping the ranking."""
        self._budget.hold_result(-self._size_bytes)

    def scores_by_id(self, ids: BitMap) -> Steps[dict[int, float]]:
        self._budget.hold_result(len(ids) * _SCORE_BYTES)
        by_id: dict[int, float] = {}
        for start in range(0, len(ids), self.block_ids):
            block = block_of(ids, start, self.block_ids)
            by_id.update(zip(block, (yield from self.scores(block)), strict=True))
            yield
        return by_id

    def scores(self, ids: BitMap) -> Steps[Sequence[float]]:
        """Takes up to `block_ids` of the matches, each only once, and returns their scores in order."""
        factor = 1.0 if self._scorer.takes_best else single(self._snapshot.schema.score)
        if self._is_constant:
            return array("d", [0.0 if self._name == "HAMMING" else factor]) * len(ids)
        scores = _ZERO * len(ids)
        if not self._root.weight > 0:  # Such as a range, which adds nothing.
            return scores
        block = _Block(ids, self._corpus.lengths, self._scorer)
        yield from self._add(self._root, block, ids, factor, scores)
        at = 0
        while self._scorer.reads_positions and (at := self._normalize(block, scores, at)) < len(ids):
            yield
        if self._name == "BM25STD.TANH":
            return array("d", [tanh(each / _TANH_FACTOR) for each in scores])
        return scores

    def _add(
        self, clause: Clause, block: _Block, among: BitMap, weight: float, scores: array[float]
    ) -> Steps[None]:
        weight *= clause.weight
        if not weight > 0 or not (among := among if clause.ids is None else among & clause.ids):
            return
        if self._scorer.takes_best and clause.needed == 1 and len(clause.children) > 1:
            yield from self._add_best(clause, block, among, weight, scores)
        elif clause.children and not clause.words:
            for child in clause.children:
                yield from self._add(child, block, among, weight, scores)  # type: ignore[arg-type]
        elif clause.needed:
            block.pattern += 1
            for word in clause.words:
                some = among if word.ids is None else among & word.ids
                if self._budget.should_yield(block.add_word(word, some, weight * word.weight, scores)):
                    yield
            block.add_word(clause, among, weight, scores)
        else:
            block.add_condition(among, weight, scores)
        if self._budget.should_yield(1 + len(among) // _IDS_PER_WORK):
            yield

    def _add_best(
        self, clause: Clause, block: _Block, among: BitMap, weight: float, scores: array[float]
    ) -> Steps[None]:
        self._budget.hold(16 * len(scores))
        best = _ZERO * len(scores)
        for child in clause.children:
            one = _ZERO * len(scores)
            yield from self._add(child, block, among, weight, one)  # type: ignore[arg-type]
            best = array("d", map(max, best, one))
            if self._budget.should_yield(len(scores) // 16):
                yield
        scores[:] = array("d", map(add, scores, best))
        self._budget.free(16 * len(scores))

    def _normalize(self, block: _Block, scores: MutableSequence[float], start: int) -> int:
        """Does one step, and returns the position at which the next starts."""
        for at in range(start, len(scores)):
            id_ = self._reader.id_at(block.ids, at)
            if scores[at]:
                self._reader.read(id_)
                self._root.matches(id_)
                scores[at] = self._scorer.normalized(scores[at], id_, self._root, self._reader)
            if self._reader.ends_step():
                return at + 1
        return len(scores)


class _Block:
    """Some ids in order, and by their position what add_word() needs."""

    def __init__(self, ids: BitMap, lengths: Sequence[float], scorer: Scorer) -> None:
        self.ids, self._scorer = ids.to_array(), scorer
        self._lengths, self._frequencies = _ZERO * len(ids), _ZERO * len(ids)
        self._touched = _ZERO_ID * len(ids)
        """The positions whose frequencies are not 0."""
        self._counted_for, self.pattern = _ZERO_ID * len(ids), 0
        """The number of the last pattern that has added to each score, and that of the present one."""
        self._gather(lengths)

    def _gather(self, lengths: Sequence[float]) -> None:
        for at in range(len(self.ids)):
            if self.ids[at] < len(lengths):
                self._lengths[at] = lengths[self.ids[at]]

    def add_word(self, word: Clause, among: BitMap, weight: float, scores: array[float]) -> int:
        """Returns the work."""
        touched = 0
        for ids, amount in word.frequencies:
            if hits := ids & among:
                touched = self._count(self._array_of(hits), amount, touched)
        if touched:
            self._score(touched, weight, scores)
        return 2 + touched // _IDS_PER_WORK

    def add_condition(self, among: BitMap, weight: float, scores: array[float]) -> None:
        self.pattern += 1
        self._score(self._count(self._array_of(among), 1.0, 0), weight, scores)

    def _array_of(self, ids: BitMap) -> Sequence[int]:
        return self.ids if len(ids) == len(self.ids) else ids.to_array()

    def _count(self, hits: Sequence[int], amount: float, touched: int) -> int:
        """Adds to the frequencies of some of the ids. Returns the new number of touched positions."""
        ids, frequencies, at = self.ids, self._frequencies, 0
        for index in range(len(hits)):
            span = 8
            while at + span < len(ids) and ids[at + span] <= hits[index]:
                at, span = at + span, 2 * span
            while span > 8:
                span //= 2
                if at + span < len(ids) and ids[at + span] <= hits[index]:
                    at += span
            while ids[at] != hits[index]:
                at += 1
            if not frequencies[at]:
                self._touched[touched] = at
                touched += 1
            frequencies[at] += amount
            at += 1
        return touched

    def _score(self, touched: int, weight: float, scores: MutableSequence[float]) -> None:
        for index in range(touched):
            at = self._touched[index]
            if self._counted_for[at] != self.pattern:
                self._counted_for[at] = self.pattern
                scores[at] += weight * self._scorer.word(self._frequencies[at], self._lengths[at])
            self._frequencies[at] = 0.0
