"""TEXT fields. Each has its own postings, and they share a corpus."""

from __future__ import annotations

from collections.abc import Callable
from itertools import groupby
from typing import TYPE_CHECKING

from pyroaring import BitMap

from starling.cluster.search.bitmaps import united
from starling.cluster.search.fields.base import FieldIndex
from starling.cluster.search.fields.json_values import scalars
from starling.cluster.search.query.tree import And, Node, Optional, Or, Pattern, Term
from starling.cluster.search.schema import Field, Schema
from starling.cluster.search.steps import Steps
from starling.cluster.search.text.corpus import Corpus
from starling.cluster.search.text.occurrences import Part, Reader, Section
from starling.cluster.search.text.terms import Terms
from starling.cluster.search.text.vocabulary import stem_of
from starling.cluster.search.words import DEFAULT_STOPWORDS, folded
from starling.cluster.store.json.scalars import unquoted

if TYPE_CHECKING:
    from starling.cluster.search.indexing.snapshot import Snapshot

_MAX_WEIGHT = 1 << 24
_WORDS_PER_STEP = 200


class TextField(FieldIndex):
    """The first field also sweeps and counts the corpus."""

    def __init__(self, corpus: Corpus, field: Field, *, is_first: bool) -> None:
        self._corpus, self._is_first = corpus, is_first
        self.terms = Terms()
        # As in Redis, a word counts a whole number of times, and at least once.
        weight = int(min(field.weight, _MAX_WEIGHT)) if field.weight > 1 else 1
        self.is_stemmed = "NOSTEM" not in field.flags
        self._number = corpus.add_field(Section(field.name, weight, self.is_stemmed), self.terms)
        self._keeps_empty = "INDEXEMPTY" in field.flags

    def from_hash(self, value: bytes) -> list[bytes]:
        return [value]

    def from_json(self, matches: list[bytes]) -> list[bytes] | None:
        return [unquoted(text) for text in scalars(matches, "string")] or None

    def add(self, id_: int, prepared: list[bytes]) -> None:
        self._corpus.add(self._number, id_, prepared, self._keeps_empty)

    def sweep(self, dead: BitMap) -> Steps[None]:
        if self._is_first:
            yield from self._corpus.sweep(dead)
        yield from self.terms.sweep(dead, self._corpus.release_word)
        self._corpus.vocabulary.shrink()

    def records(self) -> int:
        return self.terms.records

    def bitmap_bytes(self) -> int:
        return self.terms.bitmap_bytes()

    def memory_bytes(self) -> int:
        return self.terms.memory_bytes() + (self._corpus.memory_bytes() if self._is_first else 0)


class TextIndex:
    def __init__(self, schema: Schema) -> None:
        self.corpus = Corpus(
            schema.language, DEFAULT_STOPWORDS if schema.stopwords is None else schema.stopwords
        )
        self.vocabulary = self.corpus.vocabulary
        self._fields: dict[bytes, TextField] = {}

    def field_index(self, field: Field) -> TextField:
        if field.name not in self._fields:
            self._fields[field.name] = TextField(self.corpus, field, is_first=not self._fields)
        return self._fields[field.name]

    def _fields_of(self, term: Term) -> list[TextField]:
        return [field for name, field in self._fields.items() if term.fields is None or name in term.fields]

    def _variants(self, term: Term) -> list[tuple[tuple[bytes, ...], bool]]:
        """Returns what a plain word matches: itself, the forms of its stem, and the stem. Each comes with
        whether it counts only in fields with stemming.
        """
        word = folded(term.pattern.text)
        variants: list[tuple[tuple[bytes, ...], bool]] = [((word,), False)]
        if term.language is not None and [field for field in self._fields_of(term) if field.is_stemmed]:
            stem = stem_of(word, term.language)
            if forms := self.corpus.vocabulary.forms.get(stem):
                variants.append((forms, True))
            if stem != word:
                variants.append(((stem,), False))
        return variants

    def match(self, term: Term) -> Steps[BitMap]:
        """Like Terms.postings()."""
        found = []
        if term.pattern.kind == "exact":
            for words, is_stem in self._variants(term):
                found.append(self.corpus.postings(words, term.fields, is_stem))
        else:
            for field in self._fields_of(term):
                expanded = yield from field.terms.expand(_folded(term.pattern))
                ids = yield from field.terms.union(expanded)
                found = [united([*found, ids])]
        return united(found)

    def term_part(
        self, term: Term, reader: Reader, weigh: Callable[[Part, BitMap], None] | None
    ) -> Steps[Part]:
        """Returns the part for a term, and has the reader look for its words. For scores, `weigh` gets the
        part of each word, with its postings in all fields.
        """
        whole = Part([], 1, term.weight)
        whole.fields = term.fields
        if term.pattern.kind == "exact":
            for words, is_stem in self._variants(term):
                whole.children.append(self._word_part(whole, words, is_stem, reader, weigh))
            return whole
        expanded: list[bytes] = []
        for field in self._fields_of(term):
            expanded += yield from field.terms.expand(_folded(term.pattern))
        expanded, commonest = [word for word, _ in groupby(sorted(expanded))], None
        for rank, word in enumerate(expanded, 1):
            if weigh is None:
                self.corpus.watch(reader, (word,), whole)
            else:
                part = self._word_part(whole, (word,), is_stem=False, reader=reader, weigh=weigh)
                part.pattern, part.rank = whole, rank
                if commonest is None or part.count > commonest.count:
                    commonest = part
            if not rank % _WORDS_PER_STEP:
                yield
        if commonest is not None:
            whole.common_idf, whole.words, whole.bits = commonest.idf, commonest.words, commonest.bits
            del expanded[commonest.rank - 1]
            for field in self._fields_of(term):
                ids = yield from field.terms.union(expanded)
                reader.unbounded = ids if reader.unbounded is None else reader.unbounded | ids
                yield
        return whole

    def _word_part(
        self,
        whole: Part,
        words: tuple[bytes, ...],
        is_stem: bool,
        reader: Reader,
        weigh: Callable[[Part, BitMap], None] | None,
    ) -> Part:
        part = Part([], 1, 1.0)
        part.fields, part.is_stem = whole.fields, is_stem
        self.corpus.watch(reader, words, part)
        if weigh is not None:
            weigh(part, self.corpus.postings(words, None, is_stem))
            whole.count += part.count
        return part

    def _phrase_part(self, node: Node, reader: Reader) -> Steps[Part]:
        """Only words have positions, so any other condition counts as true."""
        yield
        if isinstance(node, Term):
            return (yield from self.term_part(node, reader, None))
        part = Part([], 0, 1.0)
        if isinstance(node, Optional):
            part.children.append((yield from self._phrase_part(node.child, reader)))
        elif isinstance(node, (And, Or)):
            part.needed = len(node.children) if isinstance(node, And) else 1
            for child in node.children:
                part.children.append((yield from self._phrase_part(child, reader)))
        return part

    def near(self, _snapshot: Snapshot, node: And, candidates: BitMap) -> Steps[BitMap]:
        """Returns the candidates in which the children's words have the node's slop and order."""
        ids, found, reader = candidates.to_array(), BitMap(), self.corpus.reader()
        reader.needs_positions = True
        phrase = yield from self._phrase_part(node, reader)
        at = 0
        while (at := reader.find_near(ids, at, phrase, node, found)) < len(ids):
            yield
        return found


def _folded(pattern: Pattern) -> Pattern:
    return Pattern(folded(pattern.text), pattern.kind, pattern.distance)
