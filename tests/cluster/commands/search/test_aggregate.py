"""Tests for FT.AGGREGATE and FT.CURSOR. tests/parity/test_aggregate.py covers ordinary pipelines."""

import itertools
import shlex
import struct

import pytest

from starling.cluster.search import steps
from starling.cluster.search.aggregation import replies
from starling.cluster.search.aggregation.cursors import MAX_CURSORS_PER_INDEX
from starling.protocol.resp.types import LATER, OK, ErrorReply
from tests.support.local import Local

COUNT = 40
SCHEMA = "n NUMERIC t TAG x TEXT v VECTOR FLAT 6 TYPE FLOAT32 DIM 1 DISTANCE_METRIC L2"


@pytest.fixture
def local():
    local = Local()
    assert local.call(*f"FT.CREATE i PREFIX 1 d: SCHEMA {SCHEMA}".split()) == OK
    for n in reversed(range(COUNT)):
        local.call("HSET", f"d:{n:02}", "n", n, "t", "ab"[n % 2], "x", f"word{n}", "v", struct.pack("<f", n))
    yield local
    cursors, memory = local.server.queries.cursors, local.server.queries.memory
    assert memory.size_bytes == sum(each.counted_bytes for each in cursors.open.values())


def aggregate(local, pipeline, query="*"):
    vector = ("PARAMS", 2, "v", struct.pack("<f", 5.25), "DIALECT", 2)
    return local.call("FT.AGGREGATE", "i", query, *shlex.split(pipeline), *vector)


def column(reply, name):
    return [row[row.index(name) + 1] for row in reply[1:]]


def open_cursor(local, options=""):
    return aggregate(local, f"LOAD 1 n WITHCURSOR COUNT 1 {options}")[1]


def pause_at_each_step(local):
    """Returns the list that receives the jobs of long queries."""
    jobs = []
    local.host.in_foreground = jobs.append
    local.clock.__init__(local.now_ms, itertools.count(step=3_000_000).__next__)
    return jobs


def test_rows_start_in_key_order_and_load_the_fields_that_they_need(local):
    assert aggregate(local, "APPLY @n*2 AS m LIMIT 1 1") == [COUNT, [b"n", b"1", b"m", b"2"]]
    assert aggregate(local, "GROUPBY 1 @t LIMIT 0 0") == [2]


def test_resp3(local):
    local.session.protocol = 3
    assert local.raw("FT.AGGREGATE", "i", "@n:[7 7]", "LOAD", 1, "n").replace(b"\r\n", b" ") == (
        b"%5 +attributes *0 +total_results :1 +format +STRING +results "
        b"*1 %2 +extra_attributes %1 $1 n $1 7 +values *0 +warning *0 "
    )


@pytest.mark.parametrize("pipeline", ["LOAD * SORTBY 2 @n DESC", "SORTBY 2 @n DESC LOAD *"])
def test_load_all_sorts_numbers_by_value_and_shows_them_as_stored(local, pipeline):
    local.call("HSET", "d:00", "n", "100.1234567890123450")
    assert column(aggregate(local, pipeline), b"n")[:2] == [b"100.1234567890123450", b"39"]


def test_dialect_3_shows_all_matches_and_computes_with_the_first(local):
    local.call(*["FT.CREATE", "j", "ON", "JSON", "SCHEMA", "$.n[*]", "AS", "n", "NUMERIC"])
    local.call("JSON.SET", "j", "$", '{"n":[4,2]}')
    reply = local.call(
        *["FT.AGGREGATE", "j", "*", "LOAD", "1", "n", "APPLY", "@n+1", "AS", "m", "DIALECT", "3"]
    )
    assert reply == [1, [b"n", b"[4,2]", b"m", b"5"]]


def test_a_hybrid_query_combines_scores_and_distances(local):
    query = "(~@x:word4)=>[KNN 3 @v $v AS d]"
    assert column(aggregate(local, "", query), b"d") == [b"0.0625", b"0.5625", b"1.5625"]
    pipeline = "SCORER BM25STD ADDSCORES LOAD 1 n APPLY 9*@__score-@d AS h SORTBY 2 @h DESC MAX 2"
    assert column(aggregate(local, pipeline, query), b"n") == [b"4", b"5"]


