"""Tests that SHARDLOG lists a request exactly if one address of a sharded cluster refuses it."""

import pytest

from starling.cluster.server.shard_log import ROWS_MAX, TEXT_BYTES_MAX
from starling.cluster.spec.shard_limits import MULTI_SET, SPLIT, TRANSACTION
from starling.protocol.resp.types import ErrorReply
from tests.cluster.node.standalone.routing.cluster import Routed
from tests.support.local import Local


def script(*calls, flags=None):
    body = "".join("redis.call({});".format(",".join(map(repr, call.split()))) for call in calls)
    return body if flags is None else f"#!lua~flags={flags}\\n{body}"


CORPUS = {
    "GET a | SET b 1 | MGET {t}a {t}b | DBSIZE | KEYS * | SCAN 0 | RENAME b {b}2": "",
    "SELECT 1 | SET a 1 | MOVE a 2 | SET a 1 | COPY a {a}2 DB 3 | FLUSHDB | FLUSHALL": "",
    "MULTI | SET {t}a 1 | PING | SELECT 1 | PUBLISH c m | SET {t}b 1 | EXEC": "",
    "MULTI | MGET a b | DISCARD | WATCH a | WATCH {a}2 | MULTI | SET a 1 | EXEC": "",
    "CLIENT TRACKING off | SUBSCRIBE news | PSUBSCRIBE news.*": "",
    f"EVAL {script('GET a', 'GET {a}2', 'TIME')} 1 a | EVAL {script('PING')} 0": "",
    f"EVAL {script('KEYS {a}:*', 'SCAN 0 MATCH {a}:* COUNT 5', 'KEYS a')} 1 a": "",
    "SORT {t}ids BY {t}w:* GET # | SORT ids BY nosort | SELECT 1 | FT._LIST": "",
    "MGET a b | DEL a b | UNLINK a b | EXISTS a b | TOUCH a b | JSON.MGET a b $": "split",
    "MSET a 1 b 2": "multi-key-set",
    "JSON.MSET x $ 1 y $ 2": "multi-key-set",
    "MSETNX a 1 b 2": "cross-slot",
    "XREAD STREAMS s t 0 0": "cross-slot",
    "RPUSH l 1 | BLPOP l m 1": "cross-slot",
    "WATCH a b": "cross-slot",
    f"EVAL {script('GET a', 'GET b')} 2 a b": "cross-slot",
    "MULTI | SET a 1 | SET b 1 | EXEC": "transaction",
    "MULTI | PING | MSET a 1 b 2 | EXEC": "transaction",
    f"MULTI | EVAL {script('GET a')} 1 a | GET b | EXEC": "transaction",
    "MULTI | SUNION s t | EXEC": "cross-slot transaction",
    f"MULTI | EVAL {script('GET c')} 1 a | GET b | EXEC": "transaction undeclared-key",
    "WATCH a | MULTI | SET b 1 | EXEC": "watch",
    "WATCH a | WATCH b | MULTI | SET b 1 | EXEC": "watch",
    "MULTI | DBSIZE | EXEC": "keyless-in-multi",
    "MULTI | SET a 1 | FLUSHDB | EXEC": "keyless-in-multi",
    f"EVAL {script('GET b')} 1 a": "undeclared-key",
    f"EVAL {script('GET a')} 0": "undeclared-key",
    f"EVAL {script('MGET a b')} 1 a": "undeclared-key",
    f"EVAL {script('GET b', flags='allow-cross-slot-keys')} 1 a": "undeclared-key",
    f"EVAL {script('KEYS *')} 0": "keyless-in-script",
    f"EVAL {script('KEYS {b}*')} 1 a": "keyless-in-script",
    f"EVAL {script('KEYS *{a}')} 1 a": "keyless-in-script",
    f"EVAL {script('SCAN 0 MATCH {a}* MATCH *')} 1 a": "keyless-in-script",
    f"EVAL {script('FT._LIST')} 0": "keyless-in-script",
    f"EVAL {script('GET a', flags='no-cluster')} 1 a": "no-cluster-script",
    "SORT ids BY w:*": "sort-pattern",
    "CLIENT TRACKING on BCAST": "tracking",
    "CLIENT TRACKING on OPTIN | SUBSCRIBE __keyevent@0__:expired": "",
    "CONFIG SET notify-keyspace-events KA | PSUBSCRIBE *": "",
    "SSUBSCRIBE news": "shard-channel",
    "CLIENT UNPAUSE": "one-node",
    "SWAPDB 0 1": "swapdb",
    "SELECT 1 | FT.CREATE i SCHEMA f TAG": "search-database",
}


