"""The index of a TAG field."""

from __future__ import annotations

from typing import TypeAlias

from pyroaring import BitMap

from starling.cluster.search.fields.base import FieldIndex
from starling.cluster.search.fields.json_values import scalars
from starling.cluster.search.query.tree import Tags
from starling.cluster.search.schema import Field
from starling.cluster.search.steps import Steps, interruptible
from starling.cluster.search.text.terms import Terms
from starling.cluster.search.words import folded, lowered
from starling.cluster.store.json.scalars import unquoted
from starling.cluster.store.values.signals import handle_signals

Prepared: TypeAlias = tuple[bytes | None, list[bytes]]
"""The whole value if it is a string, and its tags."""

_PIECE_BYTES = 1 << 16
_SPELLINGS_MAX = 4096
_SPELLING_BYTES = 90


class TagIndex(FieldIndex):
    def __init__(self, field: Field) -> None:
        self.terms = Terms()
        self.spellings: dict[bytes, bytes] = {}
        """How some tags were first written, if folding has changed them."""
        self.irregular = BitMap()
        """The ids whose value is anything but one tag in that spelling."""
        self._spelling_bytes = 0
        self._separator = field.separator
        self._folds = "CASESENSITIVE" not in field.flags
        self._keeps_empty = "INDEXEMPTY" in field.flags

    def from_hash(self, value: bytes) -> Prepared:
        if len(value) > _PIECE_BYTES and self._separator:
            return None, self._from_long(value)
        return value, self._split(value)

    def _from_long(self, value: bytes) -> list[bytes]:
        """Splits a piece at a time, so that the node answers pings meanwhile."""
        tags: list[bytes] = []
        start = 0
        while (end := value.find(self._separator, start + _PIECE_BYTES)) >= 0:
            tags += dict.fromkeys(self._split(value[start:end]))
            start = end + 1
            handle_signals()
        return tags + self._split(value[start:])

    def _split(self, value: bytes) -> list[bytes]:
        return [tag.strip() for tag in value.split(self._separator)] if self._separator else [value]

    def from_json(self, matches: list[bytes]) -> Prepared:
        if len(matches) == 1 and matches[0] in (b"true", b"false"):
            return None, matches
        texts, tags = scalars(matches, "string"), []
        if texts is matches:
            return self.from_hash(unquoted(texts[0]))
        for text in interruptible(texts):
            tags += self.from_hash(unquoted(text))[1]
        return None, tags

    def add(self, id_: int, prepared: Prepared) -> None:
        (value, tags), spelling, seen = prepared, None, set()
        for written in interruptible(tags):
            tag = folded(written) if self._folds else written
            if (tag or self._keeps_empty) and tag not in seen:
                seen.add(tag)
                if tag != written and tag not in self.terms.postings.by_word:
                    self._note_spelling(tag, written)
                self.terms.add(tag, id_, 1)
                spelling = self.spellings.get(tag, tag)
        if value is None or value != spelling:
            self.irregular.add(id_)

    def _note_spelling(self, tag: bytes, written: bytes) -> None:
        if len(self.spellings) < _SPELLINGS_MAX or tag != lowered(written):
            self.spellings[tag] = written
            self._spelling_bytes += _SPELLING_BYTES + len(written)

    def _forget_spelling(self, tag: bytes) -> None:
        if tag in self.spellings:
            self._spelling_bytes -= _SPELLING_BYTES + len(self.spellings.pop(tag))

    def shown(self, tag: bytes) -> bytes:
        """Folding can change letters, such as a sharp s, that lower case keeps."""
        return lowered(self.spellings[tag]) if tag in self.spellings else tag

    def shown_among(self, tags: list[bytes], ids: BitMap) -> list[bytes]:
        """Applies shown() to those of the tags that any of these documents has."""
        return [self.shown(tag) for tag in tags if self.terms.postings.has_any(tag, ids)]

    def match(self, node: Tags) -> Steps[BitMap]:
        tags: list[bytes] = []
        expanded = None
        for pattern in node.patterns:
            text = folded(pattern.text) if self._folds else pattern.text
            if pattern.kind == "exact":
                tags.append(text)
            else:
                matches = yield from self.terms.expand(pattern.with_text(text))
                expanded = (yield from self.terms.union(matches)) | (expanded or BitMap())
        found = self.terms.postings.get(tags[0]) if len(tags) == 1 else (yield from self.terms.union(tags))
        return found | expanded if expanded else found

    def sweep(self, dead: BitMap) -> Steps[None]:
        self.irregular -= dead
        return self.terms.sweep(dead, self._forget_spelling)

    def records(self) -> int:
        return self.terms.postings.records

    def bitmap_bytes(self) -> int:
        return self.terms.bitmap_bytes()

    def memory_bytes(self) -> int:
        return self.terms.memory_bytes() + self._spelling_bytes
