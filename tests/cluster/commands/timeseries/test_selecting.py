"""Label queries on one node: the index, access rules, and queries that take several steps."""

from random import Random

import pytest

from starling.cluster.commands.querying.slices import FIRST_SLICE_NS
from starling.cluster.store.lazy_free import free_database
from starling.cluster.store.timeseries.series import TimeSeries
from starling.protocol.keyslot import key_slot
from starling.protocol.resp.types import LATER
from tests.support.engine_harness import Client, EngineHarness
from tests.support.label_queries import draw_labels
from tests.support.local import Local

SLOWLY = ["absent="] * 1000
"""So many filters make a step of each series."""


def run(node, *lines):
    """Returns the reply to the last line."""
    return [node.call(*line.split()) for line in lines][-1]


def assert_exact(database):
    stored = {
        key: database.stored(key).value for slot in database.filled_slots() for key in database.slots[slot]
    }
    labels = {key: value.root.labels for key, value in stored.items() if type(value) is TimeSeries}
    index = database.indexes.get(TimeSeries)
    assert (index.labels if index else {}) == {key: each for key, each in labels.items() if each}
    for name, value in {pair for each in labels.values() for pair in zip(each[::2], each[1::2], strict=True)}:
        having = {
            key for key, each in labels.items() if (name, value) in zip(each[::2], each[1::2], strict=True)
        }
        assert set(index.keys_with(name, value)) == having


def test_the_index_has_exactly_the_stored_series_however_keys_come_and_go():
    local, random = Local(), Random(1)
    lines = (
        "DEL {0}", "UNLINK {0}", "SET {0} text", "RENAME {0} {1}", "COPY {0} {1} REPLACE", "MOVE {0} {2}",
        "COPY {0} {1} DB {2} REPLACE", "SWAPDB 0 1", "SELECT {2}", "PEXPIRE {0} 2", "TS.ALTER {0} LABELS",
        "SUNIONSTORE {0} set", "SADD set a", "EXISTS {0}", "FLUSHDB ASYNC",
    )  # fmt: skip
    for _ in range(300):
        key, other = random.sample("abcd", 2)
        local.call(random.choice(("TS.CREATE", "TS.CREATE", "TS.ALTER")), key, "LABELS", *draw_labels(random))
        if random.random() < 0.1 and (payload := local.call("DUMP", key)):
            local.call("RESTORE", other, 0, payload, "REPLACE")
        run(local, random.choice(lines).format(*random.sample("abcd", 2), random.randrange(2)))
        local.now_ms += 1
        for database in local.server.databases[:2]:
            assert_exact(database)


@pytest.mark.no_shadow("It changes the database directly")
def test_expired_hidden_and_dropped_series_are_not_found():
    local = Local()
    database = local.server.databases[0]
    run(local, *(f"TS.CREATE {key} LABELS l v" for key in "abcd"), "PEXPIRE a 5")
    local.now_ms += 6
    database.hide_slot(key_slot(b"b"))
    database.drop_slot(key_slot(b"c"))
    assert run(local, "TS.MGET FILTER l=v") == [[b"d", [], []]]
    database.reveal_slot(key_slot(b"b"))
    assert list(run(local, "TS.QUERYINDEX l=v")) == [b"b", b"d"]
    assert_exact(database)


@pytest.mark.no_shadow("It changes the database directly")
def test_the_index_of_a_flushed_database_is_freed_in_steps():
    local = Local()
    run(local, *(f"TS.CREATE k{number} LABELS id {number} l v" for number in range(600)))
    detached = local.server.databases[0].detach_all()
    index, steps = detached.indexes[TimeSeries], free_database(detached)
    next(steps)
    assert index.labels
    assert all(steps) and not index.labels and not run(local, "TS.QUERYINDEX l=v")


def test_a_value_may_contain_an_equals_sign():
    local = Local()
    run(local, "TS.CREATE a LABELS id YQ", "TS.CREATE b LABELS id YQ==", "TS.CREATE c LABELS id x!=y")
    for text, key in (("id=YQ==", b"b"), ("id=(YQ==,z)", b"b"), ("id=YQ", b"a"), ("id=x!=y", b"c")):
        assert list(local.call("TS.QUERYINDEX", text)) == [key]


def test_selected_labels_prefer_the_exact_name_and_end_at_align():
    local = Local()
    run(local, "TS.ADD k 7 1 LABELS A 1 a 2")
    ((_, labels, samples),) = run(
        local, "TS.MRANGE 1 + SELECTED_LABELS a ALIGN - AGGREGATION sum 5 FILTER a=2"
    )
    assert (labels, samples) == ([[b"a", b"2"]], [[6, b"1"]])


@pytest.mark.parametrize(
    ("reducer", "values"),
    [("sum", b"3 NaN"), ("max", b"3 NaN"), ("count", b"1 0"), ("countNaN", b"1 1"), ("countAll", b"2 1")],
)
def test_reducers_skip_or_count_nan(reducer, values):
    local = Local()
    run(local, "TS.ADD a 1 3 LABELS l v", "TS.ADD b 1 nan LABELS l v", "TS.ADD b 2 nan")
    ((_, _, samples),) = run(local, f"TS.MRANGE - + FILTER l=v GROUPBY l REDUCE {reducer}")
    assert [value for _, value in samples] == values.split()