def test_a_router_groups_the_distances_of_a_range(local):
    pipeline = """GROUPBY 1 @t REDUCE AVG 1 d AS d FILTER "(@t == 'a' && @d <= 2) || @d < 0" SORTBY 1 @d"""
    reply = aggregate(local, pipeline, "@v:[VECTOR_RANGE 2 $v]=>{$YIELD_DISTANCE_AS: d}")
    assert reply[1:] == [[b"t", b"a", b"d", b"1.0625"]]


def test_samples_cover_the_group_and_follow_the_seed(local):
    def sample(seed):
        local.server.random.seed(seed)
        return aggregate(local, "GROUPBY 0 REDUCE RANDOM_SAMPLE 2 n 10")[1][1]

    assert sample(1) == sample(1) != sample(2)
    assert len(set(sample(1))) == 10
    assert len({value for seed in range(30) for value in sample(seed)}) == COUNT


def test_reducers_are_exact_and_take_negative_numbers(local):
    reducers = "REDUCE MAX 1 m REDUCE COUNT_DISTINCTISH 1 m REDUCE QUANTILE 2 m 0.5"
    assert aggregate(local, f"APPLY -1-@n AS m GROUPBY 0 {reducers}")[1][1::2] == [b"-1", b"40", b"-21"]


@pytest.mark.parametrize("direction", ["ASC", "DESC"])
def test_nan_sorts_last(local, direction):
    assert column(aggregate(local, f"APPLY 1/@n AS m SORTBY 2 @m {direction} MAX 99"), b"m")[-1] == b"nan"


def test_a_sort_of_many_runs(local, monkeypatch):
    monkeypatch.setattr(steps, "RUN", 4)
    reply = aggregate(local, "SORTBY 4 @t DESC @n DESC LIMIT 2 9")
    assert column(reply, b"n") == [b"%d" % n for n in range(35, 17, -2)]


@pytest.mark.parametrize("cursor", ["", "WITHCURSOR COUNT 1"])
def test_an_error_in_the_last_row_fails_the_whole_request(local, cursor):
    local.call("HDEL", "d:39", "n")
    assert aggregate(local, f"APPLY @n+1 {cursor}").startswith(b"n: has no value")


@pytest.mark.parametrize(
    ("pipeline", "error"),
    [
        ("FILTER 1 " * 129, b"128 stages"),
        ("LOAD 5000" + " n" * 5000, b"4096 arguments"),
        (f"FILTER {'1' * 999} " * 66, b"65536 bytes"),
        ("SORTBY 9" + " @n" * 9, b"8 fields"),
        (f"APPLY \"split('{'a,' * 1001}')\" AS a APPLY @a AS b GROUPBY 2 @a @b", b"groups"),
        ("GROUPBY 0 REDUCE QUANTILE 1 n", b"Missing arguments"),
        ("FORMAT EXPAND", b"`FORMAT`"),
    ],
    ids=lambda each: each[:16],
)
def test_limits_and_refusals(local, pipeline, error):
    reply = aggregate(local, pipeline)
    assert isinstance(reply, ErrorReply)
    assert error in reply


def test_the_deepest_pipelines_fit_the_stack(local):
    deep = "0||1==0+1*abs(" * 32 + "1" + ")" * 32
    assert aggregate(local, f"FILTER {deep} " + "GROUPBY 1 @t SORTBY 1 @t " * 63)[0] == 2
    assert aggregate(local, "GROUPBY 0 REDUCE TOLIST 1 t AS t " * 127 + "SORTBY 1 @t")[0] == 1


def test_a_cursor_may_have_more_rows_than_a_reply(local, monkeypatch):
    monkeypatch.setattr(replies, "MAX_ROWS", 10)
    assert b"at most 10 rows" in aggregate(local, "")
    assert len(aggregate(local, "WITHCURSOR COUNT 10")[0]) == 11


def test_cursors_and_running_aggregations_share_a_quarter_of_maxmemory(local):
    local.call("HSET", "d:39", "big", b"x" * 1_200_000)
    local.options.maxmemory = 8_000_000
    before_bytes = local.server.waiting_bytes()
    _, cursor = aggregate(local, "LOAD * WITHCURSOR COUNT 1")
    assert local.server.waiting_bytes() > before_bytes + 1_200_000
    assert b"at most 2000000 bytes" in aggregate(local, "LOAD * WITHCURSOR COUNT 1")
    assert local.call("FT.CURSOR", "DEL", "i", cursor) == OK
    assert len(aggregate(local, "LOAD *")) == 1 + COUNT
    assert b"at most 2000000 bytes" in aggregate(local, "LOAD 6 big AS a big AS b")


