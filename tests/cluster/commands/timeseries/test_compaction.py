"""Compaction rules, and what happens to them when their keys move."""

from random import Random

import pytest

from starling.cluster.store.timeseries.aggregators import CODES
from starling.protocol.keyslot import key_slot
from starling.protocol.resp.types import OK
from tests.cluster.commands.timeseries.series import add, info, link, replayed, samples
from tests.support.local import Local

pytestmark = pytest.mark.both_builds

RAW, SUMS = "{t}raw", "{t}sums"


@pytest.mark.parametrize("aggregator", CODES)
def test_a_destination_equals_the_query_after_late_samples_deletions_and_reloads(local, aggregator):
    random = Random(aggregator)
    link(local, aggregator=aggregator)
    for now in range(30, 150, 3):
        time = now - random.choice((0, 0, 0, 4, 25))
        add(local, RAW, [(time, random.choice((float("nan"), 1, 2.5, 7, 1e9 + now)))])
        if random.random() < 0.15:
            local.call("TS.DEL", RAW, time - random.choice((0, 22)), time + 5)
        if random.random() < 0.3:
            local.call("RESTORE", RAW, 0, local.call("DUMP", RAW), "REPLACE")
    add(local, RAW, [(1000, 1)])
    wanted = samples(local, RAW, "AGGREGATION", aggregator, 10)
    assert samples(local, SUMS, "LATEST") == [*map(pytest.approx, wanted)]
    assert replayed(local.written).call("DEBUG", "DIGEST") == local.call("DEBUG", "DIGEST")


def test_the_stream_names_each_changed_destination(local):
    link(local)
    del local.written[:]
    local.call("TS.MADD", RAW, 1, 2, RAW, 11, 3, RAW, "x", 1, RAW, 12, 4)
    local.call("TS.DEL", RAW, 0, 9)
    local.call("RENAME", RAW, "{t}new")
    assert [b" ".join(each).decode() for each in local.written if len(each) > 1] == [
        "TS.MADD {t}raw 1 2 {t}raw 11 3",
        "tS.ADD {t}sums 0 2 ON_DUPLICATE LAST",
        "TS.MADD {t}raw 12 4",
        "TS.DEL {t}raw 0 9",
        "tS.DEL {t}sums 0 0",
        "RENAME {t}raw {t}new",
        "tS.ALTER {t}sums",
    ]
    assert (SUMS.encode(), b"ts.add:dest", 1) in local.events


def test_rename_keeps_a_rule_and_copies_have_none(local):
    link(local)
    add(local, RAW, [(1, 2)])
    local.call("RENAME", RAW, "a")
    local.call("RENAME", SUMS, "b")
    local.call("COPY", "a", "copy")
    local.call("RESTORE", "restored", 0, local.call("DUMP", "a"))
    for key in ("copy", "restored"):
        add(local, key, [(2, 50), (10, 1)])
        assert info(local, key)["rules"] == []
    add(local, "a", [(10, 1)])
    assert samples(local, "b") == [(0, 2)] and info(local, "b")["sourceKey"] == b"a"


def test_copies_of_the_same_names_in_another_database_have_no_rule(local):
    link(local)
    assert [local.call("COPY", key, key, "DB", 1) for key in (RAW, SUMS)] == [1, 1]
    assert info(local, RAW)["rules"]
    local.call("SELECT", 1)
    add(local, RAW, [(1, 2), (10, 1)])
    assert info(local, RAW)["rules"] == samples(local, SUMS) == []


@pytest.mark.parametrize("late", [80, 79])
def test_a_late_sample_does_not_replace_a_first_one_that_retention_has_cut(local, late):
    local.call("TS.CREATE", RAW, "RETENTION", 10, "DUPLICATE_POLICY", "LAST")
    link(local, RAW, SUMS, "first", 100)
    add(local, RAW, [(1, 5), (80, 6), (late, 7), (100, 8)])
    assert samples(local, SUMS) == [(0, 5)]


def test_a_rule_ends_with_its_destination(local):
    link(local)
    local.call("DEL", SUMS)
    local.call("TS.CREATE", SUMS)
    add(local, RAW, [(1, 2), (10, 1)])
    assert samples(local, SUMS) == [] and info(local, RAW)["rules"] == []
    link(local, aggregator="max")
    assert info(local, RAW)["rules"] == [[SUMS.encode(), 10, b"MAX", 0]]


