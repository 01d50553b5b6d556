"""Tests that SHARDLOG lists a request exactly if one address of a sharded cluster refuses it."""

import pytest

from starling.cluster.server.shard_log import DETAILED_ROWS_MAX, ROWS_MAX, TEXT_BYTES_MAX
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


def details(local):
    """Returns the kind, command, count, database and detail of each row."""
    return [(*row[:3], row[4], row[9]) for row in local.call("SHARDLOG", "GET", "DETAILS")[2]]


def test_databases_and_scripts_have_their_own_rows():
    local = Local()
    first, second = (local.call("SCRIPT", "LOAD", script(f"GET {key}")) for key in "xy")
    for database in ("0", "1", "1"):
        local.call("SELECT", database)
        local.call("SUNION", "a", "b")
    for name in (first, second, second):
        local.call("EVALSHA", name, "2", "a", "b")
    local.call("EVAL", script("GET x"), "2", "a", "b")
    for name in (first, second):
        local.call("EVALSHA", name, "0")
    assert details(local) == [
        (b"cross-slot", b"sunion", 1, 0, b""),
        (b"cross-slot", b"sunion", 2, 1, b""),
        (b"cross-slot", b"evalsha", 1, 1, first),
        (b"cross-slot", b"evalsha", 2, 1, second),
        (b"cross-slot", b"eval", 1, 1, first),
        (b"undeclared-key", b"get", 1, 1, first),
        (b"undeclared-key", b"get", 1, 1, second),
    ]
    assert {len(row) for row in rows(local)} == {9}
    assert local.raw("SHARDLOG", "GET", "MORE") == b"-ERR syntax error\r\n"


def test_requests_in_two_databases_name_both():
    local = Local()
    lines = f"MOVE a 2 | COPY a a DB 3 | EVAL {script('SELECT 4')} 0 | MULTI | SELECT 5 | EXEC | SWAPDB 6 7"
    for request in requests(lines):
        local.call(*request)
    assert [(row[1], row[4]) for row in details(local)] == [
        (b"move", b"0 2"),
        (b"copy", b"0 3"),
        (b"select", b"0 4"),
        (b"select", b"0 5"),
        (b"swapdb", b"6 7"),
    ]


def test_generated_scripts_do_not_fill_the_table():
    local = Local()
    for number in range(ROWS_MAX + 1):
        local.call("EVAL", f"return {number}", "2", "a", "b")
    assert details(local)[DETAILED_ROWS_MAX:] == [(b"cross-slot", b"eval", 129, 0, b"")]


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
