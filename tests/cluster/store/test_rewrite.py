"""Tests for serializing databases as AOF commands."""

from __future__ import annotations

from starling.cluster.store.dump import dump
from starling.cluster.store.rewrite import ITEMS_PER_COMMAND, rewrite
from starling.protocol.aof import AofReader
from tests.support.engine_harness import EngineHarness


def commands_of(harness: EngineHarness) -> list[list[bytes]]:
    reader = AofReader()
    reader.feed(b"".join(rewrite(harness.server.databases)))
    found = []
    while (record := reader.next()) is not None:
        assert isinstance(record, list)
        found.append(record)
    return found


def test_replaying_the_commands_recreates_the_data(harness: EngineHarness) -> None:
    many = range(3 * ITEMS_PER_COMMAND + 1)
    harness.call("SET", "s", "v", "PX", 5000)
    harness.call("RPUSH", "l", *many)
    harness.call("SADD", "set", *many, "word")
    harness.call("ZADD", "z", *(arg for each in many for arg in (f"{each}.5", f"m{each}")), "inf", "top")
    harness.call("HSET", "h", *(arg for each in many for arg in (f"f{each}", each)))
    harness.call("XADD", "x", "1-1", "field", "value")
    harness.call("XGROUP", "CREATE", "x", "group", "0")
    harness.call("SELECT", 3)
    harness.call("SET", "other", b"\x00\xff\r\n")
    other = EngineHarness()
    found = commands_of(harness)
    for argv in found:
        other.engine.replay(argv)
    for ours, theirs in zip(harness.server.databases, other.server.databases, strict=True):
        assert len(ours) == len(theirs)
        for slot, same in zip(ours.slots, theirs.slots, strict=True):
            assert {key: (dump(each.value), each.expire_ms) for key, each in slot.items()} == {
                key: (dump(each.value), each.expire_ms) for key, each in same.items()
            }
    assert max(map(len, found)) == 2 + 2 * ITEMS_PER_COMMAND


def test_empty_databases_produce_no_commands() -> None:
    assert b"".join(rewrite(EngineHarness().server.databases)) == b""
