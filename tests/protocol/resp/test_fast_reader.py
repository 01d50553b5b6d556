"""Tests for the fast request parser, in whichever build is running."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from starling.protocol.resp.fast_reader import read_plain
from starling.protocol.resp.primitives import encode_command

PING = b"*1\r\n$4\r\nPING\r\n"


def read(data: bytes) -> tuple[list[list[bytes]], int]:
    found: list[list[bytes]] = []
    return found, read_plain(data, 0, found)


@given(st.lists(st.lists(st.binary(max_size=20), min_size=1, max_size=4), max_size=6), st.integers(0, 200))
def test_only_complete_requests_are_consumed(argvs: list[list[bytes]], cut: int) -> None:
    data = b"".join(map(encode_command, argvs))[:cut]
    found, taken = read(data)
    assert found == argvs[: len(found)]
    assert taken == sum(len(encode_command(argv)) for argv in found)


_ARGUMENTS = st.builds(lambda letter, size: letter * size, st.sampled_from([b"a", b"b"]), st.integers(0, 340))


@given(
    st.lists(
        st.tuples(st.lists(st.lists(_ARGUMENTS, min_size=1, max_size=7), max_size=40), st.integers(0, 3))
    )
)
@pytest.mark.slow
def test_later_input_changes_no_request_or_argument_that_is_still_in_use(reads) -> None:
    """The compiled parser reuses the objects of earlier requests."""
    kept = []
    for requests, use in reads:
        found, _ = read(b"".join(map(encode_command, requests)))
        assert found == requests
        assert [[*map(hash, argv)] for argv in found] == [[*map(hash, argv)] for argv in requests]
        for argv, expected in zip(found, requests, strict=True):
            if use == 1:
                kept.append((argv, expected))
            elif use == 2:
                kept.append((argv[-1], expected[-1]))
            elif use == 3:  # A custom command may edit its request.
                argv[1:] = [bytes(bytearray(17))] * (len(argv[-1]) % 6)
        found = argv = None
    assert [each for each, expected in kept if each != expected] == []


def test_all_canonical_requests_are_consumed() -> None:
    requests = [[b"SET", b"key", b"x" * 4000], [b"GET", b""], [b"MGET", *[b"k"] * 1023]]
    data = b"".join(map(encode_command, requests))
    assert read(data) == (requests, len(data))
    assert read(b"") == ([], 0)


@pytest.mark.parametrize(
    "odd",
    [
        b"PING\r\n",
        b"*0\r\n",
        b"*-1\r\n",
        b"*01\r\n$4\r\nPING\r\n",
        b"*1\r\n$04\r\nPING\r\n",
        b"*1\r\n$-1\r\n",
        b"*1\r\n$5\r\nPING\r\n",
        b"*1\r\n$3\r\nPING\r\n",
        b"*1\r\n:4\r\nPING\r\n",
        b"*1\n$4\nPING\n",
        b"*1025\r\n" + b"$1\r\nx\r\n" * 1025,
        b"*99999999999999999999\r\n$4\r\nPING\r\n",
        b"*1\r\n$99999999999999999999\r\nPING\r\n",
        b"*2\r\n$4\r\nPING\r\n",
        b"*",
    ],
)
def test_non_canonical_input_is_left_for_the_general_parser(odd: bytes) -> None:
    assert read(PING + odd) == ([[b"PING"]], len(PING))
