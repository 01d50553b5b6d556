"""Who may use an index, and what happens to a query that runs in time slices."""

from itertools import count

import pytest

from starling.cluster.commands.querying.slices import INTERRUPTED, TIMED_OUT
from starling.cluster.search.indexing.builds import BLOCKING_NS, NOT_BUILT
from starling.protocol.resp.types import LATER, OK, ErrorReply
from tests.cluster.commands.search.slow_node import SlowNode, run
from tests.support.engine_harness import Client
from tests.support.local import Local

QUERY = "FT.SEARCH i * SORTBY n LIMIT 0 1000"


def is_denied(reply):
    return type(reply) is ErrorReply and b"NOPERM" in reply


@pytest.mark.parametrize(
    ("rules", "reads", "deletes"),
    [
        ("~a:* ~b:*", True, True),
        ("~[ab]*", True, True),
        ("%R~*", True, False),
        ("%W~*", False, False),
        ("~a:*", False, False),
        ("~a: ~b:", False, False),
        ("~*:", False, False),
        ("~?[:*", False, False),
        ("~a:* ~b:1*", False, False),
        ("~a:* (+@search ~b:*)", False, False),
        ("~a:* (+get ~*)", False, False),
        ("(+@search ~*)", True, True),
    ],
)
def test_one_selector_must_cover_all_prefixes(rules, reads, deletes):
    node = Local()
    run(node, "FT.CREATE i PREFIX 2 a: b: SCHEMA t TAG", "FT.ALIASADD x i", "HSET a:1 t 1", "HSET b:1 t 1")
    _, cursor = run(node, "FT.AGGREGATE i * LOAD 1 t WITHCURSOR COUNT 1")
    assert run(node, f"ACL SETUSER default resetkeys -@all +@search +eval {rules}") == OK
    requests = "SEARCH i *", "SEARCH x *", "AGGREGATE x *", "TAGVALS i t", "INFO x", f"CURSOR READ i {cursor}"
    for request in (*requests, "CREATE j PREFIX 2 a: b: SCHEMA t TAG", "ALTER i SCHEMA ADD u TAG"):
        assert is_denied(run(node, f"FT.{request}")) != reads, request
    assert is_denied(node.call("EVAL", "return redis.call('FT.SEARCH', 'i', '*')", 0)) != reads
    assert bool(run(node, "FT._LIST")) == reads
    assert is_denied(run(node, "FT.ALIASDEL x")) != reads
    assert is_denied(run(node, "FT.DROPINDEX i DD")) != deletes


@pytest.fixture
def node():
    return SlowNode()


def test_a_long_query_shows_one_moment_while_others_write(node):
    assert run(node.client, QUERY) is LATER
    for number, _ in zip(count(1000), node.jobs[0]):
        run(node.other, "MULTI", f"HSET k0 n -{number}", f"HSET k599 n {number}", "EXEC")
    lines = node.finish().split()
    assert lines[1] == b":600" and lines[3] == b"k0"
    assert int(lines[8]) == -int(lines[-1]) or (lines[8], lines[-1]) == (b"0", b"599")


def test_transactions_and_scripts_run_a_query_to_its_end(node):
    assert run(node.client, "MULTI", QUERY, "EXEC")[0][0] == 600
    assert node.client.call("EVAL", "return redis.call(unpack(ARGV))[1]", 0, *QUERY.split()) == 600
    assert run(node.client, "MULTI", f"{QUERY} TIMEOUT 1", "EXEC") == [TIMED_OUT]
    assert not node.jobs


@pytest.mark.parametrize("is_built", [False, True])
@pytest.mark.parametrize("change", ["FT.DROPINDEX i", "FLUSHALL"])
def test_a_dropped_index_gives_an_error(node, change, is_built):
    if is_built:
        run(node.client, "MULTI", QUERY, "EXEC")
    assert run(node.client, QUERY) is LATER
    run(node.other, change)
    reply = node.finish()
    assert reply.startswith(b"-") and b"internal" not in reply


def test_the_default_timeout_gives_an_error(node):
    run(node.client, QUERY)
    node.other.stopwatch.step_usec = 60_000_000
    assert TIMED_OUT in node.finish()


def test_a_role_change_gives_an_error(node):
    run(node.client, QUERY)
    node.server.replication.primary = "127.0.0.1", 1
    assert INTERRUPTED in node.finish()


def test_a_closed_client_ends_its_query(node):
    run(node.client, QUERY)
    node.other.engine.close(node.client.session)
    assert list(node.jobs[0]) == [] and node.finish() == b""


