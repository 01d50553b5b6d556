"""Tests the IDs that XADD generates and propagates. tests/parity checks the rest against Redis."""

from __future__ import annotations

from starling.protocol.resp.types import ErrorReply
from tests.support.local import NOW_MS, Local


def test_ids_follow_the_clock_and_never_go_back(local: Local) -> None:
    assert local.call("XADD", "s", "*", "f", "v") == b"%d-0" % NOW_MS
    assert local.call("XADD", "s", "*", "f", "v") == b"%d-1" % NOW_MS
    local.now_ms -= 1000
    assert local.call("XADD", "s", "*", "f", "v") == b"%d-2" % NOW_MS
    local.now_ms += 2000
    assert local.call("XADD", "s", "*", "f", "v") == b"%d-0" % (NOW_MS + 1000)


def test_xadd_is_propagated_with_the_generated_id(local: Local) -> None:
    local.call("XADD", "s", "*", "f", "v")
    local.call("XADD", "s", "NOMKSTREAM", "9999999999999-*", "f", "v")
    local.call("XADD", "s", "9999999999999-5", "f", "v")
    assert [b" ".join(argv) for argv in local.written] == [
        b"XADD s %d-0 f v" % NOW_MS,
        b"XADD s NOMKSTREAM 9999999999999-0 f v",
        b"XADD s 9999999999999-5 f v",
    ]


def test_a_failed_xadd_does_not_create_the_stream(local: Local) -> None:
    assert isinstance(local.call("XADD", "s", "0-0", "f", "v"), ErrorReply)
    assert local.call("XADD", "s", "NOMKSTREAM", "*", "f", "v") is None
    assert (local.call("EXISTS", "s"), local.written) == (0, [])
