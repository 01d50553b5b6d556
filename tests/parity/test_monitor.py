"""Compares MONITOR output with a real redis-server, ignoring timestamps and client addresses."""

from __future__ import annotations

import re

import pytest

from tests.support.engine_harness import Client, EngineHarness
from tests.support.oracle import Connection, Oracle

pytestmark = pytest.mark.parity

REQUESTS: list[tuple[str | bytes | int, ...]] = [
    ("GET", "k"),
    ("set", "k", b'a"b\\\n\r\t\x07\x08\x00\xff \x7f~'),
    ("NOSUCH", "x"),
    ("GET",),
    ("LPOP", "k"),
    ("MULTI",),
    ("INCR", "n"),
    ("BLPOP", "q", 0),
    ("EXEC",),
    ("CONFIG", "GET", "hz"),
    ("AUTH", "x"),
    ("AUTH", "nobody", "secret"),
    ("HELLO", 3, "AUTH", "nobody", "secret"),
    ("SELECT", 3),
    ("RPUSH", "q", ""),
    ("BLPOP", "q", 0),
    ("SELECT", 0),
    ("SUBSCRIBE", "end"),
]


def comparable(shown: bytes) -> bytes:
    return re.sub(rb"\+\d+\.\d{6} \[(\d+) [^\]]*\]", rb"+time [\1 address]", shown)


def test_monitor_output(oracle: Oracle) -> None:
    watching, asking = Connection(oracle.port), Connection(oracle.port)
    assert watching.raw("MONITOR") == b"+OK\r\n"
    harness = EngineHarness()
    monitor = Client(harness)
    assert monitor.raw("MONITOR") == b"+OK\r\n"
    for request in REQUESTS:
        asking.raw(*request)
        harness.client.raw(*request)
    theirs = b""
    while b"SUBSCRIBE" not in theirs:
        theirs += watching.next_reply()
    assert comparable(monitor.take_pending()) == comparable(theirs)
    for argv in (("GET", "k"), ("SET", "k", "v"), ("MONITOR",), ("RESET",), ("GET", "none")):
        if argv != ("MONITOR",):
            assert monitor.raw(*argv) == watching.raw(*argv)
    assert not harness.server.monitors.sessions
    watching.close()
    asking.close()


def test_not_in_a_transaction(oracle: Oracle) -> None:
    real, client = Connection(oracle.port), EngineHarness().client
    for argv in (("MULTI",), ("MONITOR",), ("EXEC",)):
        assert client.raw(*argv) == real.raw(*argv)
    real.close()
