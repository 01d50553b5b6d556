from __future__ import annotations

import random
from collections.abc import Iterator

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from starling.cluster.commands.collections import REPEATS_MAX, random_count
from starling.cluster.spec.errors import CommandError
from starling.cluster.store.values.hash import Hash
from starling.cluster.store.values.list import List
from starling.cluster.store.values.sampling import random_indexes
from starling.cluster.store.values.set import Set
from starling.cluster.store.values.sorted_set import SortedSet
from tests.support.local import Local

key = st.sampled_from([b"{k}1", b"{k}2", b"{k}3"])
member = st.sampled_from([b"a", b"b", b"c", b"1", b"22"])
number = st.sampled_from([b"0", b"1", b"2", b"-1", b"0.1"])
side = st.sampled_from([b"LEFT", b"RIGHT"])


def requests(*parts: bytes | st.SearchStrategy[bytes]) -> st.SearchStrategy[tuple[bytes, ...]]:
    return st.tuples(*(st.just(part) if isinstance(part, bytes) else part for part in parts))


writes = st.one_of(
    requests(b"HSET", key, member, number),
    requests(b"HINCRBYFLOAT", key, member, number),
    requests(b"HDEL", key, member),
    requests(b"RPUSH", key, member, member, member),
    requests(b"LMOVE", key, key, side, side),
    requests(b"LMPOP", b"2", key, key, side, b"COUNT", b"2"),
    requests(b"LREM", key, number, member),
    requests(b"LTRIM", key, number, number),
    requests(b"SADD", key, member, member, member),
    requests(b"SPOP", key),
    requests(b"SPOP", key, number),
    requests(b"SMOVE", key, key, member),
    requests(b"SUNIONSTORE", key, key, key),
    requests(b"SDIFFSTORE", key, key, key),
    requests(b"ZADD", key, number, member, number, member),
    requests(b"ZINCRBY", key, number, member),
    requests(b"ZMPOP", b"2", key, key, b"MIN", b"COUNT", b"2"),
    requests(b"ZPOPMAX", key, number),
    requests(b"ZUNIONSTORE", key, b"2", key, key),
    requests(b"ZRANGESTORE", key, key, number, number),
    requests(b"ZREMRANGEBYRANK", key, number, number),
    requests(b"DEL", key),
)


def contents(local: Local) -> Iterator[tuple[bytes, object]]:
    """Yields every key in the node's database 0 with its contents as plain Python values. Lists and sorted
    sets keep their order.
    """
    keyspace = local.server.databases[0]
    for name in sorted(keyspace.keys()):
        value = keyspace.get(name)
        assert isinstance(value, Hash | List | Set | SortedSet)
        assert len(value), "an empty collection must be deleted"
        yield name, dict(value.items()) if isinstance(value, Hash) else _plain(value)


def _plain(value: List | Set | SortedSet) -> object:
    return set(value) if isinstance(value, Set) else list(value)


@settings(max_examples=50)
@given(st.lists(writes, max_size=30))
@pytest.mark.slow
def test_propagated_commands_reproduce_the_data_on_a_replica(script: list[tuple[bytes, ...]]) -> None:
    primary, replica = Local(cluster=True), Local(cluster=True)
    replica.server.random.seed(2)
    for command in script:
        primary.call(*command)
    for argv in primary.written:
        replica.call(*argv)
    assert list(contents(primary)) == list(contents(replica))


@given(st.integers(1, 20), st.integers(-30, 30))
def test_random_indexes(size: int, count: int) -> None:
    indexes = random_indexes(random.Random(1), size, count)
    assert all(0 <= index < size for index in indexes)
    if count < 0:
        assert len(indexes) == -count
    else:
        assert len(indexes) == len(set(indexes)) == min(size, count)


