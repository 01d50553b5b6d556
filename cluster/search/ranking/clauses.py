"""Turns a query tree into clauses, which have the postings and weights that scores are computed from."""

from __future__ import annotations

from operator import attrgetter

from pyroaring import BitMap

from starling.cluster.search.indexing.snapshot import Snapshot
from starling.cluster.search.planner import Found
from starling.cluster.search.query.tree import And, Everything, Node, Not, Optional, Or, Tags, Term
from starling.cluster.search.ranking.scorers import Scorer
from starling.cluster.search.ranking.statistics import tag_hash, term_hash, word_hash
from starling.cluster.search.steps import Steps
from starling.cluster.search.text.occurrences import Part, Reader

_CLAUSE_BYTES = 800
_CLAUSE_WORK = 5


class Clause(Part):
    """One that needs no child adds to the score of every document in `ids`, as a word that occurs once."""

    def __init__(self, needed: int, weight: float) -> None:
        Part.__init__(self, needed)
        self.weight = weight
        self.count = 0
        """The live documents that have the word or tag. For other clauses, it is an estimate."""
        self.frequencies: list[tuple[BitMap, float]] = []
        """Those of a word, as from Terms.frequencies()."""
        self.words: list[Clause] = []
        """Those of a pattern, in order. As in Redis, only the first that a document has counts."""


class ClauseBuilder:
    def __init__(self, snapshot: Snapshot, found: Found, scorer: Scorer, reader: Reader) -> None:
        self._snapshot, self._matched, self._scorer, self._reader = snapshot, found.matched, scorer, reader
        self._budget, self.size_bytes = snapshot.budget, 0
        self._counts: dict[int, int] = snapshot.statistics.counts if snapshot.statistics else {}

    def build(self, node: Node, is_certain: bool) -> Steps[Clause]:
        """A node `is_certain` if it matches whenever its parent does."""
        clause = Clause(1, node.weight)
        if type(node) is Term:
            yield from self._add_words(clause, node)
        elif type(node) is Tags:
            yield from self._add_tags(clause, node, is_certain)
        elif type(node) is And or type(node) is Or:
            for child in node.children:
                clause.children.append((yield from self.build(child, type(node) is And)))
            _close_group(clause, node, self._scorer.reads_positions)
        else:
            clause.needed, clause.count = 0, self._scorer.documents
            if type(node) is Optional:
                clause.children.append((yield from self.build(node.child, False)))  # noqa: FBT003
            elif type(node) is Not or not (self._scorer.scores_conditions or type(node) is Everything):
                clause.weight = 0.0
        if not is_certain:
            clause.ids = self._matched.get(node)
        if self._should_yield():
            yield
        return clause

    def _should_yield(self) -> bool:
        """Call it once for each clause."""
        self._budget.hold_result(_CLAUSE_BYTES)
        self.size_bytes += _CLAUSE_BYTES
        return self._budget.should_yield(_CLAUSE_WORK)

    def _add_tags(self, whole: Clause, node: Tags, is_certain: bool) -> Steps[None]:
        for pattern in node.patterns:
            ids = yield from self._snapshot.fields[node.name].match(Tags(node.name, [pattern]))
            whole.children.append(clause := Clause(0, 1.0))
            self._weigh(clause, whole, ids, tag_hash(node.name, pattern) if self._counts else None)
            if not is_certain or len(node.patterns) > 1:
                clause.ids = ids
                if pattern.kind != "exact":  # Otherwise it belongs to the index.
                    self._budget.hold_bitmap(ids)
            if self._should_yield():
                yield

    def _add_words(self, whole: Clause, term: Term) -> Steps[None]:
        text, is_exact = self._snapshot.text, term.pattern.kind == "exact"
        if text is None:
            return
        variants = text.variants(term) if is_exact else (yield from text.expand(term))
        if not is_exact:
            # The words refer to this child. If that were `whole`, only the garbage collector could free them.
            whole.children.append(Clause(1, 0.0))
        for rank, (words, is_stem) in enumerate(variants, 1):
            clause = self._word(whole, words, is_stem, term)
            if is_exact:
                whole.children.append(clause)
            else:
                clause.pattern, clause.rank = whole.children[0], rank
                whole.words.append(clause)
            if self._should_yield():
                yield
        if self._counts:
            whole.count = self._counts.get(term_hash(term), whole.count)

    def _word(self, whole: Clause, words: tuple[bytes, ...], is_stem: bool, term: Term) -> Clause:
        """As in Redis, a word that matches also counts in the fields that the query does not name."""
        assert self._snapshot.text is not None
        clause, corpus, fields = Clause(1, 1.0), self._snapshot.text.corpus, term.fields
        clause.fields, clause.is_stem = fields, is_stem
        corpus.watch(self._reader, words, clause)
        clause.frequencies = corpus.frequencies(words, is_stem)
        everywhere = corpus.postings(words, None, is_stem)
        self._weigh(clause, whole, everywhere, word_hash(term, words, is_stem) if self._counts else None)
        if fields is not None and (named := corpus.postings(words, fields, is_stem)) is not everywhere:
            clause.ids = named
            if len(words) > 1 or len(fields) > 1:
                self._budget.hold_bitmap(named)
        return clause

    def _weigh(self, clause: Clause, whole: Clause, postings: BitMap, name: int | None) -> None:
        """A word that was written after the shards had counted is not in their statistics."""
        count = None if name is None else self._counts.get(name)
        if count is None:
            count = postings.intersection_cardinality(self._snapshot.live)
        clause.count = min(count, self._scorer.documents)
        clause.weight = self._scorer.idf(clause.count)
        whole.count += clause.count


def _close_group(clause: Clause, node: And | Or, reads_positions: bool) -> None:
    counts = list(map(attrgetter("count"), clause.children))
    clause.count = sum(counts)
    if type(node) is And:
        clause.needed, clause.count = len(counts), min(counts, default=0)
        if reads_positions and not node.is_in_order:
            clause.children.sort(key=attrgetter("count"))  # Redis measures distances in this order.
