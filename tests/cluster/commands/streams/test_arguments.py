from __future__ import annotations

import pytest

from starling.cluster.commands.streams.arguments import (
    count_option,
    equals_token,
    first_id,
    group_of,
    last_id,
    loose_id,
    stream_id,
)
from starling.cluster.spec.errors import CommandError
from starling.cluster.store.values.stream import Stream
from starling.cluster.store.values.stream_groups import Group
from starling.protocol.stream_id import HALF_MAX, ID_MAX, make_id


def test_range_bounds_are_parsed_to_inclusive_ids() -> None:
    assert (first_id(b"-"), last_id(b"+")) == (0, ID_MAX)
    assert (first_id(b"5"), last_id(b"5")) == (make_id(5, 0), make_id(5, HALF_MAX))
    assert (first_id(b"(5-1"), last_id(b"(5-1")) == (make_id(5, 2), make_id(5, 0))
    assert last_id(b"(5") == make_id(5, HALF_MAX - 1)


@pytest.mark.parametrize("text", [b"(%d-%d" % (HALF_MAX, HALF_MAX), b"(-", b"(", b"x"])
def test_an_invalid_range_start_is_rejected(text: bytes) -> None:
    with pytest.raises(CommandError, match=r"invalid start ID|Invalid stream ID"):
        first_id(text)


@pytest.mark.parametrize("text", [b"(0-0", b"(+", b"(", b""])
def test_an_invalid_range_end_is_rejected(text: bytes) -> None:
    with pytest.raises(CommandError, match=r"invalid end ID|Invalid stream ID"):
        last_id(text)


def test_plus_is_accepted_only_as_a_loose_id() -> None:
    assert loose_id(b"+") == ID_MAX
    with pytest.raises(CommandError, match="Invalid stream ID"):
        stream_id(b"+")


def test_the_last_count_option_wins() -> None:
    assert count_option(()) is None
    assert count_option((b"COUNT", b"3", b"count", b"-1")) == 0
    for args in ((b"COUNT",), (b"x", b"1")):
        with pytest.raises(CommandError, match="syntax error"):
            count_option(args)


def test_tokens_are_compared_up_to_the_first_nul() -> None:
    assert equals_token(b"$\0x", b"$")


def test_a_missing_group_raises_nogroup() -> None:
    stream = Stream()
    for missing in (None, stream):
        with pytest.raises(CommandError, match="NOGROUP No such key 'k' or consumer group 'g' here"):
            group_of(missing, b"k", b"g", " here")
    stream.groups[b"g"] = Group(0, None)
    assert group_of(stream, b"k", b"g").group is stream.groups[b"g"]
