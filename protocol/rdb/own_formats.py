"""Reads a large value of a declared type that has its own RDB format, while its bytes arrive."""

from __future__ import annotations

from starling.protocol.rdb.partial_reads import Reading, arrived
from starling.protocol.rdb.source import Source
from starling.protocol.value_types import DeclaredValue, OwnFormat


def read_own(source: Source, own: OwnFormat, *, keeps: bool = True) -> Reading[DeclaredValue]:
    """Without `keeps`, the elements are dropped as they are read."""
    value, left = yield from arrived(source, own.begin)
    while left := own.add(value if keeps else value.copy(), source, left):
        yield
    return value
