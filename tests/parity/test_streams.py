"""Streams, compared with a real redis-server."""

from __future__ import annotations

import pytest

from tests.parity.compare import Command, play
from tests.parity.drive import Drive
from tests.parity.families.streams import FAMILY, _without_time
from tests.support.frames import parse_reply
from tests.support.local import Local
from tests.support.oracle import Oracle

pytestmark = pytest.mark.parity


def test_streams(drive: Drive) -> None:
    drive(FAMILY)


@pytest.mark.parametrize("protocol", [2, 3])
def test_long_streams(oracle: Oracle, protocol: int) -> None:
    """A stream's DUMP payload must stay identical to Redis's while its listpack nodes fill up, are trimmed
    and have entries deleted.
    """
    script: list[Command] = []
    for at in range(1, 701):
        arg = b"%d" % at
        fields = (b"n", arg, b"text", b"x" * (at % 90)) if at % 7 else (b"other", arg)
        script.append((b"XADD", b"s", b"%d-%d" % (at // 3, at), *fields))
        if at % 50 == 0:
            script += [
                (b"XTRIM", b"s", b"MAXLEN", b"~", b"120"),
                (b"XINFO", b"STREAM", b"s"),
                (b"DUMP", b"s"),
            ]
        if at % 30 == 0:
            script += [(b"XDEL", b"s", b"%d-%d" % ((at - 20) // 3, at - 20), b"%d-%d" % (at // 3, at))]
        if at % 110 == 0:
            script += [(b"XTRIM", b"s", b"MINID", b"%d" % ((at - 60) // 3)), (b"DUMP", b"s")]
            script += [(b"XTRIM", b"s", b"MAXLEN", b"37"), (b"DUMP", b"s"), (b"XLEN", b"s")]
    script += [
        (b"XRANGE", b"s", b"-", b"+"),
        (b"XREVRANGE", b"s", b"220", b"210"),
        (b"XTRIM", b"s", b"MAXLEN", b"~", b"1", b"LIMIT", b"20"),
        (b"XADD", b"s", b"MAXLEN", b"~", b"0", b"LIMIT", b"1000", b"9999-*", b"a", b"b"),
        (b"DUMP", b"s"),
    ]
    play(oracle, script, protocol)


@pytest.mark.parametrize(("entries", "size"), [(0, 0), (7, 0), (0, 200), (200, 1 << 20), (3, 50)])
def test_the_size_of_nodes_is_an_option(oracle: Oracle, entries: int, size: int) -> None:
    options = [(b"stream-node-max-entries", b"%d" % entries), (b"stream-node-max-bytes", b"%d" % size)]
    script: list[Command] = [(b"CONFIG", b"SET", name, text) for name, text in options]
    script += [(b"XADD", b"s", b"%d-1" % at, b"f", b"v" * (at % 20)) for at in range(1, 300)]
    script += [
        (b"XDEL", b"s", b"5-1", b"6-1", b"299-1"),
        (b"XTRIM", b"s", b"MAXLEN", b"~", b"100"),
        (b"XINFO", b"STREAM", b"s"),
        (b"DUMP", b"s"),
        (b"XTRIM", b"s", b"MINID", b"~", b"250", b"LIMIT", b"0"),
        (b"DUMP", b"s"),
    ]
    play(oracle, script)


def test_streams_with_groups_travel_both_ways(oracle: Oracle) -> None:
    local = Local()
    oracle.raw("FLUSHALL")
    for at in range(1, 251):
        oracle.raw("XADD", "s", f"{at}-{at % 3}", "f", at, "g" if at % 5 else "h", "x" * at)
    for request in (
        "XDEL s 7-1 120-0 250-1",
        "XGROUP CREATE s g 0",
        "XGROUP CREATE s empty 100-1 ENTRIESREAD 5",
        "XREADGROUP GROUP g ann COUNT 130 STREAMS s >",
        "XREADGROUP GROUP g bob STREAMS s >",
        "XCLAIM s g eve 0 3-0 RETRYCOUNT 300",
        "XGROUP CREATECONSUMER s g idle",
    ):
        oracle.raw(*request.split())
    payload = oracle.call("DUMP", "s").text
    assert local.call("RESTORE", "s", 0, payload) == b"OK"
    assert local.call("DUMP", "s") == payload
    assert oracle.call("RESTORE", "t", 0, payload).text == b"OK"
    assert oracle.call("DUMP", "t").text == payload


def test_newer_commands_are_propagated_as_redis_7_0_commands(oracle: Oracle) -> None:
    """After Starling runs stream commands that Redis 7.0 lacks, redis-server 7.0 must reach the same state
    both from the propagated commands and from the DUMP payload.
    """
    local = Local()
    oracle.raw("FLUSHALL")
    for at in range(1, 9):
        local.call("XADD", "s", f"{at}-1", "f", at)
    for request in (
        "XGROUP CREATE s g 0",
        "XGROUP CREATE s h 0",
        "XREADGROUP GROUP g ann COUNT 7 STREAMS s >",
        "XREADGROUP GROUP h bob COUNT 7 STREAMS s >",
        "XNACK s g FATAL IDS 2 3-1 2-1",
        "XNACK s h SILENT IDS 1 2-1",
        "XACKDEL s g ACKED IDS 2 1-1 4-1",
        "XACKDEL s h ACKED IDS 1 1-1",
        "XDELEX s DELREF IDS 1 5-1",
        "XREADGROUP GROUP g eve COUNT 2 CLAIM 0 STREAMS s >",
        "MULTI",
        "XADD s ACKED MAXLEN = 4 IDMP p 1 * f v",
        "XADD s IDMP p 1 * f v",
        "XCFGSET s IDMP-DURATION 300",
        "XADD s IDMPAUTO p MINID ~ 3 * f v",
        "XTRIM s DELREF MAXLEN 5",
        "EXEC",
    ):
        local.call(*request.split())
    for argv in local.written:
        assert oracle.call(*argv).kind != b"-", argv
    payload = local.call("DUMP", "s")
    assert isinstance(payload, bytes)
    assert oracle.call("RESTORE", "t", 0, payload).text == b"OK"
    for question in ("XRANGE KEY - +", "XPENDING KEY g - + 9", "XPENDING KEY h - + 9"):
        ours = _without_time(parse_reply(local.raw(*question.replace("KEY", "s").split())))
        for key_ in ("s", "t"):
            theirs = _without_time(oracle.call(*question.replace("KEY", key_).split()))
            assert ours == theirs, (question, key_)
