"""The formulas of the scorers. Their statistics count only live documents."""

from __future__ import annotations

from math import frexp, inf, log1p
from struct import Struct

from starling.cluster.search.query.tree import And, FieldNode, Node, Not
from starling.cluster.search.text.occurrences import Part, Reader, spread

_SINGLE = Struct("f")


def single(number: float) -> float:
    """Rounds to single precision, in which Redis keeps its constants and a document's score."""
    return 1.0 if number == 1 else float(_SINGLE.unpack(_SINGLE.pack(number))[0])


_K1 = single(1.2)
_K1_PLUS_1 = single(2.2)
LENGTH_SHARE = 0.75
"""The parameter b of BM25STD, as in Redis 8. RediSearch 2.10 has 0.5."""


class Scorer:
    """A score is the weighted sum of what each matching word, tag or other condition adds."""

    def __init__(self, documents: int, average_length: float) -> None:
        self.documents, self._average_length = documents, average_length
        self.takes_best = False
        """Whether a union counts only its best child."""
        self.scores_conditions = self.reads_positions = True
        """Whether conditions such as ranges add to a score, and whether normalized() must be called."""

    def idf(self, count: int) -> float:
        """Returns the weight of a word that so many documents have."""
        return frexp(1 + (self.documents + 1) / max(count, 1))[1] - 1

    def word(self, frequency: float, _length: float) -> float:
        return frequency

    def normalized(self, score: float, id_: int, root: Part, reader: Reader) -> float:  # noqa: ARG002
        """Call it for a positive score, after the reader has read the document."""
        return score / spread(root, id_)


class TfIdf(Scorer):
    def normalized(self, score: float, id_: int, root: Part, reader: Reader) -> float:
        return score / reader.top_frequency(id_) / spread(root, id_) if reader.length(id_) else inf


class DocNorm(Scorer):
    def normalized(self, score: float, id_: int, root: Part, reader: Reader) -> float:
        return score / reader.length(id_) / spread(root, id_) if reader.length(id_) else inf


class Bm25(Scorer):
    def word(self, frequency: float, _length: float) -> float:
        return frequency / (frequency + _K1 * (0.5 + 0.5 * self._average_length))


class Bm25Std(Scorer):
    def __init__(self, documents: int, average_length: float) -> None:
        Scorer.__init__(self, documents, average_length)
        self.scores_conditions = self.reads_positions = False
        self._damping = _K1 * (1 - LENGTH_SHARE) if average_length else _K1
        self._damping_per_word = _K1 * LENGTH_SHARE / average_length if average_length else 0.0

    def idf(self, count: int) -> float:
        return log1p((self.documents - count + 0.5) / (count + 0.5))

    def word(self, frequency: float, length: float) -> float:
        return frequency * _K1_PLUS_1 / (frequency + self._damping + self._damping_per_word * length)


class DisMax(Scorer):
    def __init__(self, documents: int, average_length: float) -> None:
        Scorer.__init__(self, documents, average_length)
        self.takes_best, self.reads_positions = True, False

    def idf(self, _count: int) -> float:
        return 1.0


BY_NAME: dict[str, type[Scorer]] = {
    "BM25STD": Bm25Std, "BM25": Bm25, "TFIDF": TfIdf, "TFIDF.DOCNORM": DocNorm, "DISMAX": DisMax,
    "BM25STD.TANH": Bm25Std,
}  # fmt: skip
"""DOCSCORE gives all documents the index's score, and HAMMING 0, since they have no payloads."""


def scored_kinds(name: str) -> tuple[type[Node], ...]:
    """Returns the kinds of nodes whose matches a scorer needs from the planner."""
    return () if name not in BY_NAME else (And,) if BY_NAME[name] is Bm25Std else (And, Not, FieldNode)
