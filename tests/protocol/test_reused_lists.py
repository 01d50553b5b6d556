"""Tests reused_lists.py, or its Cython version in the compiled build."""

from __future__ import annotations

import sys

import pytest

from starling.protocol.reused_lists import drop_all, drop_first, holds, take_last


@pytest.mark.parametrize("size", [3, 16, 17, 1000])
def test_a_reused_list_keeps_neither_its_items_nor_much_memory(size):
    item, items = object(), []
    references = sys.getrefcount(item)
    for empty in (
        drop_all,
        lambda each: drop_first(each, size),
        lambda each: [*map(take_last, [each] * size)],
    ):
        items += [item] * size
        empty(items)
        assert (items, sys.getrefcount(item)) == ([], references)
        assert sys.getsizeof(items) < 200
    with pytest.raises(IndexError):
        take_last(items)


def test_the_remaining_items_keep_their_order():
    items = [[1], [2], [3], [4]]
    drop_first(items, 0)
    drop_first(items, 1)
    assert (take_last(items), items) == ([4], [[2], [3]])
    assert holds(items, items[1]) and not holds(items, [3])
