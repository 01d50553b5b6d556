"""Compares HOTKEYS and the LRM policies with Redis 8.8."""

from __future__ import annotations

import pytest

from tests.parity.compare import play
from tests.parity.replies import value
from tests.support.frames import parse_reply
from tests.support.server_process import STARLING

pytestmark = pytest.mark.parity

STARTS = """
    ; METRICS; METRICS 1; x 1 CPU; METRICS 0 CPU; METRICS x CPU; METRICS 3 CPU NET CPU; METRICS 2 CPU;
    METRICS 2 CPU cpu; METRICS 2 NET NET; METRICS 1 x; METRICS 2 CPU x; metrics 1 net count 64 duration 9
"""
OPTIONS = """
    COUNT 0; COUNT 65; COUNT x; COUNT; COUNT 1 COUNT 2; DURATION 0; DURATION 1000001; SAMPLE 0;
    SAMPLE 2147483647; SAMPLE 2147483648; SLOTS 1 1; SLOTS; x; x 1
"""


def commands(text):
    return [tuple(line.encode().split()) for line in text.split(";")]


@pytest.mark.parametrize("protocol", [2, 3])
def test_errors(newest, protocol):
    starts = STARTS.split(";") + [f"METRICS 1 CPU {each}" for each in OPTIONS.split(";")]
    lines = [f"HOTKEYS START {each}; HOTKEYS RESET; HOTKEYS START x; HOTKEYS STOP;" for each in starts]
    play(
        newest[0], commands(f"{''.join(lines)} HOTKEYS RESET; HOTKEYS GET; HOTKEYS GET x; HOTKEYS"), protocol
    )


def test_fields_and_traffic(newest, launch):
    server = launch(STARLING)
    requests = commands(
        "SET a 1; GET a; GET missing; MSET bb 1 cc 22; LPUSH a x; PING; EVAL return(1) 1 dddd"
    )
    for metrics in ("1 CPU", "1 NET SAMPLE 2", "2 NET CPU"):
        reports = []
        for send in (newest[0].raw, server.do):
            for request in [*commands(f"HELLO 3; FLUSHALL; HOTKEYS START METRICS {metrics}"), *requests]:
                send(*request)
            send("HOTKEYS", "STOP")
            reports += value(parse_reply(send("HOTKEYS", "GET")))
            send("HOTKEYS", "RESET")
            send("HELLO", 2)
        theirs, ours = reports
        assert [*ours] == [*theirs]
    assert ours["by-net-bytes"] == theirs["by-net-bytes"]
    assert sorted(ours["by-cpu-time-us"][::2]) == sorted(theirs["by-cpu-time-us"][::2])


@pytest.mark.parametrize("policy", ["allkeys-lrm", "volatile-lrm"])
def test_which_commands_reset_the_idle_time(newest, policy):
    redis, script = newest[0], commands(f"CONFIG SET maxmemory-policy {policy}")
    redis.raw("SET", "k", 1)
    restore = (b"RESTORE", b"k", b"0", redis.call("DUMP", "k").text, b"REPLACE", b"IDLETIME", b"1000")
    uses = (
        "GET k; TOUCH k; SET k 2 NX; SET k 2; EXPIRE k 99; PERSIST k; GETEX k; GETEX k EX 9; COPY k c; INCR k"
    )
    for use in commands(uses):
        script += [restore, use, (b"OBJECT", b"IDLETIME", b"k")]

    def are_both_idle(command, ours, theirs):
        return command[0] == b"OBJECT" and (value(ours) < 500) == (value(theirs) < 500)

    play(redis, script, 2, are_both_idle)
