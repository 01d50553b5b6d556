"""What scores depend on besides the document. The shards add theirs up, to rank as a single node would.

A node without an index uses this module too.
"""

from __future__ import annotations

from struct import Struct
from typing import TYPE_CHECKING

from xxhash import xxh3_64_intdigest

from starling.cluster.search.steps import RUN, Steps

if TYPE_CHECKING:
    from starling.cluster.search.budget import Budget
    from starling.cluster.search.query.tree import Pattern, Term

WANTED = b"?"
"""Asks a shard for its statistics if the request needs them."""
_ENTRY_BYTES = 120
_TOTALS, _ENTRY = Struct("<Qd"), Struct("<2Q")


class Statistics:
    def __init__(self, budget: Budget, documents: int = 0, total_length: float = 0.0) -> None:
        self._budget, self.documents, self.total_length = budget, documents, total_length
        self.counts: dict[int, int] = {}
        """The documents that have a word, stem or tag, by the hashes below."""

    def set(self, name: int, count: int) -> None:
        if name not in self.counts:
            self._budget.hold(_ENTRY_BYTES)
        self.counts[name] = count

    def encode(self) -> Steps[bytes]:
        out = bytearray(_TOTALS.pack(self.documents, self.total_length))
        for at, entry in enumerate(self.counts.items(), 1):
            out += _ENTRY.pack(*entry)
            if not at % RUN:
                yield
        return bytes(out)

    def add(self, encoded: bytes) -> Steps[None]:
        documents, total_length = _TOTALS.unpack_from(encoded)
        self.documents, self.total_length = self.documents + documents, self.total_length + total_length
        for at, (name, count) in enumerate(_ENTRY.iter_unpack(encoded[_TOTALS.size :]), 1):
            self.set(name, self.counts.get(name, 0) + count)
            if not at % RUN:
                yield


def word_hash(term: Term, words: tuple[bytes, ...], is_stem: bool) -> int:
    """Each shard knows other forms of a stem, so the query's word stands for them."""
    return xxh3_64_intdigest(
        repr((term.pattern.text, term.language)).encode() if is_stem else b" " + words[0]
    )


def term_hash(term: Term) -> int:
    """Stands for the sum over all words of a term."""
    pattern = term.pattern
    return xxh3_64_intdigest(
        repr((pattern.text, pattern.kind, pattern.distance, term.fields, term.language)).encode()
    )


def tag_hash(name: bytes, pattern: Pattern) -> int:
    return xxh3_64_intdigest(repr((name, pattern.text, pattern.kind)).encode())
