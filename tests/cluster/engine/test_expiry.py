from __future__ import annotations

from tests.support.local import Local


def test_expired_keys_and_fields_are_propagated_as_deletions() -> None:
    local = Local()
    local.call("CONFIG", "SET", "notify-keyspace-events", "KEA")
    local.call("SET", "key", "v", "PX", "10")
    local.call("HSET", "hash", "field", "v")
    local.call("HPEXPIRE", "hash", "10", "FIELDS", "1", "field")
    local.written.clear()
    local.now_ms += 20
    local.engine.tick()
    assert sorted(local.written) == [[b"DEL", b"key"], [b"HDEL", b"hash", b"field"]]
    assert local.call("EXISTS", "key", "hash") == 0
