"""The definition of an index, as FT.CREATE and FT.ALTER give it."""

from __future__ import annotations

from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class VectorOptions:
    algorithm: str
    """FLAT or HNSW."""
    element: str
    """Such as FLOAT32."""
    dimensions: int
    metric: str
    """L2, IP or COSINE."""
    ef_runtime: int = 10
    epsilon: float = 0.01
    m: int = 16
    ef_construction: int = 200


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
    """The options that change no result, such as NOHL."""