def requests(lines):
    """In an argument, ~ stands for a space."""
    for line in lines.split("|"):
        yield [each.replace("~", " ").replace("\\n", "\n") for each in line.split()]


def has_error(reply):
    return (
        any(map(has_error, reply)) if isinstance(reply, list) else isinstance(reply, ErrorReply | Exception)
    )


def rows(local):
    return local.call("SHARDLOG", "GET")[2]


@pytest.mark.parametrize("unsharded", [False, True])
def test_each_kind_is_listed_on_the_slow_and_the_fast_path(unsharded):
    local = Local(unsharded=unsharded)
    for lines, expected in CORPUS.items():
        for _ in ("slow path", "fast path"):
            for request in requests(lines):
                assert local.raw(*request).startswith(b"-") == (request[0] == "FT.CREATE"), lines
            local.session = local.connect()
            assert {row[0].decode() for row in rows(local)} == set(expected.split()), lines
            assert all(row[2] == 1 for row in rows(local)), lines
            local.call("FLUSHALL")
            local.call("SHARDLOG", "RESET")


@pytest.mark.slow
@pytest.mark.parametrize("splits", ["no", "yes"])
def test_shards_refuse_exactly_what_is_listed(splits):
    cluster = Routed(standalone_split_transactions=splits)
    allowed = {SPLIT, MULTI_SET, TRANSACTION} if splits == "yes" else {SPLIT}
    wrong = {}
    for lines, kinds in CORPUS.items():
        client = cluster.plain()
        replies = [client.call(*request) for request in requests(lines)]
        if has_error(replies) != bool(set(kinds.split()) - allowed):
            wrong[lines] = replies
    assert not wrong


def test_a_row_has_the_first_example_without_values_and_with_short_names():
    local, key = Local(), "k" * 1000
    local.call("CLIENT", "SETNAME", "n" * 1000)
    local.call("SELECT", "3")
    local.now_ms += 5000
    local.call("MSET", "a", "secret", "{a}2", "secret", key, "secret")
    local.call("MSET", "x", "1", "y", "2")
    local.now_ms += 1000
    keys, name = [b"a", b"k" * TEXT_BYTES_MAX + b"..."], b"n" * TEXT_BYTES_MAX + b"..."
    row = [b"multi-key-set", b"mset", 2, 1000, 3, keys, name, b"default", b"127.0.0.1:1"]
    assert local.call("SHARDLOG", "GET") == [6000, 0, [row]]
    local.call("CONFIG", "RESETSTAT")
    assert local.call("SHARDLOG", "GET") == [0, 0, []]


def test_a_full_table_counts_what_it_omits():
    local = Local()
    for number in range(ROWS_MAX):
        local.server.shard_log.add("one-node", str(number), local.session, [])
    local.call("MSET", "a", "1", "b", "2")
    _, omitted, listed = local.call("SHARDLOG", "GET")
    assert (omitted, len(listed)) == (1, ROWS_MAX)


def test_only_an_administrator_may_read_or_reset_the_table():
    local = Local()
    local.call("ACL", "SETUSER", "app", "on", "nopass", "~*", "+@all", "-@admin")
    local.call("AUTH", "app", "x")
    assert all(local.raw("SHARDLOG", each).startswith(b"-NOPERM") for each in ("GET", "RESET"))
