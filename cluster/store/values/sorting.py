"""Sorts large lists in steps.

One call of sorted() on a million elements takes seconds, and no signal handler runs meanwhile, so the node
could not answer probes (cluster.node.keepalive). This module must stay uncompiled for the same reason.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Final, TypeVar

STEP_ELEMENTS: Final = 16384

_T = TypeVar("_T", bound=Any)


def sort_in_steps(items: list[_T], key: Callable[[_T], Any] | None = None, reverse: bool = False) -> list[_T]:
    """Like sorted(), and as stable, but no single call does more than one linear merge."""
    if len(items) <= STEP_ELEMENTS:
        return sorted(items, key=key, reverse=reverse)
    middle = len(items) // 2
    merged = sort_in_steps(items[:middle], key, reverse) + sort_in_steps(items[middle:], key, reverse)
    merged.sort(key=key, reverse=reverse)  # finds the two sorted runs
    return merged
