"""Tests for the RESP request and reply parsers."""

import socket
from itertools import pairwise

import pytest
from hypothesis import given
from hypothesis import strategies as st

from starling.protocol.resp.primitives import encode_command
from starling.protocol.resp.reader import (
    Limits,
    ProtocolError,
    QueryBufferExceeded,
    ReplyReader,
    RequestReader,
)
from starling.protocol.resp.types import ErrorReply
from tests.support.oracle import Oracle

requests = st.lists(
    st.lists(st.binary(max_size=12) | st.sampled_from([b"*", b"\r\n*1\r\n", b"+OK", b"$5\r\n"]), min_size=1),
    min_size=1,
)
FRAGMENTS = (
    b"PING\r\n|*1\r\n$4\r\nPING\r\n|*0\r\n|*-1\r\n|\r\n|*2\r\n|$3\r\nfoo\r\n|*1\r\n|"
    b"*1\r\n*1\r\n|+OK\r\n|:1\r\n|"
    b"$-1\r\n|~1\r\n|%1\r\n|$0\r\n\r\n|'a\r\n|\0|$2\r\n"
)
lines = st.sampled_from(FRAGMENTS.split(b"|"))
garbage = st.lists(st.binary(max_size=6) | lines).map(b"".join)

REDIS_ERRORS = [
    (b"*2147483648\r\n", "invalid multibulk length"),
    (b"*x\r\n", "invalid multibulk length"),
    (b"*\r\n", "invalid multibulk length"),
    (b"*01\r\n", "invalid multibulk length"),
    (b"*+1\r\n", "invalid multibulk length"),
    (b"*99999999999999999999\r\n", "invalid multibulk length"),
    (b"*1\r\n:5\r\n", "expected '$', got ':'"),
    (b"*1\r\n+PING\r\n", "expected '$', got '+'"),
    (b"*1\r\n=8\r\ntxt:PING\r\n", "expected '$', got '='"),
    (b"*1\r\n*1\r\n$4\r\nPING\r\n", "expected '$', got '*'"),
    (b"*1\r\n~1\r\n$4\r\nPING\r\n", "expected '$', got '~'"),
    (b"*1\r\n_\r\n", "expected '$', got '_'"),
    (b"*1\r\n#t\r\n", "expected '$', got '#'"),
    (b"*1\r\n\r\n", "expected '$', got ' '"),
    (b"*1\r\n\n\r\n", "expected '$', got ' '"),
    (b"*1\r\n\xff1\r\n", "expected '$', got '\xff'"),
    (b"*1\r\n$-1\r\n", "invalid bulk length"),
    (b"*1\r\n$\r\n", "invalid bulk length"),
    (b"*1\r\n$x\r\n", "invalid bulk length"),
    (b"*1\r\n$04\r\nPING\r\n", "invalid bulk length"),
    (b"*1\r\n$536870913\r\n", "invalid bulk length"),
    (b"*1\r\n$9999999999999999999999\r\n", "invalid bulk length"),
    (b"*" + b"1" * 70_000, "too big mbulk count string"),
    (b"*1\r\n$" + b"1" * 70_000, "too big bulk count string"),
    (b"*1\r\n" + b"x" * 70_000, "too big bulk count string"),
    (b"A" * 70_000, "too big inline request"),
    (b'ECHO "a\r\n', "unbalanced quotes in request"),
    (b"ECHO 'a'b\r\n", "unbalanced quotes in request"),
]


def read(*chunks: bytes, reader: RequestReader | None = None) -> list[list[bytes] | str]:
    """Feeds the chunks and returns the parsed requests, followed by the protocol error's text if any."""
    reader = reader or RequestReader()
    found: list[list[bytes] | str] = []
    try:
        for chunk in chunks:
            reader.feed(chunk)
            while (argv := reader.next()) is not None:
                found.append(argv)
    except ProtocolError as error:
        found.append(str(error))
    return found


def cut(data: bytes, offsets: list[int]) -> list[bytes]:
    edges = [0, *sorted(offset % (len(data) + 1) for offset in offsets), len(data)]
    return [data[start:stop] for start, stop in pairwise(edges)]


