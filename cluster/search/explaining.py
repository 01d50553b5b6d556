"""Writes a query's syntax tree as the text of FT.EXPLAIN.

The tree has only what a search needs. The parser keeps the rest, such as a unit, in `QueryOptions.notes`.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Any

from starling.cluster.search.collecting.loading import number_text
from starling.cluster.search.query import tree
from starling.cluster.search.query.conditions import METERS, number_of
from starling.cluster.search.query.options import QueryOptions
from starling.cluster.search.query.parser import parse_query
from starling.cluster.search.query.tokens import unescaped
from starling.cluster.search.schema import Schema
from starling.cluster.search.steps import Steps
from starling.cluster.search.text.vocabulary import stem_of
from starling.cluster.search.words import folded_words, lowered
from starling.cluster.spec.errors import CommandError

TEXT_BYTES_MAX = 16 << 20
"""Each line repeats the names of its fields, so the text can be far longer than the query."""
_LINES_PER_STEP = 32
_PATTERNS = {
    "prefix": b"PREFIX{%b*}",
    "suffix": b"SUFFIX{*%b}",
    "infix": b"INFIX{*%b*}",
    "wildcard": b"WILDCARD{%b}",
    "fuzzy": b"FUZZY{%b}",
}

Lines = Iterator[bytes]
Scope = list[bytes] | None


def explain(query: bytes, schema: Schema, options: QueryOptions) -> Steps[bytes]:
    options.notes = {}
    root, text = parse_query(query, schema, options), bytearray()
    for count, line in enumerate(_Writer(schema, options.notes).lines(root, None), 1):
        text += line + b"\n"
        if len(text) > TEXT_BYTES_MAX:
            raise CommandError(f"ERR The explanation is longer than {TEXT_BYTES_MAX} bytes")
        if not count % _LINES_PER_STEP:
            yield
    return bytes(text)


def _block(opening: bytes, parts: Iterable[Iterable[bytes]], closing: bytes) -> Lines:
    yield opening
    for part in parts:
        for line in part:
            yield b"  " + line
    yield b"}" + closing


def _scope_text(scope: Scope) -> bytes:
    return b"" if scope is None else b"@%b:" % (b"|".join(scope) or b"NULL")


class _Writer:
    def __init__(self, schema: Schema, notes: dict[tuple[object, str | bytes], Any]) -> None:
        self._schema, self._notes = schema, notes
        self._texts = [
            each.name for each in schema.fields if each.kind == "TEXT" and "NOINDEX" not in each.flags
        ]

    def lines(self, node: tree.Node, scope: Scope) -> Lines:
        if (names := self._notes.get((node, "scope"))) is not None:
            scope = [name for name in (self._texts if scope is None else scope) if name in names]
        start, end = _scope_text(scope), self._attributes(node)
        match node:
            case tree.Or(children=[]):
                yield b"<empty>"
            case tree.And() | tree.Or():
                name = b"UNION {" if type(node) is tree.Or else b"INTERSECT {"
                name = b"EXACT {" if (node, "phrase") in self._notes else name
                yield from _block(start + name, (self.lines(each, scope) for each in node.children), end)
            case tree.Not() | tree.Optional():
                name = b"NOT{" if type(node) is tree.Not else b"OPTIONAL{"
                yield from _block(start + name, [self.lines(node.child, scope)], end)
            case tree.Term():
                yield from self._term(node, start, end)
            case tree.Tags():
                tags = (self._tag(each, start) for each in node.patterns)
                yield from _block(b"%bTAG:@%b {" % (start, node.name), tags, end)
            case tree.Nearest() if type(node.child) is not tree.Everything:
                end = b" => {%b}%b" % (self._vector(node), end)
                yield from _block(b"VECTOR {", [self.lines(node.child, scope)], end)
            case _:
                yield self._condition(node) + end

    def _attributes(self, node: tree.Node) -> bytes:
        slop, is_in_order = self._notes.get((node, "slop"), -1), self._notes.get((node, "inorder"))
        text = b"" if node.weight == 1 else b" $weight: %b;" % number_text(node.weight)
        if slop != -1:
            text += b" $slop: %d;" % slop
        if slop != -1 or is_in_order:
            text += b" $inorder: %b;" % (b"true" if is_in_order else b"false")
        return text and b" => {%b }" % text

    def _term(self, node: tree.Term, start: bytes, end: bytes) -> Lines:
        kind, word = node.pattern.kind, folded_words(node.pattern.text, self._schema.is_turkish)
        if kind != "exact":
            yield start + _PATTERNS[kind] % (word if kind == "fuzzy" else node.pattern.text) + end
            return
        line = (
            start
            + (word or b'""')
            + (b"" if node.weight == 1 else b" => {$weight: %b;}" % number_text(node.weight))
        )
        fields = [self._schema.by_name[name] for name in node.fields or ()]
        has_stems = not fields or any("NOSTEM" not in each.flags for each in fields)
        if not (node.language and has_stems) or (node, "number") in self._notes:
            yield line
            return
        stem = stem_of(word, node.language)
        forms = [b"+" + stem, *([stem] if stem != word else [])]
        yield from _block(start + b"UNION {", [[line], (start + each + b"(expanded)" for each in forms)], b"")

    def _tag(self, pattern: tree.Pattern, start: bytes) -> Iterable[bytes]:
        if pattern.kind != "exact":
            return [start + _PATTERNS[pattern.kind] % pattern.text]
        words = self._notes[pattern, "words"]
        if len(words) == 1:
            return [start + (words[0] or b'""')]
        return _block(start + b"INTERSECT {", [(start + lowered(unescaped(each)) for each in words)], b"")

    def _condition(self, node: tree.Node) -> bytes:
        match node:
            case tree.Range():
                ends = self._notes[node, "ends"]
                low, high = (number_of(each.lstrip(b"(")) for each in ends)
                above, below = (b"<" if each.startswith(b"(") else b"<=" for each in ends)
                return b"NUMERIC {%f %b @%b %b %f}" % (low, above, node.name, below, high)
            case tree.Circle():
                unit = self._notes[node, "unit"].lower()
                circle = node.longitude, node.latitude, node.radius_m / METERS[unit], unit
                return b"GEO %b:{%f,%f --> %f %b}" % (node.name, *circle)
            case tree.Missing():
                return b"ISMISSING{%b}" % node.name
            case tree.Nearest() | tree.VectorRange():
                return b"VECTOR {%b}" % self._vector(node)
        return b"<WILDCARD>"

    def _vector(self, node: tree.Nearest | tree.VectorRange) -> bytes:
        if isinstance(node, tree.Nearest):
            text = b"K=%d nearest vectors to" % node.count
        else:
            text = b"Vectors that are within %b distance radius from" % number_text(node.radius)
        text += b" `%b` in vector index associated with field @%b" % (self._notes[node, "blob"], node.name)
        for name, value in node.options.items():
            text += b", %b = %b" % (self._notes[node, name], value)
        return text + (b", yields distance as `%b`" % node.distance_name if node.distance_name else b"")
