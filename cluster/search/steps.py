"""Work that can grow with the data is a generator, so that its caller can serve other clients in between."""

from __future__ import annotations

from collections.abc import Generator, Iterable
from heapq import merge
from itertools import islice
from typing import Any, TypeAlias, TypeVar

_T = TypeVar("_T")

Steps: TypeAlias = Generator[None, None, _T]
"""Yields after at most about a millisecond of work, and returns its result."""

RUN = 2048
"""So many rows can be sorted or freed in one step."""
_FEW_VALUES = 4096


def interruptible(values: list[_T]) -> Iterable[_T]:
    """For a compiled loop over the values of one document, which cannot be split into steps. This module is
    not compiled, so the node answers pings from within the generator (store/values/signals.py).
    """
    return values if len(values) <= _FEW_VALUES else (each for each in values)


class FieldNotBuilt(Exception):
    """A query needs a field that FT.ALTER has added. It starts again once all documents have that."""


def sorted_in_steps(items: list[Any], is_descending: bool = False) -> Steps[list[Any]]:
    if len(items) <= RUN:
        return sorted(items, reverse=is_descending)
    runs = []
    for start in range(0, len(items), RUN):
        runs.append(sorted(items[start : start + RUN], reverse=is_descending))
        yield
    result: list[Any] = []
    merged = merge(*runs, reverse=is_descending)
    while len(result) < len(items):
        result += islice(merged, RUN // 4)
        yield
    return result
