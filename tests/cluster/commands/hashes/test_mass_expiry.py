"""Tests that commands skip the expired fields of a hash when there are too many to delete at once."""

from __future__ import annotations

import tracemalloc

import pytest

from starling.cluster.store.field_expiry import FIELDS_PER_VISIT
from starling.cluster.store.values.field_table import FieldTable
from starling.cluster.store.values.hash import Hash
from tests.support.local import Local

READS = """HGET h f1; HGET h live; HMGET h f1 live f1 later; HEXISTS h f1; HSTRLEN h f1; HLEN h; HGETALL h;
    HKEYS h; HVALS h; HSCAN h 0 COUNT 9999; HSCAN h 0 COUNT 9999 MATCH *[1e] NOVALUES; HRANDFIELD h 5;
    HPTTL h FIELDS 3 f1 live later; SORT list BY nosort GET *->f1 GET *->live"""
SCANS = ("HLEN", "HRANDFIELD", "HGETALL", "HKEYS", "HVALS")
WRITES = """HSET h f1 new; HSETNX h f1 new; HINCRBY h f1 2; HINCRBYFLOAT h f1 2; HDEL h f1 live;
    HEXPIRE h 9 FIELDS 2 f1 live; HPERSIST h FIELDS 2 f1 later; HGETDEL h FIELDS 2 f1 live;
    HGETEX h PERSIST FIELDS 1 f1; HSETEX h FNX KEEPTTL FIELDS 1 f1 new; HSETEX h FXX FIELDS 1 f1 new"""


def with_expired_fields(count: int) -> Local:
    local, fields = Local(), [f"f{number}" for number in range(count)]
    local.call("RPUSH", "list", "h")
    local.call("HSET", "h", "live", 1, "later", 2, *[each for field in fields for each in (field, 7)])
    local.call("HPEXPIRE", "h", 5000, "FIELDS", 1, "later")
    if count:
        local.call("HPEXPIRE", "h", 10, "FIELDS", count, *fields)
    local.now_ms += 10
    local.written.clear()
    return local


def reply(local: Local, request: str) -> list[bytes]:
    lines = local.raw(*request.split()).split()
    return sorted(lines) if "HRANDFIELD" in request else lines


@pytest.mark.parametrize("request_", [each.strip() for each in f"{READS};{WRITES}".split(";")])
def test_a_command_deletes_only_the_expired_fields_that_it_names(request_: str) -> None:
    local, expected = with_expired_fields(FIELDS_PER_VISIT + 100), with_expired_fields(0)
    for each in (request_, "HMGET h f1 live later", "HPTTL h FIELDS 1 f1"):
        assert reply(local, each) == reply(expected, each)
    assert 1 <= local.server.statistics.expired_fields <= (50 if request_.split()[0] in SCANS else 1)
    assert reply(local, "HLEN h") == reply(expected, "HLEN h")


@pytest.mark.parametrize("name", SCANS)
def test_repeated_scans_delete_the_expired_fields(name: str) -> None:
    local = with_expired_fields(2000)
    for _ in range(30):
        local.call(name, "h")
    assert local.server.statistics.expired_fields == 2000


@pytest.mark.parametrize("write", ["HSET h f 1", "HINCRBY h f 1", "HSETEX h NX FIELDS 1 f 1"])
def test_a_write_to_a_hash_with_only_expired_fields_creates_a_new_key(write: str) -> None:
    local = with_expired_fields(FIELDS_PER_VISIT + 100)
    local.call("EXPIRE", "h", 100)
    local.call("HDEL", "h", "live")
    assert local.call("HGET", "h", "later") == b"2"
    local.now_ms += 5000
    assert local.call(*write.split()) == 1
    assert local.call("TTL", "h") == -1
    assert [b"UNLINK", b"h"] in local.written
    assert local.server.statistics.expired_fields == FIELDS_PER_VISIT + 101


@pytest.mark.parametrize("count", [3, FIELDS_PER_VISIT + 100])
def test_a_node_that_may_not_delete_expired_fields_hides_them(count: int) -> None:
    local, expected = with_expired_fields(count), with_expired_fields(0)
    local.server.databases[0].deletes_expired = False
    for request in READS.split(";"):
        assert reply(local, request) == reply(expected, request)
    assert local.written == []


def test_hiding_expired_fields_does_not_copy_the_hash() -> None:
    local = with_expired_fields(3000)
    local.server.databases[0].deletes_expired = False
    tracemalloc.start()
    try:
        for request in ("HGET h live", "HLEN h", "HSCAN h 0"):
            local.call(*request.split())
        assert tracemalloc.get_traced_memory()[1] < 50_000
    finally:
        tracemalloc.stop()


def test_a_hash_with_only_expired_fields_reads_as_missing() -> None:
    local = with_expired_fields(FIELDS_PER_VISIT + 100)
    local.call("HDEL", "h", "live", "later")
    for request in ("HRANDFIELD {}", "HRANDFIELD {} -3", "HGETALL {}", "HLEN {}", "HGET {} f1"):
        assert reply(local, request.format("h")) == reply(local, request.format("missing"))
    assert local.call("EXISTS", "h") == 0


def test_a_custom_command_gets_no_expired_fields_and_replicas_get_short_commands() -> None:
    local = with_expired_fields(3000)
    assert len(local.server.databases[0].typed(b"h", Hash)) == 2
    local.engine.tick()
    assert [len(each) - 2 for each in local.written if each[0] == b"HDEL"] == [1024, 1024, 952]


def test_the_search_for_a_live_field_keeps_the_order_of_expiry() -> None:
    table, count = FieldTable(), 500
    for at_ms in range(1, count + 1):
        table.set_expiry(table.add(b"%d" % at_ms), at_ms)
    for at_ms in range(1, count + 1):
        assert table.next_ms() == at_ms
        assert table.has_live(count - 1)
        table.remove_at(table.next_to_expire())
