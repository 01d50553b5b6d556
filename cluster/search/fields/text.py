"""TEXT fields. Each has its own postings, and they share a corpus."""

from __future__ import annotations

from collections.abc import Iterator
from itertools import groupby
from typing import TypeAlias

from pyroaring import BitMap

from starling.cluster.search.bitmaps import united
from starling.cluster.search.budget import Budget
from starling.cluster.search.fields.base import FieldIndex
from starling.cluster.search.fields.json_values import scalars
from starling.cluster.search.query.tree import And, Node, Optional, Or, Pattern, Term
from starling.cluster.search.schema import Field, Schema
from starling.cluster.search.steps import Steps, interruptible
from starling.cluster.search.text.corpus import Corpus
from starling.cluster.search.text.occurrences import Part, Reader, Section
from starling.cluster.search.text.terms import Terms
from starling.cluster.search.text.vocabulary import stem_of
from starling.cluster.search.words import folded_words
from starling.cluster.store.json.scalars import unquoted

_MAX_WEIGHT = 2.0**24
_WATCHED_BYTES = 200

Variant: TypeAlias = tuple[tuple[bytes, ...], bool]
"""Some words that count as one, and whether they count only in fields with stemming."""


class TextField(FieldIndex):
    """The first field also sweeps and counts the corpus."""

    def __init__(self, corpus: Corpus, field: Field, *, is_first: bool) -> None:
        self._corpus, self._is_first = corpus, is_first
        self.terms = Terms()
        weight = min(max(field.weight, 0.0), _MAX_WEIGHT)
        self.is_stemmed = "NOSTEM" not in field.flags
        self._number = corpus.add_field(Section(field.name, weight, self.is_stemmed), self.terms)
        self._keeps_empty = "INDEXEMPTY" in field.flags

    def from_hash(self, value: bytes) -> list[bytes]:
        return [value]

    def from_json(self, matches: list[bytes]) -> list[bytes] | None:
        return [unquoted(text) for text in interruptible(scalars(matches, "string"))] or None

    def add(self, id_: int, prepared: list[bytes]) -> None:
        self._corpus.add(self._number, id_, prepared, self._keeps_empty)

    def sweep(self, dead: BitMap) -> Steps[None]:
        if self._is_first:
            yield from self._corpus.sweep(dead)
        yield from self.terms.sweep(dead, self._corpus.release_word)
        self._corpus.vocabulary.shrink()

    def records(self) -> int:
        return self.terms.postings.records

    def bitmap_bytes(self) -> int:
        return self.terms.bitmap_bytes()

    def memory_bytes(self) -> int:
        return self.terms.memory_bytes() + (self._corpus.memory_bytes() if self._is_first else 0)


class TextIndex:
    def __init__(self, schema: Schema) -> None:
        self.corpus, self._is_turkish = Corpus(schema.language, schema.folded_stopwords), schema.is_turkish
        self.vocabulary = self.corpus.vocabulary
        self._fields: dict[bytes, TextField] = {}

    def field_index(self, field: Field) -> TextField:
        if field.name not in self._fields:
            self._fields[field.name] = TextField(self.corpus, field, is_first=not self._fields)
        return self._fields[field.name]

    def _fields_of(self, term: Term) -> list[TextField]:
        return [field for name, field in self._fields.items() if term.fields is None or name in term.fields]

    def variants(self, term: Term) -> list[Variant]:
        """Returns what a plain word matches: itself, the forms of its stem, and the stem."""
        word = folded_words(term.pattern.text, self._is_turkish)
        variants: list[Variant] = [((word,), False)]
        if term.language is not None and [field for field in self._fields_of(term) if field.is_stemmed]:
            stem = stem_of(word, term.language)
            if forms := self.corpus.vocabulary.forms.get(stem):
                variants.append((forms, True))
            if stem != word:
                variants.append(((stem,), False))
        return variants

    def expand(self, term: Term) -> Steps[Iterator[Variant]]:
        """Like variants(), for a pattern. The words are in order."""
        words: list[bytes] = []
        for field in self._fields_of(term):
            words += yield from field.terms.expand(self._folded(term.pattern))
        return (((word,), False) for word, _ in groupby(sorted(words)))

    def match(self, term: Term) -> Steps[BitMap]:
        """Like FieldIndex.match()."""
        found = []
        if term.pattern.kind == "exact":
            for words, is_stem in self.variants(term):
                found.append(self.corpus.postings(words, term.fields, is_stem))
        else:
            for field in self._fields_of(term):
                expanded = yield from field.terms.expand(self._folded(term.pattern))
                ids = yield from field.terms.union(expanded)
                found = [united([*found, ids])]
        return united(found)

    def _phrase_part(self, node: Node, reader: Reader) -> Steps[Part]:
        """Only words have positions, so any other condition counts as true."""
        yield
        part = Part(1 if isinstance(node, (Term, Or)) else len(node.children) if isinstance(node, And) else 0)
        if isinstance(node, Term):
            part.fields, is_exact = node.fields, node.pattern.kind == "exact"
            for words, is_stem in self.variants(node) if is_exact else (yield from self.expand(node)):
                if is_exact:
                    part.children.append(child := Part(1))
                    child.fields, child.is_stem = node.fields, is_stem
                self.corpus.watch(reader, words, child if is_exact else part)
        elif isinstance(node, (Optional, And, Or)):
            for each in [node.child] if isinstance(node, Optional) else node.children:
                part.children.append((yield from self._phrase_part(each, reader)))
        return part

    def near(self, node: And, candidates: BitMap, budget: Budget) -> Steps[BitMap]:
        """Returns the candidates in which the children's words have the node's slop and order."""
        ids, found, reader = candidates.to_array(), BitMap(), self.corpus.reader(is_for_scores=False)
        phrase = yield from self._phrase_part(node, reader)
        budget.hold(size_bytes := 4 * len(ids) + _WATCHED_BYTES * reader.watched)
        at = 0
        while (at := reader.find_near(ids, at, phrase, node, found)) < len(ids):
            yield
        budget.free(size_bytes)
        return found

    def _folded(self, pattern: Pattern) -> Pattern:
        return pattern.with_text(folded_words(pattern.text, self._is_turkish))
