"""Tests for finding the ends of replies."""

import pytest

from starling.protocol.resp.reply_scanner import ReplyScanner, split_array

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