@pytest.mark.parametrize("request_", ["CREATE x PREFIX 1 a: SCHEMA t TAG", "ALIASUPDATE x a", "ALIASADD b a"])
def test_a_user_cannot_take_over_the_name_of_another_index(request_):
    node = Local()
    run(node, *(f"FT.CREATE {each} PREFIX 1 {each}: SCHEMA t TAG" for each in "ab"), "FT.ALIASADD x b")
    assert is_denied(run(node, "ACL SETUSER default resetkeys ~a:*", f"FT.{request_}"))


def test_unfinished_replies_are_limited_and_do_not_count_as_data(node):
    run(node.other, *(f"HSET k{n} text {'x' * 200_000}" for n in range(20)), "CONFIG SET maxmemory 100mb")
    clients, memory, peak_bytes = [Client(node.other) for _ in range(12)], node.server.queries.memory, 0
    assert {run(each, QUERY) for each in clients} == {LATER}
    while node.jobs:
        if next(job := node.jobs.pop(0), True) is None:
            node.jobs.append(job)
        peak_bytes = max(peak_bytes, memory.size_bytes)
        assert node.server.waiting_bytes() >= memory.size_bytes
    assert 12 << 20 < peak_bytes <= 25 << 20 and not memory.size_bytes
    assert {each.take_pending().split()[0] for each in clients} == {b"*1201"}


@pytest.mark.parametrize("is_altered", [False, True])
@pytest.mark.parametrize("request_", ["FT.SEARCH i @m:[0,1]", "FT.AGGREGATE i @m:[0,1]", "FT.TAGVALS i t"])
def test_scripts_and_transactions_wait_only_briefly_for_a_build(node, request_, is_altered):
    index = node.server.search.find(b"i")
    if is_altered:
        index.snapshot()
    run(node.other, "FT.ALTER i SCHEMA ADD m NUMERIC t TAG")
    node.other.stopwatch.step_usec = BLOCKING_NS // 10_000
    script = "redis.call('INCR', 'count') return redis.call(unpack(ARGV))"
    assert node.client.call("EVAL", script, 0, *request_.split()).startswith(NOT_BUILT.encode())
    done, _ = index.progress()
    assert run(node.client, "MULTI", request_, "EXEC") == [NOT_BUILT.encode()]
    assert index.progress()[0] - done < 100, "A retry gets no new time"
    assert run(node.client, request_) is LATER and not node.finish().startswith(b"-")
    assert not isinstance(run(node.client, "MULTI", request_, "EXEC")[0], ErrorReply)


def test_a_transaction_deletes_nothing_while_the_index_is_being_built(node):
    node.other.stopwatch.step_usec = BLOCKING_NS // 10_000
    assert run(node.client, "MULTI", "FT.DROPINDEX i DD", "EXEC") == [NOT_BUILT.encode()]
    assert run(node.client, "DBSIZE") == 600 and run(node.client, "FT._LIST") == [b"i"]


def test_a_long_build_does_not_use_up_the_time_for_a_short_one(node):
    node.other.stopwatch.step_usec = BLOCKING_NS // 20_000
    assert run(node.client, "MULTI", QUERY, "EXEC") == [NOT_BUILT.encode()]
    run(node.other, "FT.CREATE small PREFIX 1 k59 SCHEMA n NUMERIC")
    assert run(node.client, "MULTI", "FT.SEARCH small * LIMIT 0 0", "EXEC") == [[11]]


def test_many_builds_do_not_add_up_to_a_long_transaction(node):
    run(node.other, *(f"FT.CREATE i{each} SCHEMA n NUMERIC" for each in range(12)))
    node.other.stopwatch.step_usec = BLOCKING_NS // 60_000
    run(node.client, "MULTI", *(f"FT.SEARCH i{each} * LIMIT 0 0" for each in range(12)), "EXEC")
    built = [each for each in node.server.search.indexes.values() if not each.is_building()]
    assert 0 < len(built) < 6


def test_refused_retries_do_not_use_up_the_time_for_another_build(node):
    run(node.other, *(f"HSET k{n} n {n}" for n in range(600, 20_000)))
    node.other.stopwatch.step_usec = BLOCKING_NS // 20_000
    for _ in range(40):
        assert run(node.client, "MULTI", QUERY, "EXEC") == [NOT_BUILT.encode()]
    assert node.server.search.builds._blocked_ns < 1.2 * BLOCKING_NS
