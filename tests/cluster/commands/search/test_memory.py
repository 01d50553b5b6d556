"""The memory that running queries hold, and the writes that they can outlast."""

from random import Random

import pytest

from starling.cluster.search import budget
from starling.cluster.search.indexing import snapshot
from starling.protocol.resp.types import LATER
from tests.cluster.commands.search.slow_node import SlowNode, run
from tests.support.engine_harness import Client
from tests.support.local import Local

CHANGED = b"-Too many documents changed during the query\r\n"


@pytest.fixture
def node():
    node = SlowNode()
    run(node.other, *(f"HSET k{n} title t{n} views 0 pad {'x' * 1000}" for n in range(600)))
    run(node.other, "MULTI", "FT.SEARCH i *", "EXEC")
    yield node
    memory = node.server.queries.memory
    assert memory.size_bytes == memory.bitmap_bytes == 0 and not (
        memory.running or node.server.queries.waiting
    )


@pytest.mark.parametrize(
    ("query", "write", "fails"),
    [
        ("SEARCH i * SORTBY title NOCONTENT", "HINCRBY k{n} views 1", False),
        ("SEARCH i * SORTBY title LIMIT 0 600 RETURN 2 n pad", "HINCRBY k{n} views 1", False),
        ("SEARCH i * LIMIT 0 600", "EXPIRE k{n} 1000", False),
        ("SEARCH i * LIMIT 0 600 NOCONTENT", "DEL k{n}", False),
        ("SEARCH i @n:[600,inf] SORTBY title", "DEL k{n}", False),
        ("AGGREGATE i * LOAD 1 pad", "HINCRBY k{n} n 1", False),
        ("AGGREGATE i * LOAD 1 pad", "HSET k{n} pad new", True),
        ("SEARCH i * LIMIT 0 600", "SET k{n} text", True),
    ],
)
@pytest.mark.parametrize("has_room", [False, True])
def test_only_changes_to_what_a_query_reads_can_fail_it(node, monkeypatch, query, write, fails, has_room):
    run(node.other, "FT.ALTER i SCHEMA ADD title TAG", *(f"HSET k{n} n {n} title x" for n in range(600, 999)))
    if not has_room:
        monkeypatch.setattr(snapshot, "KEPT_BYTES_MAX", 0)
    run(node.other, "MULTI", "FT.SEARCH i @title:{x}", "EXEC")
    assert run(node.client, f"FT.{query}") is LATER
    expected = node.finish()
    assert run(node.client, f"FT.{query}") is LATER
    run(node.other, *(write.format(n=n) for n in range(600)))
    assert node.finish() == (CHANGED if fails and not has_room else expected)


def test_large_queries_take_turns_and_short_ones_never_wait(node):
    run(node.other, *(f"HSET k{n} pad {'x' * 5000}" for n in range(600)), "CONFIG SET maxmemory 8mb")
    memory, clients, ended, peak_bytes = node.server.queries.memory, [], [], 0
    while len(ended) < 12:
        if len(clients) < 12:
            clients.append(Client(node.other))
            assert run(clients[-1], "FT.SEARCH i * LIMIT 0 600") is LATER
        assert run(node.client, "FT.SEARCH i @n:[7,7] NOCONTENT") == [1, b"k7"]
        for _ in range(len(node.jobs)):
            if next(job := node.jobs.pop(0), True) is None:
                node.jobs.append(job)
        peak_bytes = max(peak_bytes, memory.size_bytes)
        ended += [number for number, each in enumerate(clients) if each.take_pending().startswith(b"*1201")]
    assert ended == [*range(12)] and peak_bytes < 16 << 20


def test_a_sort_counts_the_values_that_it_holds(node):
    run(node.other, "FT.ALTER i SCHEMA ADD pad TAG", "MULTI", "FT.SEARCH i @pad:{x}", "EXEC")
    assert run(node.client, "FT.SEARCH i * SORTBY pad LIMIT 590 1 NOCONTENT") is LATER
    assert max(node.server.queries.memory.size_bytes for _ in node.jobs.pop()) > 500_000


@pytest.mark.parametrize("stages", ["LOAD * LOAD 1 __key", "LOAD 2 __key n FILTER @n%500==0"])
def test_a_cursor_over_half_of_maxmemory_holds_little(stages):
    local = Local()
    keys = sorted(b"k%d" % n for n in range(4000))
    run(local, "FT.CREATE i SCHEMA n NUMERIC", *(f"HSET k{n} n {n} pad {'x' * 2000}" for n in range(4000)))
    local.options.maxmemory = 16 << 20
    (_, *rows), cursor = run(local, f"FT.AGGREGATE i * {stages} WITHCURSOR COUNT 3")
    while cursor:
        assert local.server.queries.memory.size_bytes < 100_000
        (total, *page), cursor = run(local, f"FT.CURSOR READ i {cursor} COUNT {1 + len(rows) % 40}")
        assert total == (8 if "FILTER" in stages else 4000) and page
        rows += page
    wanted = [key for key in keys if "FILTER" not in stages or not int(key[1:]) % 500]
    assert [row[row.index(b"__key") + 1] for row in rows] == wanted
    assert local.server.queries.memory.size_bytes == 0


def test_a_cursor_returns_each_lasting_key_once_while_all_keys_change():
    local, rng = Local(), Random(1)
    run(local, "FT.CREATE i SCHEMA n NUMERIC", *(f"HSET k{n} n 0" for n in range(1000)), "FT.ALIASADD x i")
    (_, *rows), cursor = run(local, "FT.AGGREGATE x @n:[0,inf] LOAD 1 __key WITHCURSOR COUNT 20")
    run(local, "FT.ALIASDEL x", "DEL k998", "HSET k999 n -1")
    while cursor:
        run(local, *(f"HINCRBY k{rng.randrange(998)} n 1" for _ in range(100)))
        (_, *page), cursor = run(local, f"FT.CURSOR READ i {cursor}")
        rows += page
    assert [key for _, key in rows] == sorted(b"k%d" % n for n in range(998))


def test_the_sets_that_scores_need_have_a_limit(node, monkeypatch):
    monkeypatch.setattr(budget, "_BITMAP_BYTES_MAX", 2000)
    search = f"FT.SEARCH i {'|'.join(['@n:[0,599]'] * 200)} DIALECT 2 SCORER TFIDF"
    assert b"too many broad" in run(node.client, "MULTI", search, "EXEC")[0]
    assert run(node.client, "MULTI", f"{search} SORTBY n", "EXEC")[0][0] == 600
