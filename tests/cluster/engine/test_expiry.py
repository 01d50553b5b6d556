from __future__ import annotations

import pytest

from tests.cluster.commands.preparing import prepared
from tests.support.local import Local


def test_expired_keys_and_fields_are_propagated_as_deletions() -> None:
    local = prepared(
        "CONFIG SET notify-keyspace-events KEA",
        "SET key v PX 10",
        "HSET hash field v",
        "HPEXPIRE hash 10 FIELDS 1 field",
    )
    local.now_ms += 20
    local.engine.tick()
    assert sorted(local.written) == [[b"DEL", b"key"], [b"HDEL", b"hash", b"field"]]
    assert local.call("EXISTS", "key", "hash") == 0


def with_expiring_key_and_field() -> Local:
    return prepared("SET k 5 PX 100", "HSET h f 5", "HPEXPIRE h 100 FIELDS 1 f")


def deletions(local: Local) -> list[bytes]:
    return [argv[0] for argv in local.written if argv[0].endswith(b"DEL")]


@pytest.mark.parametrize("targets", ["REPL_NONE", "REPL_AOF"])
def test_a_script_cannot_hold_back_expiry(targets: str) -> None:
    local = with_expiring_key_and_field()
    local.now_ms += 200
    local.call(
        "EVAL", f"redis.set_repl(redis.{targets}) redis.call('GET', 'k') redis.call('HGET', 'h', 'f')", 0
    )
    assert deletions(local) == [b"DEL", b"HDEL"]


@pytest.mark.parametrize("reason", ["client", "failover"])
def test_expiry_resumes_together_with_writes(reason: str) -> None:
    local = with_expiring_key_and_field()
    local.server.pause(reason, local.now_ms + 230, everything=False)
    local.now_ms += 235
    assert (local.call("INCR", "k"), local.call("HINCRBY", "h", "f", 1)) == (1, 1)
    assert deletions(local) == [b"DEL", b"HDEL"]


def test_a_pause_stops_expiry_only_after_the_transaction_that_starts_it() -> None:
    local = with_expiring_key_and_field()
    local.now_ms += 200
    for request in ("MULTI", "CLIENT PAUSE 1000 WRITE", "CONFIG SET hz 20", "INCR k", "EXEC"):
        local.call(*request.split())
    assert local.call("HGET", "h", "f") is None
    assert deletions(local) == [b"DEL"]