def test_a_long_aggregation_yields_and_frees_its_memory_on_a_timeout(local):
    aggregate(local, "")
    jobs = pause_at_each_step(local)
    assert aggregate(local, f"FILTER @n{'+1' * 500} TIMEOUT 150") is LATER
    assert max(local.server.queries.memory.size_bytes for _ in jobs[0]) > 0
    assert local.server.statistics.of(local.session.last_command).failed_calls == 1


def test_a_cursor_returns_each_row_once_while_the_keys_change(local):
    page, cursor = aggregate(local, "LOAD 1 @__key WITHCURSOR COUNT 7")
    keys, first = column(page, b"__key"), cursor
    while cursor:
        local.call("DEL", *keys)
        local.call("HINCRBY", "d:39", "n", 1)
        page, cursor = local.call("FT.CURSOR", "READ", "i", cursor, "COUNT", 11)
        assert len(page) == (12 if cursor else 1)
        keys += column(page, b"__key")
    assert keys == [b"d:%02d" % n for n in range(COUNT)]
    assert local.call("FT.CURSOR", "READ", "i", first) == b"Cursor not found"
    assert local.call("FT.CURSOR", "DEL", "i", first) == b"Cursor does not exist"


def test_an_interrupted_read_deletes_the_cursor(local, monkeypatch):
    monkeypatch.setattr(replies, "_BYTES_PER_STEP", 1)
    cursor, other, jobs = open_cursor(local), local.connect(), pause_at_each_step(local)
    assert local.call("FT.CURSOR", "READ", "i", cursor, "COUNT", 9, session=other) is LATER
    assert local.server.queries.memory.size_bytes
    assert local.call("FT.CURSOR", "READ", "i", cursor) == b"Cursor not found"
    local.engine.close(other)
    list(jobs[0])
    assert not local.server.queries.cursors.open


def test_each_read_restarts_the_idle_time(local):
    cursor = open_cursor(local, "MAXIDLE 100")
    for _ in range(3):
        local.now_ms += 100
        assert local.call("FT.CURSOR", "READ", "i", cursor)[1] == cursor
    local.now_ms += 101
    local.server.queries.tick()
    assert not local.server.queries.cursors.open
    assert local.call("FT.CURSOR", "READ", "i", cursor) == b"Cursor not found"


@pytest.mark.parametrize("request_", ["FT.DROPINDEX i", "FLUSHALL"])
def test_a_cursor_ends_with_its_index(local, request_):
    cursor = open_cursor(local)
    local.call(*request_.split())
    assert not local.server.queries.cursors.open
    assert local.call("FT.CURSOR", "READ", "i", cursor) == b"Cursor not found"


def test_open_cursors_are_limited(local):
    cursors = [open_cursor(local, "LIMIT 0 2") for _ in range(MAX_CURSORS_PER_INDEX)]
    assert aggregate(local, "WITHCURSOR COUNT 1") == b"Too many cursors allocated for index"
    local.call("FT.CURSOR", "DEL", "i", cursors[0])
    assert isinstance(aggregate(local, "WITHCURSOR COUNT 1"), list)


def test_a_cursor_needs_access_to_its_own_index(local):
    cursor, session = open_cursor(local), local.connect()
    local.call(*["FT.CREATE", "own", "PREFIX", "1", "own:", "SCHEMA", "n", "NUMERIC"])
    local.call(*["ACL", "SETUSER", "guest", "on", "nopass", "+@all", "~own:*"])
    local.call("AUTH", "guest", "", session=session)
    assert local.call("FT.AGGREGATE", "i", "*", session=session).startswith(b"NOPERM")
    for action, name in itertools.product(("READ", "DEL"), ("i", "own")):
        assert local.call("FT.CURSOR", action, name, cursor, session=session).startswith(b"NOPERM")
    assert local.call("FT.CURSOR", "READ", "i", cursor)[0][1] == [b"n", b"1"]


@pytest.mark.parametrize(("stage", "wanted"), [("", [b"3", b"4"]), ("SORTBY 1 @n", [b"1", b"2"])])
def test_an_unsorted_cursor_skips_deleted_and_expired_keys(local, stage, wanted):
    _, cursor = aggregate(local, f"LOAD 1 n {stage} WITHCURSOR COUNT 1")
    local.call("DEL", "d:01")
    local.call("PEXPIRE", "d:02", 1)
    local.now_ms += 2
    assert column(local.call("FT.CURSOR", "READ", "i", cursor, "COUNT", 2)[0], b"n") == wanted