@given(requests, st.lists(st.integers(0, 10_000)))
def test_a_pipeline_split_anywhere(argvs: list[list[bytes]], offsets: list[int]) -> None:
    data = b"".join(map(encode_command, argvs))
    assert read(*cut(data, offsets)) == argvs


def test_a_request_split_at_every_byte() -> None:
    data = encode_command([b"SET", b"key", b"a\r\nvalue"]) + b"GET key\r\n" + encode_command([b"PING"])
    whole = [[b"SET", b"key", b"a\r\nvalue"], [b"GET", b"key"], [b"PING"]]
    assert read(*(data[offset : offset + 1] for offset in range(len(data)))) == whole
    for offset in range(len(data)):
        assert read(data[:offset], data[offset:]) == whole


@given(garbage, st.lists(st.integers(0, 10_000)))
def test_garbage_is_parsed_the_same_for_any_chunking(data: bytes, offsets: list[int]) -> None:
    """Input fed one byte at a time never takes the parser's fast path, so other chunkings are compared with
    it.
    """
    reference = read(*(data[offset : offset + 1] for offset in range(len(data))))
    assert read(data) == reference
    assert read(*cut(data, offsets)) == reference
    assert all(isinstance(item, str) or all(type(arg) is bytes for arg in item) for item in reference)


@pytest.mark.parametrize(("data", "text"), REDIS_ERRORS)
def test_malformed_requests_give_the_errors_of_redis(data: bytes, text: str) -> None:
    good = encode_command([b"PING"])
    assert read(data) == [f"Protocol error: {text}"]
    assert read(good + data) == [[b"PING"], f"Protocol error: {text}"]
    assert read(good, good + data) == [[b"PING"], [b"PING"], f"Protocol error: {text}"]


@pytest.mark.parity
@pytest.mark.parametrize(("data", "text"), REDIS_ERRORS)
def test_redis_gives_the_expected_errors_for_malformed_requests(
    oracle: Oracle, data: bytes, text: str
) -> None:
    with socket.create_connection(("127.0.0.1", oracle.port), timeout=5) as link:
        link.sendall(data)
        assert link.recv(1000) == b"-ERR Protocol error: %b\r\n" % text.encode("latin-1")


@pytest.mark.parametrize(
    ("data", "argvs"),
    [
        (b"*0\r\n*-1\r\n*-5\r\n\r\n\n  \r\nPING\r\n", [[b"PING"]]),
        (b"*1\rX$4\rXPINGab", [[b"PING"]]),
        (b"*1\r\n$0\r\n\r\n", [[b""]]),
        (b"$4\r\nPING\n", [[b"$4"], [b"PING"]]),
        (b"A" * 70_000 + b"\r\n", [[b"A" * 70_000]]),
        (b"PI\0NG\r\nPING\r\n", []),
        (b"*1\0\r\n$4\r\nPING\r\n", []),
        (b"*1000000000\r\n", []),
        (b"*2147483647\r\n$4\r\nPING\r\n", []),
    ],
)
def test_unusual_input_that_redis_accepts(data: bytes, argvs: list[list[bytes]]) -> None:
    assert read(data) == argvs
    assert read(encode_command([b"PING"]) + data) == [[b"PING"], *argvs]


def test_a_declared_array_length_allocates_nothing() -> None:
    reader = RequestReader()
    data = encode_command([b"PING"]) + b"*1000000000\r\n$1\r\na\r\n"
    assert read(data, reader=reader) == [[b"PING"]]
    assert reader.pending_bytes() == len(b"*1000000000\r\n$1\r\na\r\n")


def test_proto_max_bulk_len_is_enforced() -> None:
    reader = RequestReader(Limits(bulk_bytes=4))
    assert read(encode_command([b"PING"]), encode_command([b"PINGS"]), reader=reader) == [
        [b"PING"],
        "Protocol error: invalid bulk length",
    ]