@pytest.mark.parametrize("order", [(RAW, SUMS), (SUMS, RAW)])
def test_writes_wait_while_a_migration_separates_the_keys(order):
    source, target = Local(cluster=True), Local(cluster=True)
    link(source)
    add(source, RAW, [(1, 2)])
    for node in (source, target):
        node.server.core.slot_map.marks.set_migrating([key_slot(b"t")], "0" * 40)
    for key in order:
        if key == order[1]:
            holder = target if order[0] == RAW else source
            assert holder.call("TS.MADD", RAW, 2, 100, RAW, 10, 1).startswith(b"TRYAGAIN")
        assert target.call("RESTORE", key, 0, source.call("DUMP", key)) == OK
        source.call("DEL", key)
    add(target, RAW, [(2, 3), (10, 1)])
    assert samples(target, SUMS) == [(0, 5)]


def test_a_destination_that_is_being_copied_is_not_written(local):
    link(local)
    local.server.in_transfer.add(SUMS.encode())
    assert local.call("TS.ADD", RAW, 1, 1).startswith(b"TRYAGAIN")


def test_a_rule_across_slots_is_reported_before_and_after_spreading():
    whole, spread = Local(unsharded=True), Local(cluster=True)
    link(whole, "a", "b")
    whole.call("SHARDLOG", "RESET")
    add(whole, "a", [(1, 2), (10, 1)])
    assert b"cross-slot" in whole.raw("SHARDLOG", "GET") and samples(whole, "b") == [(0, 2)]
    for key in "ab":
        spread.call("RESTORE", key, 0, whole.call("DUMP", key))
    assert spread.call("TS.ADD", "a", 20, 1).startswith(b"CROSSSLOT TSDB: 'a' has a compaction rule for 'b'")
    assert info(spread, "a")["rules"] == [[b"b", 10, b"SUM", 0]]
    assert spread.call("TS.DELETERULE", "a", "b") == OK
    assert spread.call("TS.ADD", "a", 20, 1) == 20 and samples(spread, "b") == [(0, 2)]
    assert spread.call("TS.CREATERULE", "a", "b", "AGGREGATION", "sum", 10).startswith(b"CROSSSLOT")


def test_creating_a_rule_needs_both_keys_and_writing_only_the_source(local):
    link(local)
    local.call("ACL", "SETUSER", "sensor", "on", "nopass", f"~{RAW}", "+@timeseries")
    sensor = local.connect()
    local.call("AUTH", "sensor", "", session=sensor)
    local.call("WATCH", SUMS)
    assert local.call("TS.CREATERULE", RAW, SUMS, "AGGREGATION", "sum", 1, session=sensor).startswith(
        b"NOPERM"
    )
    assert local.call("TS.MADD", RAW, 1, 2, RAW, 10, 1, session=sensor) == [1, 10]
    local.call("MULTI")
    assert local.raw("EXEC") == b"*-1\r\n"
    assert samples(local, SUMS) == [(0, 2)]


def test_the_stream_leaves_out_a_bucket_that_the_same_write_puts_beyond_the_retention(local):
    link(local, aggregator="twa")
    local.call("TS.ALTER", SUMS, "RETENTION", 5)
    add(local, RAW, [(1, 1), (41, 2), (21, 3)])
    assert [time for time, _ in samples(local, SUMS)] == [20]
    assert replayed(local.written).call("DEBUG", "DIGEST") == local.call("DEBUG", "DIGEST")


@pytest.mark.parametrize("aggregator", sorted(CODES.keys() - {b"twa"}))
def test_late_samples_keep_what_retention_has_cut_from_a_bucket(local, aggregator):
    link(local, aggregator=aggregator, duration=100)
    local.call("TS.ALTER", RAW, "RETENTION", 10)
    local.call("TS.CREATE", "whole", "DUPLICATE_POLICY", "LAST")
    for key in (RAW, "whole"):
        add(local, key, [(0, -50), (1, 70), (2, float("nan")), (90, 3), (95, 4), (92, 5)])
        local.call("RESTORE", key, 0, local.call("DUMP", key), "REPLACE")
        local.call("TS.INCRBY", key, 2, "TIMESTAMP", 95)
        add(local, key, [(100, 1)])
    add(local, RAW, [(91, 8)])  # The bucket is written by now.
    wanted = samples(local, "whole", "AGGREGATION", aggregator, 100, end=99)
    assert samples(local, SUMS) == [*map(pytest.approx, wanted)]
    assert replayed(local.written).call("DEBUG", "DIGEST") == local.call("DEBUG", "DIGEST")
