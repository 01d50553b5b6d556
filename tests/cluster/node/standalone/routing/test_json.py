"""Tests for JSON.MGET and JSON.MSET across slots on standalone-port."""

import pytest

from tests.cluster.node.standalone.routing.cluster import Routed, ask

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def cluster():
    return Routed(standalone_split_transactions="yes")


@pytest.fixture(params=["plain", "transaction"])
def call(request, cluster):
    client = cluster.plain()
    ask(client, "FLUSHALL")
    if request.param == "plain":
        return lambda line: ask(client, line)[0]
    return lambda line: ask(client, "MULTI", line, "EXEC")[-1][0]


def test_the_replies_are_those_of_one_server(cluster, call):
    a, b, c = cluster.shard_keys()
    assert call(f'JSON.MSET {a} $ 0 {b} $ {{"n":2}} n $ {{"n":3}} {a} $ {{"n":1}}') == b"OK"
    call(f"SET {c} text")
    assert call(f"JSON.MGET {b} {a} {c} none {b} $.n") == [b"[2]", b"[1]", None, None, b"[2]"]
    assert call(f"JSON.MGET n {a} {b} n") == [b"3", b"1", b"2"]  # The path is also the name of a key.


@pytest.mark.parametrize(
    "invalid", ["$ {", "$[ 1", "$ " + "[" * 200 + "]" * 200], ids=["value", "path", "depth"]
)
def test_an_invalid_value_or_path_changes_nothing(cluster, call, invalid):
    a, b, c = cluster.shard_keys()
    call(f"JSON.SET {b} $ 0")
    assert call(f"JSON.MSET {a} $ 1 {b} {invalid} {c} $ 1") == call(f"JSON.SET {b} {invalid}") != b"OK"
    assert call(f"JSON.MGET {a} {b} {c} .") == [None, b"0", None]


def test_an_error_that_depends_on_the_data_says_that_other_slots_may_have_changed(cluster, call):
    a, b, _ = cluster.shard_keys()
    assert call(f"JSON.MSET {a} $ 1 {b} $.n 1") == (
        b"UNCERTAIN new objects must be created at the root (it may have been applied on other slots)"
    )


def test_an_incomplete_triplet_is_refused(cluster):
    assert b"wrong number of arguments" in ask(cluster.plain(), "JSON.MSET a $ 1 b $")[0]
