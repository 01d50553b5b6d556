"""Tests for the set of spread databases."""

import pytest

from starling.protocol.keyslot import key_slot
from starling.protocol.spread import ALL_SPREAD, NONE_SPREAD, DatedSpread, parse_dated_spread, parse_spread


def test_a_key_of_a_whole_database_belongs_to_the_home_slot():
    spread = parse_spread("1")
    assert [spread.slot(database, b"k") for database in (0, 1, 2)] == [0, key_slot(b"k"), 0]
    assert (ALL_SPREAD.slot(7, b"k"), NONE_SPREAD.slot(0, b"k")) == (key_slot(b"k"), 0)


@pytest.mark.parametrize(("typed", "shown"), [("ALL", "all"), (" none", "none"), ("2, 1,1,", "1,2")])
def test_the_text_is_read_as_people_type_it(typed, shown):
    dated = DatedSpread(3, 4, parse_spread(typed))
    assert str(dated.spread) == shown
    assert parse_dated_spread(str(dated)) == dated


@pytest.mark.parametrize(
    "text", ["", "-1", "1-3", "all,1", "\u0661", "9" * 5000, ",".join(map(str, range(65)))]
)
def test_other_texts_are_refused(text):
    with pytest.raises(ValueError, match="expected"):
        parse_spread(text)