def test_unauthenticated_clients_have_small_limits() -> None:
    def unauthenticated() -> RequestReader:
        reader = RequestReader()
        reader.authenticated = False
        return reader

    assert read(encode_command([b"a"] * 10), reader=unauthenticated()) == [[b"a"] * 10]
    assert read(b"*11\r\n", reader=unauthenticated()) == ["Protocol error: unauthenticated multibulk length"]
    assert read(encode_command([b"a" * 16384]), reader=unauthenticated()) == [[b"a" * 16384]]
    assert read(b"*1\r\n$16385\r\n", reader=unauthenticated()) == [
        "Protocol error: unauthenticated bulk length"
    ]


def test_auth_in_a_pipeline_lifts_the_limits_for_later_requests() -> None:
    reader = RequestReader()
    reader.authenticated = False
    reader.feed(encode_command([b"AUTH", b"secret"]) + encode_command([b"MGET"] + [b"k"] * 20))
    assert reader.next() == [b"AUTH", b"secret"]
    reader.authenticated = True
    assert reader.next() == [b"MGET"] + [b"k"] * 20
    assert reader.next() is None


def test_the_query_buffer_limit_is_enforced() -> None:
    reader = RequestReader(Limits(query_buffer_bytes=1000))
    reader.feed(b"*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$5000\r\n")
    assert reader.next() is None
    with pytest.raises(QueryBufferExceeded):
        for _ in range(20):
            reader.feed(b"x" * 100)
            assert reader.next() is None


def test_pending_bytes_counts_incomplete_requests() -> None:
    reader = RequestReader()
    data = encode_command([b"SET", b"k", b"value"])
    for offset in range(len(data)):
        reader.feed(data[offset : offset + 1])
        if offset < len(data) - 1:
            assert reader.next() is None
            assert reader.pending_bytes() == offset + 1
    assert reader.next() == [b"SET", b"k", b"value"]
    assert reader.pending_bytes() == 0
    reader.feed(data + data[:7])
    assert reader.next() == [b"SET", b"k", b"value"]
    assert reader.next() is None
    assert reader.pending_bytes() == 7


def test_a_large_value_in_many_chunks() -> None:
    value = bytes(range(256)) * 4096
    data = encode_command([b"SET", b"k", value]) + encode_command([b"PING"])
    chunks = [data[offset : offset + 1000] for offset in range(0, len(data), 1000)]
    assert read(*chunks) == [[b"SET", b"k", value], [b"PING"]]


def test_a_long_pipeline() -> None:
    argvs = [[b"SET", b"key:%d" % number, b"*%d" % number] for number in range(5000)]
    data = b"".join(map(encode_command, argvs))
    assert read(data) == argvs
    assert read(*(data[offset : offset + 777] for offset in range(0, len(data), 777))) == argvs


def test_replies_are_parsed_across_reads() -> None:
    reader = ReplyReader()
    reader.feed(b"+OK\r\n-ERR no\r\n*2\r\n$1\r\na\r\n-WRONGTYPE x\r\n%1\r\n+k\r\n,1.5\r\n_\r\n:")
    assert reader.replies() == [b"OK", b"ERR no", [b"a", b"WRONGTYPE x"], {b"k": 1.5}, None]
    reader.feed(b"5\r\n-ERR again\r\n")
    number, error = reader.replies()
    assert number == 5
    assert isinstance(error, ErrorReply)
    assert reader.replies() == []


def test_an_invalid_reply_is_a_protocol_error() -> None:
    reader = ReplyReader()
    reader.feed(b"what?\r\n")
    with pytest.raises(ProtocolError, match="Protocol error"):
        reader.replies()


def test_on_pipeline_is_called_before_and_after_a_split_request() -> None:
    reader, prefetched = RequestReader(), list[list[bytes]]()
    reader.on_pipeline = prefetched.extend
    argvs = [[b"GET", b"%d" % number] for number in range(5)]
    data = b"".join(map(encode_command, argvs))
    assert read(*cut(data, [len(data) // 2]), reader=reader) == argvs
    assert sorted(prefetched) == argvs[:2] + argvs[3:]
