from __future__ import annotations

import pytest

from starling.cluster.commands.streams.idempotency import RESERVED_GROUP, message_of
from starling.protocol.resp.types import OK, ErrorReply
from tests.support.local import NOW_MS, Local

FIRST = b"%d-0" % NOW_MS


def add(local: Local, options: str, *items: str) -> object:
    return local.call("XADD", "s", *options.split(), "*", *(items or ("f", "v")))


def idempotency_fields(local: Local) -> dict[bytes, object]:
    """Returns the XINFO STREAM fields about XADD deduplication (IDMP), without their "idmp-", "iids-" or
    "pids-" prefix.
    """
    info = local.call("XINFO", "STREAM", "s")
    assert isinstance(info, dict)
    return {
        name.partition(b"-")[2]: value
        for name, value in info.items()
        if name.startswith((b"idmp", b"iids", b"pids"))
    }


def test_a_message_that_is_sent_again_is_added_once(local: Local) -> None:
    assert add(local, "IDMP p 1") == FIRST
    local.now_ms += 5
    assert add(local, "IDMP p 1", "other", "fields") == FIRST
    assert add(local, "IDMP q 1") == b"%d-0" % (NOW_MS + 5)
    assert local.call("XLEN", "s") == 2
    local.call("XDEL", "s", FIRST)
    assert add(local, "NOMKSTREAM IDMP p 1 MAXLEN ~ 5") == FIRST
    assert idempotency_fields(local) == {
        b"duration": 100,
        b"maxsize": 100,
        b"tracked": 2,
        b"added": 2,
        b"duplicates": 2,
    }


def test_idmpauto_identifies_messages_by_content(local: Local) -> None:
    assert add(local, "IDMPAUTO p", "a", "1", "b", "2") == FIRST
    assert add(local, "IDMPAUTO p", "b", "2", "a", "1") == FIRST
    assert add(local, "IDMPAUTO q", "a", "1", "b", "2") != FIRST
    assert add(local, "IDMPAUTO p", "a", "2", "b", "1") != FIRST
    assert message_of((b"p", None), (b"a", b"bc")) != message_of((b"p", None), (b"ab", b"c"))


def test_idempotent_ids_expire_after_the_duration(local: Local) -> None:
    add(local, "IDMP p 1")
    local.now_ms += 99_999
    assert add(local, "IDMP p 1") == FIRST
    local.now_ms += 1
    assert add(local, "IDMP p 1") != FIRST


def test_changing_the_settings_clears_the_idempotent_ids(local: Local) -> None:
    add(local, "IDMP p 1")
    assert local.call("XCFGSET", "s", "IDMP-MAXSIZE", 100) == OK
    assert add(local, "IDMP p 1") == FIRST
    assert local.call("XCFGSET", "s", "idmp-duration", 5, "IDMP-MAXSIZE", 2) == OK
    assert idempotency_fields(local) == {
        b"duration": 5,
        b"maxsize": 2,
        b"tracked": 0,
        b"added": 1,
        b"duplicates": 1,
    }
    ids = [add(local, f"IDMP p {n}") for n in (1, 2, 3)]
    assert [add(local, f"IDMP p {n}") for n in (3, 2)] == ids[:0:-1]
    assert add(local, "IDMP p 1") not in ids


def test_a_stream_without_producers_looks_as_in_redis_7_0(local: Local) -> None:
    add(local, "KEEPREF")
    assert idempotency_fields(local) == {}


def test_idempotency_state_survives_replication_replay_and_restore() -> None:
    local, replica, replayed, restored = Local(), Local(), Local(), Local()
    local.call("MULTI")
    add(local, "IDMP p 1")
    local.call("XCFGSET", "s", "IDMP-MAXSIZE", 7)
    add(local, "IDMP p 1 MAXLEN = 5")
    local.call("EXEC")
    for argv in local.written:
        replica.engine.apply(argv)
        replayed.engine.replay(argv)
    payload = local.call("DUMP", "s")
    assert isinstance(payload, bytes)
    restored.call("RESTORE", "s", 0, payload)
    local.call("COPY", "s", "copy")
    local.call("RENAME", "copy", "s")
    for each in (local, replica, replayed, restored):
        assert add(each, "IDMP p 1") == b"%d-1" % NOW_MS
        assert idempotency_fields(each) == {
            b"duration": 100,
            b"maxsize": 7,
            b"tracked": 1,
            b"added": 2,
            b"duplicates": 1,
        }


def test_clients_cannot_forge_idempotency_records(local: Local) -> None:
    add(local, "KEEPREF")
    assert local.call("XACK", "s", RESERVED_GROUP, "p", "1", "5-5") == 0
    assert idempotency_fields(local) == {}


@pytest.mark.parametrize(
    ("request_", "error"),
    [
        (
            "XADD s IDMP p 1 5-5 f v",
            "ERR syntax error, IDMP/IDMPAUTO can be used only with auto-generated IDs",
        ),
        (
            "XADD s IDMPAUTO p 5-* f v",
            "ERR syntax error, IDMP/IDMPAUTO can be used only with auto-generated IDs",
        ),
        ("XADD s IDMP p 1 IDMPAUTO p * f v", "ERR syntax error, IDMP/IDMPAUTO specified multiple times"),
        ("XADD s IDMP '' 1 * f v", "ERR syntax error, IDMP requires a non-empty producer ID"),
        ("XADD s IDMP p '' * f v", "ERR syntax error, IDMP requires a non-empty idempotent ID"),
        ("XADD s IDMPAUTO '' * f v", "ERR syntax error, IDMPAUTO requires a non-empty producer ID"),
        ("XADD s IDMP p * f v", "ERR Invalid stream ID specified as stream command argument"),
        ("XCFGSET none IDMP-DURATION 5", "ERR no such key"),
        ("XCFGSET s", "ERR At least one parameter must be specified"),
        ("XCFGSET s IDMP-DURATION", "ERR syntax error"),
        ("XCFGSET s x 5", "ERR syntax error"),
        ("XCFGSET s IDMP-DURATION x", "ERR value is not an integer or out of range"),
        ("XCFGSET s IDMP-DURATION 86401", "ERR IDMP-DURATION must be between 1 and 86400 seconds"),
        ("XCFGSET s IDMP-MAXSIZE 0", "ERR IDMP-MAXSIZE must be between 1 and 10000 entries"),
    ],
)
def test_invalid_arguments_are_rejected(request_: str, error: str, local: Local) -> None:
    add(local, "KEEPREF")
    reply = local.call(*(arg.strip("'") for arg in request_.split()))
    assert isinstance(reply, ErrorReply) and reply == error.encode()
