"""The index of a TAG field."""

from __future__ import annotations

from pyroaring import BitMap

from starling.cluster.search.fields.base import FieldIndex
from starling.cluster.search.fields.json_values import scalars
from starling.cluster.search.query.tree import Pattern, Tags
from starling.cluster.search.schema import Field
from starling.cluster.search.steps import Steps
from starling.cluster.search.text.terms import Terms
from starling.cluster.search.words import folded
from starling.cluster.store.json.scalars import unquoted


class TagIndex(FieldIndex):
    def __init__(self, field: Field) -> None:
        self.terms = Terms()
        self._separator = field.separator
        self._folds = "CASESENSITIVE" not in field.flags
        self._keeps_empty = "INDEXEMPTY" in field.flags

    def from_hash(self, value: bytes) -> list[bytes]:
        tags = map(bytes.strip, value.split(self._separator)) if self._separator else (value,)
        return [folded(tag) for tag in tags] if self._folds else list(tags)

    def from_json(self, matches: list[bytes]) -> list[bytes] | None:
        if len(matches) == 1 and matches[0] in (b"true", b"false"):
            return matches
        tags = []
        for text in scalars(matches, "string"):
            tags += self.from_hash(unquoted(text))
        return tags or None

    def add(self, id_: int, prepared: list[bytes]) -> None:
        for tag in prepared:
            if tag or self._keeps_empty:
                self.terms.add(tag, id_)

    def match(self, node: Tags) -> Steps[BitMap]:
        tags: list[bytes] = []
        expanded = None
        for pattern in node.patterns:
            text = folded(pattern.text) if self._folds else pattern.text
            if pattern.kind == "exact":
                tags.append(text)
            else:
                matches = yield from self.terms.expand(Pattern(text, pattern.kind, pattern.distance))
                expanded = (yield from self.terms.union(matches)) | (expanded or BitMap())
        found = yield from self.terms.union(tags)
        return found | expanded if expanded else found

    def sweep(self, dead: BitMap) -> Steps[None]:
        return self.terms.sweep(dead)

    def records(self) -> int:
        return self.terms.records

    def bitmap_bytes(self) -> int:
        return self.terms.bitmap_bytes()

    def memory_bytes(self) -> int:
        return self.terms.memory_bytes()
