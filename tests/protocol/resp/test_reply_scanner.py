"""Tests for finding the ends of replies."""

import pytest

from starling.protocol.resp.reply_scanner import ReplyScanner, interleave_arrays, join_arrays, split_array

REPLIES = [
    *(b"+OK\r\n", b"-ERR 12\r\n", b":-5\r\n", b"$-1\r\n", b"*-1\r\n", b"*0\r\n", b"_\r\n", b"$0\r\n\r\n"),
    *(b"$10\r\n*1\r\n$3\r\n\r\n\r\n", b"=5\r\ntxt:a\r\n", b"(" + b"9" * 30 + b"\r\n"),
    *(b"%1\r\n+k\r\n~2\r\n,1.5\r\n#t\r\n", b"|1\r\n+a\r\n+b\r\n*1\r\n:1\r\n"),
]


@pytest.mark.parametrize("size", [1, 2, 3, 7, 1000])
def test_replies_are_found_however_they_are_cut(size):
    data = b"*%d\r\n" % len(REPLIES) + b"".join(REPLIES)
    pieces = [data[at : at + size] for at in range(0, len(data), size)]
    assert [b"".join(each) for each in split_array(pieces)] == REPLIES
    scanner = ReplyScanner()
    assert [scanner.scan(each, 0) for each in pieces] == [-1] * (len(pieces) - 1) + [len(pieces[-1])]


@pytest.mark.parametrize("size", [1, 2, 3, 7, 20_000, 100_000])
def test_arrays_are_joined_however_they_are_cut(size):
    elements = [b":1\r\n", b"", b"$50000\r\n%b\r\n" % (b"\n" * 50_000), b"$-1\r\n" * 12]
    arrays = [b"*%d\r\n%b" % each for each in zip((1, 0, 1, 12), elements, strict=True)]
    joined = join_arrays(14, [[each[at : at + size] for at in range(0, len(each), size)] for each in arrays])
    assert b"".join(joined) == b"*14\r\n" + b"".join(elements)
    assert all(0 < len(each) <= max(size, 1 << 14) for each in joined)


@pytest.mark.parametrize("size", [1, 2, 3, 7, 20_000, 100_000])
def test_arrays_are_interleaved_however_they_are_cut(size):
    elements = [*REPLIES, b"$50000\r\n%b\r\n" % (b"\n" * 50_000), b":1\r\n"]
    arrays = [b"*5\r\n" + b"".join(elements[index::3]) for index in range(3)]
    cut = [[each[at : at + size] for at in range(0, len(each), size)] for each in arrays]
    joined = interleave_arrays(cut, [0, 1, 2] * 5)
    assert b"".join(joined) == b"*15\r\n" + b"".join(elements)
    assert all(0 < len(each) <= max(size, 1 << 14) for each in joined)
