"""Tests for splitting inline commands into arguments."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from starling.protocol.resp.inline import split_args


@pytest.mark.parametrize(
    ("line", "args"),
    [
        (b"", []),
        (b" \t\r", []),
        (b"SET k v\r", [b"SET", b"k", b"v"]),
        (b'ECHO ""', [b"ECHO", b""]),
        (rb'"a\x41\n\r\t\a\b\q\\\"" b', [b'aA\n\r\t\a\bq\\"', b"b"]),
        (rb'"\xZ1\x4"', [b"xZ1x4"]),
        (rb"'a\'b\n'", [rb"a'b\n"]),
        (b'a"b c"', [b"ab c"]),
        (b"a'b c' d", [b"ab c", b"d"]),
        (b'"a"\x0b"b"\x0cc', [b"a", b"b", b"c"]),
        (b"\xff\xfe", [b"\xff\xfe"]),
    ],
)
def test_lines_are_split_into_arguments(line: bytes, args: list[bytes]) -> None:
    assert split_args(line) == args


@pytest.mark.parametrize("line", [b'"', b"'", b'"a', b"a'b", b'"a"b', b"'a'b", b'"a\\', b'"a\\"', b"'a\\'"])
def test_unbalanced_quotes(line: bytes) -> None:
    assert split_args(line) is None


@given(st.lists(st.binary()))
def test_any_argument_can_be_quoted(args: list[bytes]) -> None:
    quoted = [b'"%b"' % b"".join(b"\\x%02x" % byte for byte in arg) for arg in args]
    assert split_args(b" ".join(quoted)) == args


@given(st.text(alphabet="ab\\\"' x4", max_size=60))
def test_arbitrary_quoting_never_raises(line: str) -> None:
    args = split_args(line.encode())
    assert args is None or all(isinstance(arg, bytes) for arg in args)
