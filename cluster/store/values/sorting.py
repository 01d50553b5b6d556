"""Sorts large lists in steps, so that signal handlers can run in between.

During a long command, a node answers cluster bus pings from a signal handler (cluster.node.keepalive). One
call of sorted() on a million elements would block that handler for seconds. Cython code would block it too,
so this module must stay uncompiled.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Final, TypeVar

STEP_ELEMENTS: Final = 16384

_T = TypeVar("_T", bound=Any)


def sort_in_steps(items: list[_T], key: Callable[[_T], Any] | None = None, reverse: bool = False) -> list[_T]:
    """Returns the same as sorted(), but sorts in short steps between which signal handlers can run.

    Each step sorts a small slice or merges two sorted halves.
    """
    if len(items) <= STEP_ELEMENTS:
        return sorted(items, key=key, reverse=reverse)
    middle = len(items) // 2
    merged = sort_in_steps(items[:middle], key, reverse) + sort_in_steps(items[middle:], key, reverse)
    merged.sort(key=key, reverse=reverse)  # finds the two sorted runs
    return merged
