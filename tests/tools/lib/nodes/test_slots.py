from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from starling.tools.lib.nodes.slots import (
    SLOT_COUNT,
    even_shares,
    from_ranges,
    parse_range,
    ranges,
    show_ranges,
    show_slots,
)


def test_consecutive_slots_form_ranges() -> None:
    assert ranges([5, 1, 2, 3, 9]) == [(1, 3), (5, 5), (9, 9)]
    assert show_ranges({1, 2, 3, 5}) == "[1-3],[5]"
    assert show_ranges(()) == ""


@given(st.sets(st.integers(0, SLOT_COUNT - 1), max_size=50))
def test_ranges_round_trip(slots: set[int]) -> None:
    assert from_ranges(ranges(slots)) == slots


def test_a_sentence_names_only_ten_ranges() -> None:
    assert show_slots({1, 2, 3, 5}) == "1-3, 5"
    assert show_slots(range(0, 22, 2)).endswith("16, 18 and others")


@pytest.mark.parametrize("text", ["", "x", "5-4", "-1", "0-16384"])
def test_an_invalid_range_is_refused(text: str) -> None:
    with pytest.raises(ValueError, match=r"invalid literal|bad slot range"):
        parse_range(text)


def test_even_shares_match_redis_cli() -> None:
    assert even_shares(3) == [(0, 5460), (5461, 10922), (10923, 16383)]


@given(st.integers(1, 1000))
def test_shares_cover_every_slot_evenly(count: int) -> None:
    shares = even_shares(count)
    assert [slot for first, last in shares for slot in range(first, last + 1)] == list(range(SLOT_COUNT))
    sizes = {last - first + 1 for first, last in shares}
    assert max(sizes) - min(sizes) <= 1
