"""The definition of an index, as FT.CREATE and FT.ALTER give it."""

from __future__ import annotations

import dataclasses
from collections.abc import Callable
from dataclasses import dataclass
from functools import cached_property
from typing import Any

from starling.cluster.search.words import DEFAULT_STOPWORDS, folded_words
from starling.protocol.keyslot import hash_tag, key_slot

INDEX_FLAGS = ("NOFREQS", "NOFIELDS", "NOOFFSETS", "NOHL", "MAXTEXTFIELDS")
"""The options of an index that have no value, in the order of FT.INFO."""


class NotIndexable(Exception):
    """A value does not fit its field. The key is then in no part of the index, and FT.INFO counts it."""


@dataclass(frozen=True, slots=True)
class VectorOptions:
    algorithm: str
    """FLAT, HNSW or SVS-VAMANA."""
    element: str
    """Such as FLOAT32."""
    dimensions: int
    metric: str
    """L2, IP or COSINE."""
    ef_runtime: int = 10
    """SVS-VAMANA calls it SEARCH_WINDOW_SIZE."""
    epsilon: float = 0.01
    m: int = 16
    ef_construction: int = 200
    graph_max_degree: int = 32
    compression: str = ""
    training_threshold: int = 0
    reduced_dimensions: int = 0
    """This and the threshold are 0 unless they are given."""


@dataclass(frozen=True, slots=True)
class Field:
    identifier: bytes
    """The hash field, or the JSON path."""
    name: bytes
    """What queries call it."""
    kind: str
    """TAG, NUMERIC, TEXT, GEO or VECTOR."""
    flags: frozenset[str] = frozenset()
    """The options without a value, such as SORTABLE."""
    separator: bytes = b""
    weight: float = 1.0
    vector: VectorOptions | None = None


@dataclass(frozen=True, slots=True)
class Filter:
    text: bytes
    identifiers: tuple[bytes, ...]
    """The hash fields or JSON paths that it reads."""
    accepts: Callable[[bytes, list[Any]], bool | None] = dataclasses.field(compare=False)
    """Takes a key, and its values for `identifiers`. Returns None if the key passes although a part of the
    expression has failed, as `@deleted != 1` does without that field.
    """


@dataclass(frozen=True)
class Schema:
    name: bytes
    is_json: bool
    fields: tuple[Field, ...]
    prefixes: tuple[bytes, ...] = (b"",)
    score: float = 1.0
    language: str = "english"
    stopwords: frozenset[bytes] | None = None
    """None stands for the default list."""
    flags: frozenset[str] = frozenset()
    """Some of INDEX_FLAGS."""
    filter: Filter | None = None

    @cached_property
    def by_name(self) -> dict[bytes, Field]:
        return {field.name: field for field in self.fields}

    @cached_property
    def slot(self) -> int | None:
        """The slot of all documents, if each prefix has the same hash tag."""
        slots = {None if hash_tag(prefix) == prefix else key_slot(prefix) for prefix in self.prefixes}
        return slots.pop() if len(slots) == 1 else None

    @cached_property
    def is_turkish(self) -> bool:
        return self.language == "turkish"

    @cached_property
    def folded_stopwords(self) -> frozenset[bytes]:
        words = DEFAULT_STOPWORDS if self.stopwords is None else self.stopwords
        return frozenset(folded_words(word, self.is_turkish) for word in words)
