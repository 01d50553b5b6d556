"""Operations on the short lists that every request fills and empties.

Python frees a list's memory when it becomes empty. The compiled build (reused_lists.pyx) keeps that of a
short one, so that the next request allocates nothing.
"""

from __future__ import annotations

from typing import TypeVar

Item = TypeVar("Item")


def drop_all(items: list[Item]) -> None:
    items.clear()


def drop_first(items: list[Item], count: int) -> None:
    del items[:count]


def take_last(items: list[Item]) -> Item:
    """Raises IndexError if the list is empty."""
    return items.pop()


def holds(items: list[Item], item: Item) -> bool:
    """Like `in`, but compares only by identity."""
    return any(each is item for each in items)
