"""Counts one shard's part of the statistics that a query's scores need."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress

from starling.cluster.search.indexing.snapshot import Snapshot
from starling.cluster.search.query.tree import And, Nearest, Node, Optional, Or, Tags, Term
from starling.cluster.search.ranking.scorers import BY_NAME, DisMax
from starling.cluster.search.ranking.statistics import (
    Statistics,
    tag_hash,
    term_hash,
    word_hash,
)
from starling.cluster.search.steps import Steps
from starling.cluster.spec.errors import CommandError

_WORD_WORK = 5


def scored_nodes(tree: Node) -> Iterator[Node]:
    """Leaves out what is negated."""
    nodes = [tree]
    while nodes:
        yield (node := nodes.pop())
        if isinstance(node, (And, Or)):
            nodes += node.children
        elif isinstance(node, (Optional, Nearest)):
            nodes.append(node.child)


def needs_statistics(tree: Node, scorer: str, *, is_shown: bool) -> bool:
    """The order of a query without words means nothing, so it is not worth another round."""
    if BY_NAME.get(scorer, DisMax) is DisMax:
        return False
    return is_shown or Term in map(type, scored_nodes(tree))


def encoded_statistics(tree: Node, snapshot: Snapshot) -> Steps[bytes]:
    length = 0.0 if snapshot.text is None else snapshot.text.corpus.total_length(snapshot.live)
    statistics = Statistics(snapshot.budget, len(snapshot.live), length)
    snapshot.needed = snapshot.live  # Without a reader, no changed document is kept.
    for node in scored_nodes(tree):
        if isinstance(node, Term):
            snapshot.require(node.fields)
            yield from _count_term(snapshot, node, statistics)
        elif isinstance(node, Tags):
            snapshot.require((node.name,))
            for pattern in node.patterns:
                ids = yield from snapshot.fields[node.name].match(Tags(node.name, [pattern]))
                statistics.set(tag_hash(node.name, pattern), ids.intersection_cardinality(snapshot.live))
                if snapshot.budget.should_yield(_WORD_WORK):
                    yield
    return (yield from statistics.encode())


def _count_term(snapshot: Snapshot, term: Term, statistics: Statistics) -> Steps[None]:
    text = snapshot.text
    if text is None:
        return
    own = text.variants(term) if term.pattern.kind == "exact" else list((yield from text.expand(term)))
    variants = own
    if term.pattern.kind != "exact" and term.fields is not None:
        # A word counts in all fields, and another shard may have it in a field that the term names.
        with suppress(CommandError):
            variants = list((yield from text.expand(Term(term.pattern))))
    for words, is_stem in variants:
        ids = text.corpus.postings(words, None, is_stem)
        statistics.set(word_hash(term, words, is_stem), ids.intersection_cardinality(snapshot.live))
        if snapshot.budget.should_yield(_WORD_WORK):
            yield
    statistics.set(term_hash(term), sum(statistics.counts.get(word_hash(term, *each), 0) for each in own))
