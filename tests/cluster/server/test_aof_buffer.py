from __future__ import annotations

import pytest

from starling.cluster.server.aof_buffer import AofBuffer
from starling.cluster.store.clock import Clock
from starling.protocol.resp.primitives import encode_command
from tests.support.engine_harness import EngineHarness

SELECT = [encode_command([b"SELECT", b"%d" % number]) for number in range(4)]


def open_buffer(has_timestamps: bool = False) -> tuple[Clock, AofBuffer]:
    clock = Clock(5_000)
    aof_buffer = AofBuffer(clock, has_timestamps=has_timestamps)
    aof_buffer.is_open = True
    return clock, aof_buffer


def test_a_closed_buffer_ignores_writes() -> None:
    _, aof_buffer = open_buffer()
    aof_buffer.is_open = False
    aof_buffer.feed(b"x")
    assert not aof_buffer.pending


def test_select_is_written_on_each_database_change_and_in_each_new_file() -> None:
    _, aof_buffer = open_buffer()
    for database in (0, 0, 3, 0):
        aof_buffer.feed(b"x", database)
    aof_buffer.begin()
    aof_buffer.feed(b"x")
    assert aof_buffer.pending == SELECT[0] + b"xx" + SELECT[3] + b"x" + SELECT[0] + b"x" + SELECT[0] + b"x"


def test_timestamps_are_written_at_most_once_a_second() -> None:
    clock, aof_buffer = open_buffer(has_timestamps=True)
    for now_ms in (5_000, 5_999, 6_000):
        clock.now_ms = now_ms
        aof_buffer.feed(b"x")
    assert aof_buffer.pending == b"#TS:5\r\n" + SELECT[0] + b"xx#TS:6\r\nx"


def test_writes_are_rejected_after_an_aof_write_error(harness: EngineHarness) -> None:
    harness.server.aof_buffer.error = "No space left on device"
    harness.server.refresh()
    expected = b"-MISCONF Errors writing to the AOF file: No space left on device\r\n"
    assert harness.client.raw("SET", "a", "1") == expected
    assert harness.client.raw("PING") == expected
    assert harness.client.raw("GET", "a") == b"$-1\r\n"
    harness.server.aof_buffer.error = ""
    harness.server.refresh()
    assert harness.client.raw("SET", "a", "1") == b"+OK\r\n"


@pytest.mark.no_shadow("reads the AOF buffer")
def test_transactions_are_wrapped_and_replayed_commands_are_not_appended_again() -> None:
    harness = EngineHarness()
    aof_buffer = harness.server.aof_buffer
    aof_buffer.is_open = True
    for argv in (["MULTI"], ["SET", "a", "1"], ["GET", "a"], ["SET", "b", "2"], ["EXEC"]):
        harness.call(*argv)
    commands = [[b"MULTI"], [b"SET", b"a", b"1"], [b"SET", b"b", b"2"], [b"EXEC"]]
    assert aof_buffer.pending == SELECT[0] + b"".join(map(encode_command, commands))
    aof_buffer.pending.clear()
    harness.engine.replay([b"SET", b"c", b"3"])
    assert not aof_buffer.pending
    harness.engine.apply([b"SET", b"d", b"4"])
    assert aof_buffer.pending == encode_command([b"SET", b"d", b"4"])
