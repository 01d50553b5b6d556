"""Tests hash field expiry.

The parity tests use Redis 7.0, which lacks these commands. The expected results come from
https://redis.io/docs/latest/commands/hexpire/ and related pages, and the error messages from Redis 7.4.
"""

from __future__ import annotations

import pytest

from starling.cluster.spec.errors import WRONG_TYPE
from starling.cluster.store.field_expiry import FieldExpiry
from starling.protocol.rdb.records import FIELD_EXPIRY_MAX_MS as LATEST
from starling.protocol.resp.types import NULL_ARRAY, OK
from tests.cluster.commands.preparing import prepared, run
from tests.support.local import NOW_MS, Local

NO_FIELDS = "ERR Mandatory argument FIELDS is missing or not at the right position"
COUNT_MISMATCH = "ERR The `numfields` parameter must match the number of arguments"


@pytest.fixture
def local() -> Local:
    return prepared("HSET h a 1 b 2 c 3")


def test_a_field_expires_after_its_ttl(local: Local) -> None:
    assert run(local, "HEXPIRE h 10 FIELDS 2 a nothing") == [1, -2]
    assert run(local, "HTTL h FIELDS 3 a b nothing") == [10, -1, -2]
    assert run(local, "HPTTL h FIELDS 1 a") == [10_000]
    assert run(local, "HEXPIRETIME h FIELDS 1 a") == [NOW_MS // 1000 + 10]
    assert run(local, "HPEXPIRETIME h FIELDS 2 a b") == [NOW_MS + 10_000, -1]
    local.now_ms += 9_500
    assert run(local, "HTTL h FIELDS 1 a") == [1]
    assert run(local, "HGET h a") == b"1"
    local.now_ms += 500
    assert run(local, "HGET h a") is None
    assert run(local, "HLEN h") == 2


@pytest.mark.parametrize(
    ("command", "expire_ms"),
    [
        ("HEXPIRE h 5 FIELDS 1 a", NOW_MS + 5000),
        ("HPEXPIRE h 5 FIELDS 1 a", NOW_MS + 5),
        (f"HEXPIREAT h {NOW_MS // 1000 + 7} FIELDS 1 a", (NOW_MS // 1000 + 7) * 1000),
        (f"HPEXPIREAT h {NOW_MS + 7} fields 1 a", NOW_MS + 7),
    ],
)
def test_every_expire_variant_is_propagated_as_hpexpireat(local: Local, command: str, expire_ms: int) -> None:
    assert run(local, command) == [1]
    assert run(local, "HPEXPIRETIME h FIELDS 1 a") == [expire_ms]
    assert local.written == [[b"HPEXPIREAT", b"h", b"%d" % expire_ms, b"FIELDS", b"1", b"a"]]
    assert local.events == [(b"h", b"hexpire", 1)]


@pytest.mark.parametrize(
    ("condition", "replies"), [("NX", [0, 1]), ("XX", [1, 0]), ("GT", [0, 0]), ("LT", [1, 1]), ("gt", [0, 0])]
)
def test_nx_xx_gt_and_lt_conditions(local: Local, condition: str, replies: list[int]) -> None:
    """Field `a` expires later than the requested time. Field `b` has no expiry, which counts as infinite."""
    run(local, "HPEXPIRE h 2000 FIELDS 1 a")
    assert run(local, f"HPEXPIRE h 1000 {condition} FIELDS 2 a b") == replies


def test_gt_accepts_and_lt_rejects_a_later_expiry(local: Local) -> None:
    run(local, "HPEXPIRE h 2000 FIELDS 1 a")
    assert run(local, "HPEXPIRE h 3000 LT FIELDS 1 a") == [0]
    assert run(local, "HPEXPIRE h 3000 GT FIELDS 1 a") == [1]
    assert run(local, "HPTTL h FIELDS 1 a") == [3000]


@pytest.mark.parametrize("command", ["HEXPIRE h 0", "HPEXPIRE h 0", "HEXPIREAT h 1", "HPEXPIREAT h 999"])
def test_an_expiry_in_the_past_deletes_the_field(local: Local, command: str) -> None:
    assert run(local, f"{command} FIELDS 2 a nothing") == [2, -2]
    assert local.written == [[b"HDEL", b"h", b"a"]]
    assert run(local, f"{command} FIELDS 2 b c") == [2, 2]
    assert run(local, "EXISTS h") == 0
    assert local.events[-2:] == [(b"h", b"hdel", 2), (b"h", b"del", 0)]


def test_a_missing_key_reports_every_field_missing(local: Local) -> None:
    for command in (
        "HEXPIRE no 1",
        "HTTL no",
        "HPTTL no",
        "HEXPIRETIME no",
        "HPEXPIRETIME no",
        "HPERSIST no",
    ):
        assert run(local, f"{command} FIELDS 2 a b") == [-2, -2]
    assert local.written == []


def test_hpersist_removes_the_expiry_and_is_propagated_only_then(local: Local) -> None:
    run(local, "HEXPIRE h 10 FIELDS 1 a")
    local.written.clear()
    assert run(local, "HPERSIST h FIELDS 3 a b nothing") == [1, -1, -2]
    assert local.written == [b"HPERSIST h FIELDS 3 a b nothing".split()]
    assert run(local, "HTTL h FIELDS 1 a") == [-1]
    local.written.clear()
    assert run(local, "HPERSIST h FIELDS 1 a") == [-1]
    assert local.written == []


@pytest.mark.parametrize(
    ("command", "error"),
    [
        ("HEXPIRE s x FIELDS 1 a", WRONG_TYPE),
        ("HTTL s FIELDS 1 a", WRONG_TYPE),
        ("HEXPIRE h x FIELDS 1 a", "ERR value is not an integer or out of range"),
        ("HEXPIRE h -1 FIELDS 1 a", "ERR invalid expire time, must be >= 0"),
        (f"HEXPIRE h {LATEST} FIELDS 1 a", "ERR invalid expire time in 'hexpire' command"),
        (
            f"HPEXPIREAT h {LATEST + 1} FIELDS 1 a",
            "ERR invalid expire time in 'hpexpireat' command",
        ),
        (
            "HEXPIRE h 1 WHAT FIELDS 1 a",
            NO_FIELDS,
        ),
        (
            "HEXPIRE h 1 NX XX FIELDS 1 a",
            NO_FIELDS,
        ),
        ("HTTL h WHAT 1 a", NO_FIELDS),
        ("HEXPIRE h 1 FIELDS 0 a", "ERR Parameter `numFields` should be greater than 0"),
        ("HEXPIRE h 1 FIELDS x a", "ERR Parameter `numFields` should be greater than 0"),
        ("HTTL h FIELDS 0 a", "ERR Number of fields must be a positive integer"),
        ("HPERSIST h FIELDS -1 a", "ERR Number of fields must be a positive integer"),
        ("HEXPIRE h 1 FIELDS 2 a", COUNT_MISMATCH),
        ("HTTL h FIELDS 1 a b", COUNT_MISMATCH),
        ("HEXPIRE h 1 FIELDS 1", "ERR wrong number of arguments for 'hexpire' command"),
        ("HTTL h FIELDS 1", "ERR wrong number of arguments for 'httl' command"),
    ],
)
def test_invalid_arguments_are_rejected(local: Local, command: str, error: str) -> None:
    local.call("SET", "s", "v")
    local.written.clear()
    assert run(local, command) == error.encode()
    assert local.written == []


def test_hset_clears_the_expiry_and_increments_keep_it(local: Local) -> None:
    run(local, "HEXPIRE h 10 FIELDS 3 a b c")
    run(local, "HSET h a new")
    run(local, "HINCRBY h b 1")
    local.written.clear()
    run(local, "HINCRBYFLOAT h c 0.5")
    assert run(local, "HTTL h FIELDS 3 a b c") == [-1, 10, 10]
    assert local.written == [
        [b"MULTI"],
        [b"HSeT", b"h", b"c", b"3.5"],
        [b"HPEXPIREAT", b"h", b"%d" % (NOW_MS + 10_000), b"FIELDS", b"1", b"c"],
        [b"EXEC"],
    ]


def test_active_expiry_deletes_fields(local: Local) -> None:
    run(local, "HPEXPIRE h 100 FIELDS 2 a b")
    local.written.clear()
    local.now_ms += 100
    local.engine.tick()
    assert local.written == [[b"HDEL", b"h", b"a", b"b"]]
    assert run(local, "HKEYS h") == [b"c"]


def test_the_key_is_deleted_when_its_last_field_expires(local: Local) -> None:
    run(local, "HPEXPIRE h 100 FIELDS 3 a b c")
    local.now_ms += 100
    assert run(local, "HGETALL h") == []
    assert run(local, "EXISTS h") == 0
    assert run(local, "HSET h a 1") == 1
    assert run(local, "HTTL h FIELDS 1 a") == [-1]


def test_a_write_treats_expired_fields_as_missing(local: Local) -> None:
    run(local, "HPEXPIRE h 100 FIELDS 3 a b c")
    local.now_ms += 100
    assert run(local, "HSETNX h a 9") == 1
    assert run(local, "HGETALL h") == [b"a", b"9"]


def test_field_expiry_aborts_a_watching_transaction(local: Local) -> None:
    run(local, "HPEXPIRE h 100 FIELDS 1 a")
    run(local, "WATCH h")
    local.now_ms += 100
    local.engine.tick()
    run(local, "MULTI")
    run(local, "PING")
    assert run(local, "EXEC") is NULL_ARRAY


@pytest.mark.parametrize("command", ["RENAME h new", "COPY h new", "RESTORE new 0 payload"])
def test_field_expiry_survives_rename_copy_and_restore(local: Local, command: str) -> None:
    run(local, "HPEXPIRE h 100 FIELDS 1 a")
    payload = local.call("DUMP", "h")
    assert isinstance(payload, bytes)
    assert local.call(*(payload if arg == "payload" else arg for arg in command.split())) in (OK, 1)
    assert run(local, "HPTTL new FIELDS 2 a b") == [100, -1]
    local.now_ms += 100
    local.engine.tick()
    assert run(local, "HKEYS new") == [b"b", b"c"]


def test_a_field_expiry_changes_the_encoding_to_listpackex(local: Local) -> None:
    assert run(local, "OBJECT ENCODING h") == b"listpack"
    run(local, "HEXPIRE h 10 FIELDS 1 a")
    assert run(local, "OBJECT ENCODING h") == b"listpackex"
    assert run(local, "TYPE h") == b"hash"
    local.call("HSET", "h", "long", "x" * 65)
    assert run(local, "OBJECT ENCODING h") == b"hashtable"


def test_a_replica_hides_expired_fields_until_its_primary_deletes_them(local: Local) -> None:
    run(local, "HPEXPIRE h 100 FIELDS 2 a b")
    local.replication.primary = ("127.0.0.1", 1)
    local.server.refresh()
    local.now_ms += 100
    local.engine.tick()
    assert run(local, "HKEYS h") == [b"c"]
    local.engine.apply([b"HPERSIST", b"h", b"FIELDS", b"1", b"a"])
    assert run(local, "HKEYS h") == [b"a", b"c"]
    local.engine.apply([b"HDEL", b"h", b"b"])
    assert run(local, "HLEN h") == 2


def test_a_replica_keeps_a_field_whose_replicated_expiry_has_passed(local: Local) -> None:
    local.replication.primary = ("127.0.0.1", 1)
    local.server.refresh()
    local.engine.apply([b"HPEXPIREAT", b"h", b"%d" % (NOW_MS - 5), b"FIELDS", b"1", b"a"])
    assert run(local, "HKEYS h") == [b"b", b"c"]
    local.engine.apply([b"HPERSIST", b"h", b"FIELDS", b"1", b"a"])
    assert run(local, "HLEN h") == 3


def test_fields_do_not_expire_while_loading(local: Local) -> None:
    local.server.loading = True
    local.engine.replay([b"HPEXPIREAT", b"h", b"%d" % (NOW_MS - 5), b"FIELDS", b"2", b"a", b"b"])
    local.engine.replay([b"HPERSIST", b"h", b"FIELDS", b"1", b"a"])
    local.server.loading = False
    assert run(local, "HKEYS h") == [b"a", b"c"]


def test_flushall_clears_the_field_expiry_index(local: Local) -> None:
    run(local, "HEXPIRE h 10 FIELDS 1 a")
    index: FieldExpiry = local.server.databases[0].field_expiry
    assert len(index) == 1
    run(local, "FLUSHALL")
    assert len(index) == 0