def test_several_aggregators_are_named_and_cannot_be_grouped():
    local = Local(protocol=3)
    run(local, "TS.ADD k 1 3 LABELS l v", "TS.ADD k 2 5")
    request = "TS.MRANGE - + AGGREGATION min,MAX 10 FILTER l=v"
    assert local.raw(*request.split()).endswith(
        b"*2\r\n$3\r\nmin\r\n$3\r\nmax\r\n*1\r\n*3\r\n:0\r\n,3\r\n,5\r\n"
    )
    assert b"GROUPBY is not allowed" in run(local, f"{request} GROUPBY l REDUCE sum")


@pytest.mark.parametrize("command", ["TS.MRANGE", "TS.MREVRANGE"])
def test_a_group_of_several_batches_is_reduced_by_timestamp(command):
    local = Local()
    for step in (1, 2, 3):
        run(local, f"TS.CREATE {{k}}{step} LABELS l v")
        local.call("TS.MADD", *(each for at in range(0, 2400, step) for each in (f"{{k}}{step}", at, step)))
    expected = [[at, b"%d" % sum(step for step in (1, 2, 3) if not at % step)] for at in range(2400)]
    ((_, _, samples),) = run(local, f"{command} - + COUNT 2399 FILTER l=v GROUPBY l REDUCE sum")
    assert samples == (expected[:-1] if command == "TS.MRANGE" else expected[:0:-1])


@pytest.mark.parametrize("rules", ["~a +@all", "%R~a %W~b +@all", "~a +@all (~b +get)"])
def test_samples_need_read_access_to_every_matching_series(rules):
    local = Local()
    run(local, "TS.ADD a 1 1 LABELS l v id a", "TS.ADD b 1 1 LABELS l v", f"ACL SETUSER u on nopass {rules}")
    run(local, "AUTH u any")
    for request in ("TS.MGET FILTER l=v", "TS.MREVRANGE - + FILTER l=v GROUPBY id REDUCE sum"):
        assert run(local, request).startswith(b"NOPERM TSDB: current user doesn't have read permission")
        assert len(run(local, request.replace("l=v", "l=v id=a"))) == 1
    assert b"NOPERM" in local.call("EVAL", "return redis.call('TS.MGET', 'FILTER', 'l=v')", 0)
    assert local.server.statistics.acl_denials["key"] == 3
    assert len(run(local, "TS.QUERYINDEX l=v")) == 2  # As in Redis, and like KEYS.


class Paused:
    """A node whose client's query has read some of the series k0 to k5."""

    def __init__(self):
        self.other = EngineHarness()
        self.client, self.server, self.jobs = Client(self.other), self.other.server, []
        self.server.host.in_foreground = self.jobs.append
        run(self.other, *(f"TS.CREATE k{number} LABELS l v" for number in range(6)))
        self.other.stopwatch.step_usec = FIRST_SLICE_NS // 1000 + 1
        assert self.client.call("TS.QUERYINDEX", "l=v", *SLOWLY) is LATER
        assert self.server.queries.memory.size_bytes

    def finish(self, between=lambda: None):
        for _ in self.jobs.pop():
            between()
        memory = self.server.queries.memory
        assert not (memory.size_bytes or memory.running or self.server.waiters)
        assert not any(each.watchers for each in self.server.databases[0].indexes.values())
        return b" ".join(self.client.take_pending().split()[2::2])


@pytest.mark.parametrize(
    ("lines", "keys"),
    [
        (["RENAME k0 z", "RENAME k5 a"], b"a k1 k2 k3 k4 z"),
        (["DEL k0 k5", "TS.ALTER k1 LABELS l other", "TS.CREATE k0 LABELS l v"], b"k0 k2 k3 k4"),
        (["SELECT 1", "TS.CREATE z LABELS l v", "SWAPDB 0 1"], b"z"),
        (["FLUSHALL ASYNC"], b""),
    ],
)
def test_a_long_query_has_the_series_that_match_at_its_end(lines, keys):
    node = Paused()
    run(node.other, *lines)
    assert node.finish() == keys


def test_a_long_query_ends_although_series_keep_changing():
    node = Paused()
    renames = [f"RENAME {old} {new}" for old, new in (("k0", "z"), ("z", "k0"))]
    assert node.finish(lambda: run(node.other, *renames)) == b"k0 k1 k2 k3 k4 k5"


def test_a_transaction_or_script_runs_a_long_query_at_once():
    node = Paused()
    node.other.call("MULTI")
    node.other.call("TS.MGET", "FILTER", "l=v", *SLOWLY)
    assert node.other.client.raw("EXEC").startswith(b"*1\r\n*6\r\n")
    assert (
        node.other.call("EVAL", "return #redis.call('TS.QUERYINDEX', unpack(ARGV))", 0, "l=v", *SLOWLY) == 6
    )
    node.finish()


def test_a_query_that_needs_too_much_memory_is_refused():
    local = Local()
    run(local, "TS.ADD k 0 1 LABELS l v", "TS.ADD k 70000 1", "CONFIG SET maxmemory 1mb")
    assert b"bytes of memory" in run(local, "TS.MRANGE - + AGGREGATION sum 1 EMPTY FILTER l=v")
    assert not local.server.queries.memory.size_bytes