@pytest.mark.parametrize(
    ("create", "draw"),
    [("SADD k a", "SRANDMEMBER"), ("HSET k a 1", "HRANDFIELD"), ("ZADD k 1 a", "ZRANDMEMBER")],
)
def test_counts_of_random_members_are_bounded(create: str, draw: str, local: Local) -> None:
    local.call(*create.split())
    assert local.call(draw, "k", (1 << 63) - 1) == [b"a"]
    assert local.call(draw, "k", -REPEATS_MAX - 1) == b"ERR value is out of range"
    with pytest.raises(CommandError, match="value is out of range"):
        random_count(b"9223372036854775807", doubled=True)


def test_lmpop_parses_its_keys_side_and_count(local: Local) -> None:
    local.call("RPUSH", "b", 1, 2, 3)
    assert local.call("LMPOP", 2, "a", "b", "LEFT") == [b"b", [b"1"]]
    assert local.call("LMPOP", 1, "b", "right", "count", 7) == [b"b", [b"3", b"2"]]
    for args in ("2 a LEFT", "1 a x", "1 a LEFT COUNT"):
        assert local.call("LMPOP", *args.split()) == b"ERR syntax error"
    assert local.call("LMPOP", 0, "a", "LEFT") == b"ERR numkeys should be greater than 0"
    assert local.call("LMPOP", 1, "a", "LEFT", "COUNT", 0) == b"ERR count should be greater than 0"


def test_a_write_counts_neither_hit_nor_miss(local: Local) -> None:
    for request in (
        ("HDEL", "h", "f"),
        ("HSET", "h", "f", 1),
        ("HDEL", "h", "f"),
        ("SPOP", "s"),
        ("LPOP", "l"),
    ):
        local.call(*request)
    keyspace = local.server.databases[0]
    assert (keyspace.hits, keyspace.misses) == (0, 0)


def test_a_read_counts_a_hit_or_a_miss(local: Local) -> None:
    local.call("RPUSH", "l", "a")
    local.call("LLEN", "l")
    local.call("LLEN", "none")
    keyspace = local.server.databases[0]
    assert (keyspace.hits, keyspace.misses) == (1, 1)


@pytest.mark.parametrize(
    ("directive", "value", "request_line", "encoding"),
    [
        ("hash-max-listpack-entries", "1", "HSET k a 1 b 2", b"hashtable"),
        ("hash-max-listpack-value", "3", "HSET k a long", b"hashtable"),
        ("set-max-intset-entries", "1", "SADD k 1 2", b"listpack"),
        ("set-max-listpack-entries", "1", "SADD k a b", b"hashtable"),
        ("set-max-listpack-value", "3", "SADD k long", b"hashtable"),
        ("list-max-listpack-size", "1", "RPUSH k a b", b"quicklist"),
        ("zset-max-listpack-entries", "0", "ZADD k 1 a", b"skiplist"),
        ("zset-max-listpack-value", "3", "ZADD k 1 long", b"skiplist"),
    ],
)
def test_compact_encodings_respect_the_configured_limits(
    directive: str, value: str, request_line: str, encoding: bytes
) -> None:
    local = Local(cluster=True)
    request = request_line.split()
    local.call(*request)
    packed = local.call("OBJECT", "ENCODING", "k")
    assert packed != encoding
    local.call("DEL", "k")
    local.server.options.change({directive: value})
    local.call(*request)
    assert local.call("OBJECT", "ENCODING", "k") == encoding


@pytest.mark.parametrize(
    "request_",
    ["SUNIONSTORE d none", "ZRANGESTORE d none 0 -1", "SORT none STORE d", "BITOP AND d none"],
)
def test_an_empty_result_deletes_an_expired_destination(request_: str, local: Local) -> None:
    local.call("SET", "d", "1", "PX", "100")
    local.now_ms += 101
    local.events.clear()
    assert local.call(*request_.split()) == 0
    assert local.events == [(b"d", b"del", 1)]
    assert local.written[-1] == request_.encode().split()
    assert local.server.databases[0].stored(b"d") is None
