"""Tests the format of MONITOR output. tests/parity compares the rest of MONITOR with Redis."""

from __future__ import annotations

from starling.cluster.session.monitors import Monitors, quoted
from starling.cluster.session.session import Session
from starling.protocol.resp.types import Reply


def test_arguments_are_quoted_as_c_strings() -> None:
    assert quoted(b'a"\\\n\r\t\a\b\0\xff ~\x7f') == b'"a\\"\\\\\\n\\r\\t\\a\\b\\x00\\xff ~\\x7f"'


def test_a_monitor_receives_requests_until_it_is_removed() -> None:
    got: list[Reply] = []
    monitor = Session(1, "", "", got.append, lambda: None, 0)
    client = Session(2, "10.0.0.1:5", "", lambda _: None, lambda: None, 0, database=3)
    monitors = Monitors()
    monitors.add(monitor)
    monitors.show(1_500_000_000_000_042, client, [b"GET", b"k"])
    assert got == [b'1500000000.000042 [3 10.0.0.1:5] "GET" "k"']
    assert monitor.monitors
    monitors.forget(monitor)
    monitors.show(1, client, [b"PING"])
    assert len(got) == 1
