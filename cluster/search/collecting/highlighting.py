"""Applies HIGHLIGHT and SUMMARIZE to results. No offsets are stored: it splits the returned texts again."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from functools import partial
from typing import Any, NamedTuple

from pyroaring import BitMap

from starling.cluster.search.collecting.loading import ALL_MATCHES_DIALECT, path_reader
from starling.cluster.search.collecting.request import SearchRequest
from starling.cluster.search.collecting.snippets import Match, Snippet
from starling.cluster.search.indexing.snapshot import Snapshot
from starling.cluster.search.planner import Found
from starling.cluster.search.query.tree import And, Nearest, Node, Optional, Or, Term
from starling.cluster.search.ranking.statistics import word_hash
from starling.cluster.search.schema import Field
from starling.cluster.search.steps import Steps
from starling.cluster.search.words import CONTROLS, SEPARATORS, WIDE_SPACE, piece_end, words_of
from starling.cluster.spec.errors import CommandError

_WORD = re.compile(
    rb"%b|(?:[^\\%b\xc2\xe1-\xe3\xef]++|(?!%b)[\xc2\xe1-\xe3\xef]|\\(?:(?!%b)[^%b])?)++"
    % (WIDE_SPACE, re.escape(SEPARATORS), WIDE_SPACE, WIDE_SPACE, re.escape(CONTROLS))
)
"""It also matches a wide space, which has no word, so that no match starts within one."""
_WORD_BYTES = 300
_SHORT_BYTES = 1 << 16
_BYTES_PER_WORK = 64
_WORK = 5
"""For each field of a result, and each word of the query."""


class _Variant(NamedTuple):
    """A word of the query, the forms of its stem, or a word that fits its pattern."""

    ids: BitMap
    """The results to whose match it contributes."""
    is_stem: bool
    number: int
    weight: int


class Highlighter:
    """Call add_terms() once, and then load() and content() for each result."""

    def __init__(
        self, snapshot: Snapshot, request: SearchRequest, found: Found, read: Callable[[int], list[Any]]
    ) -> None:
        assert request.markup is not None
        self._snapshot, self._budget, self._request = snapshot, snapshot.budget, request
        self._markup, self._found, self._read = request.markup, found, read
        self._variants: dict[bytes, list[_Variant]] = {}
        self._content: list[Any] = []
        self._variant_count = self._reply_bytes = 0
        schema, sort_by = snapshot.schema, request.sort_by
        self._sources = request.returned or ({} if sort_by is None else {sort_by: sort_by})
        stored = {
            each.identifier: each for each in sorted(schema.fields, key=lambda each: each.kind == "TEXT")
        }
        self._fields = stored | {
            name: snapshot.field(source) or stored.get(source) for name, source in self._sources.items()
        }
        """The schema's field for each name in a result."""
        self._json_readers = {
            name: path_reader(snapshot, field.identifier if (field := snapshot.field(source)) else source)
            for name, source in (self._sources.items() if schema.is_json else ())
        }
        for name in self._markup.names if request.returned is None else ():
            if name != sort_by and (schema.is_json or snapshot.field(name) is None):
                raise CommandError(b"No such property `%.128b`" % name)

    def add_terms(self, node: Node, ids: BitMap) -> Steps[None]:
        """Notes the words that make these results match. As in Redis, they then count in all TEXT fields."""
        snapshot, text = self._snapshot, self._snapshot.text
        if node in self._found.matched:
            ids = ids & self._found.matched[node]
        if isinstance(node, (And, Or, Optional, Nearest)):
            for child in node.children if isinstance(node, (And, Or)) else [node.child]:
                yield from self.add_terms(child, ids)
        elif isinstance(node, Term) and text is not None and ids:
            variants = text.variants(node) if node.pattern.kind == "exact" else (yield from text.expand(node))
            for words, is_stem in variants:
                if some := ids & text.corpus.postings(words, node.fields, is_stem):
                    self._variant_count += 1
                    weight = self._weight(
                        word_hash(node, words, is_stem), text.corpus.postings(words, None, is_stem)
                    )
                    variant = _Variant(some, is_stem, self._variant_count, weight)
                    for word in words:
                        self._variants.setdefault(word, []).append(variant)
                    self._budget.hold_bitmap(some)
                    self._budget.hold(len(words) * _WORD_BYTES)
                if self._budget.should_yield(_WORK + len(snapshot.live) // 4096):
                    yield

    def _weight(self, name: int, postings: BitMap) -> int:
        """Returns the IDF of TFIDF, from the statistics of all shards if the scores have needed them."""
        live, statistics = self._snapshot.live, self._snapshot.statistics
        documents, count = len(live), postings.intersection_cardinality(live)
        if statistics and statistics.counts.get(name):
            documents, count = statistics.documents, statistics.counts[name]
        return (1 + (documents + 1) // count).bit_length() - 1

    def load(self, id_: int) -> Steps[None]:
        flat, names, request = self._read(id_), self._markup.names, self._request
        self._budget.hold_result(held_bytes := sum(map(len, filter(None, flat))))
        first: dict[int, list[Any]] = {}
        rest: list[Any] = []
        for at in range(0, len(flat), 2):
            name, value = flat[at], flat[at + 1]
            field = self._fields.get(name)
            named = name if name in names else field.name if field and field.name in names else None
            if value and (named is not None or request.returned or not names) and self._is_text(id_, name):
                value = yield from self._marked(id_, value, field, named)
                self._budget.hold_result(len(value))
                held_bytes += len(value)
            # As in Redis, distances and the SORTBY field come first, and then those of FIELDS.
            place = -1 if name == request.sort_by or name in self._found.distances else names.get(name)
            (rest if place is None else first.setdefault(place, [])).extend((name, value))
            if self._budget.should_yield(_WORK):
                yield
        self._content = [each for place in sorted(first) for each in first[place]] + rest
        self._budget.hold_result(-held_bytes)

    def content(self, _id: int) -> list[Any]:
        content, self._content = self._content, []
        return content

    def _is_text(self, id_: int, name: bytes) -> bool:
        """Leaves out what Redis loads as a number, an array or an object."""
        source = self._sources.get(name, name)
        if source in self._found.distances or source == b"__key":
            return False
        if not self._snapshot.schema.is_json:
            field = self._snapshot.field(source)
            return not (self._request.returned and field and field.kind == "NUMERIC")
        if self._request.options.dialect >= ALL_MATCHES_DIALECT:
            return False
        return name not in self._json_readers or (self._json_readers[name](id_) or [b""])[0].startswith(b'"')

    def _marked(self, id_: int, text: bytes, field: Field | None, name: bytes | None) -> Steps[bytes]:
        tags, summaries = self._markup.tags, self._markup.summaries
        snippet = Snippet(text, partial(self._scan, id_, field), self._budget, self._reply_bytes)
        text = yield from snippet.build(
            tags.get(name, tags.get(None)), summaries.get(name, summaries.get(None))
        )
        self._reply_bytes = snippet.reply_bytes
        return text

    def _scan(
        self, id_: int, field: Field | None, text: bytes, start: int, end: int
    ) -> Iterator[Match | None]:
        if field is None or field.kind != "TEXT" or "NOINDEX" in field.flags or not self._variants:
            return
        schema, is_stemmed, skipped = self._snapshot.schema, "NOSTEM" not in field.flags, 0
        stopwords, is_turkish, should_yield = (
            schema.folded_stopwords,
            schema.is_turkish,
            self._budget.should_yield,
        )
        while start < end:
            stop = end if end - start < _SHORT_BYTES else min(piece_end(text, start), end)
            for found in _WORD.finditer(text, start, stop):
                word = b"".join(words_of(found[0], is_turkish))
                variants = self._variants.get(word, ()) if word else ()
                for each in variants:
                    if id_ in each.ids and (is_stemmed or not each.is_stem):
                        yield found.start(), found.end(), skipped, each.number, each.weight
                        skipped = 0
                        break
                else:
                    skipped += bool(word) and word not in stopwords
                if should_yield(2 + len(variants) // 8 + len(word) // _BYTES_PER_WORK):
                    yield None
            if should_yield((stop - start) // _BYTES_PER_WORK):
                yield None
            start = stop
