"""Shrinks dicts that have lost most of their items. Python resizes a dict only when it is added to."""

from __future__ import annotations

from sys import getsizeof
from typing import Any

_IGNORED_BYTES = 16 << 10
_ITEM_BYTES_MAX = 1024
"""A full dict takes about 40 bytes per item, so few items are left to copy by the time it exceeds this."""


def shrink_sparse(*tables: dict[Any, Any]) -> None:
    """Rebuilds each sparse dict in place, in the same order. None of them may be under iteration."""
    for table in tables:
        if getsizeof(table) > _IGNORED_BYTES + _ITEM_BYTES_MAX * len(table):
            items = table.copy()
            table.clear()
            table.update(items)
