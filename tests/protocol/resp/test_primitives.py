"""Tests for the basic RESP encoders, in whichever build is running."""

from __future__ import annotations

from sys import getsizeof

import hiredis
import pytest
from hypothesis import given
from hypothesis import strategies as st

from starling.protocol.resp import primitives
from starling.protocol.resp.primitives import add_bulk, add_header, add_integer, add_line, encode_command
from starling.protocol.resp.types import ErrorReply, Status


@given(st.lists(st.binary(), min_size=1, max_size=5))
def test_commands_are_encoded_as_hiredis_does(argv: list[bytes]) -> None:
    assert encode_command(argv) == hiredis.pack_command(tuple(argv))  # type: ignore[arg-type]


@given(st.lists(st.binary() | st.binary().map(bytearray) | st.just(bytes(5000)), min_size=1, max_size=12))
def test_a_command_is_appended_and_measured_as_it_is_encoded(argv: list[bytes]) -> None:
    out, expected = bytearray(b"before"), hiredis.pack_command(tuple(map(bytes, argv)))
    primitives.add_command(out, argv)
    assert (out, primitives.command_bytes(argv)) == (b"before" + expected, len(expected))


def test_arguments_may_be_bytes_subclasses_or_bytearrays() -> None:
    odd = (b"SET", Status(b"k"), bytearray(b"v"))
    assert encode_command(odd) == encode_command([b"SET", b"k", b"v"])  # type: ignore[arg-type]


@pytest.mark.parametrize("size", [0, 1, 9, 10, 99, 100, 4096, 4097, 100_000])
def test_bulks_of_any_size(size: int) -> None:
    out = bytearray(b"+OK\r\n")
    add_bulk(out, b"x" * size)
    add_bulk(out, bytearray(b"y" * size))  # type: ignore[arg-type]
    assert out == b"+OK\r\n$%d\r\n%b\r\n$%d\r\n%b\r\n" % (size, b"x" * size, size, b"y" * size)


@pytest.mark.parametrize("value", [0, 7, -7, 10, 99, -100, 2**63 - 1, -(2**63), 2**63, -(2**80)])
def test_integers_of_any_size(value: int) -> None:
    out = bytearray()
    add_integer(out, value)
    assert out == b":%d\r\n" % value


@pytest.mark.parametrize("size", [0, 9, 10, 123_456])
def test_array_headers(size: int) -> None:
    out = bytearray(b"+OK\r\n")
    add_header(out, b"*", size)
    assert out == b"+OK\r\n*%d\r\n" % size


def test_a_line_break_in_a_line_becomes_a_space() -> None:
    out = bytearray(b":1\r\n")
    add_line(out, b"-", ErrorReply(b"ERR a\rb\nc\r\n"))
    add_line(out, b"+", b"")
    assert out == b":1\r\n-ERR a b c  \r\n+\r\n"


@pytest.mark.parametrize("expected_bytes", [0, 399, 400, 5000, 1 << 40])
def test_a_new_buffer_is_empty_and_grows_past_the_expected_size(expected_bytes):
    out = primitives.new_buffer(expected_bytes)
    assert out == b""
    for size in (1, 600, 1 << 20):
        primitives.add_bytes(out, b"x" * size)
        out += b"y"
    assert out == b"xy" + b"x" * 600 + b"y" + b"x" * (1 << 20) + b"y"


def test_a_short_reply_does_not_keep_the_room_for_a_long_one():
    out = primitives.new_buffer(100_000)
    add_integer(out, 1)
    assert primitives.trimmed(out) == b":1\r\n"
    assert getsizeof(primitives.trimmed(out)) < 1000


@pytest.mark.parametrize("hold", [lambda out: out, memoryview], ids=["reference", "view"])
def test_a_finished_buffer_is_not_reused_while_it_is_held(hold) -> None:
    def reply(number: int) -> bytearray:
        out = primitives.new_buffer(0)
        add_integer(out, number)
        return primitives.trimmed(out)

    held = hold(reply(1))
    assert [bytes(reply(222)), bytes(reply(3)), held] == [b":222\r\n", b":3\r\n", b":1\r\n"]
