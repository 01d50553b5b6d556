"""Tests INCREX against its documentation, https://redis.io/docs/latest/commands/increx/."""

from __future__ import annotations

import pytest

from starling.cluster.store.values.string import INT64_MAX, INT64_MIN
from starling.protocol.resp.types import ErrorReply, Reply
from tests.cluster.commands.preparing import prepared
from tests.support.local import NOW_MS, Local

EXPIRES_AT = str(NOW_MS + 10_000).encode()


def run_increx(start: str, options: str) -> tuple[Reply, Local]:
    """Runs INCREX on a key created by `SET k <start>`, or on a missing key if `start` is empty."""
    local = prepared(f"SET k {start}") if start else Local()
    return local.call("INCREX", "k", *options.split()), local


@pytest.mark.parametrize(
    ("start", "options", "reply"),
    [
        ("", "", [1, 1]),
        ("10", "", [11, 1]),
        ("100", "BYINT -10", [90, -10]),
        ("50", "BYINT 100 UBOUND 80 SATURATE", [80, 30]),
        ("50", "BYINT 100 UBOUND 80", [50, 0]),
        ("10", "BYINT -100 LBOUND 0 SATURATE", [0, -10]),
        ("5", "BYINT 5 UBOUND 10", [10, 5]),
        ("", "BYINT 5 LBOUND 10", [0, 0]),
        ("50", "BYINT 5 UBOUND 30 SATURATE", [30, -20]),
        ("50", "BYINT -25 UBOUND 30", [25, -25]),
        (str(INT64_MAX - 7), f"BYINT {INT64_MAX}", [INT64_MAX - 7, 0]),
        (str(INT64_MAX - 7), f"BYINT {INT64_MAX} SATURATE", [INT64_MAX, 7]),
        (str(INT64_MIN + 8), f"BYINT {INT64_MIN} SATURATE", [INT64_MIN, -8]),
        ("1.5", "BYFLOAT 0.25", [b"1.75", b"0.25"]),
        ("10", "BYFLOAT 100 UBOUND 42.5 SATURATE", [b"42.5", b"32.5"]),
        ("50.5", "BYFLOAT 5.5 UBOUND 30", [b"50.5", b"0"]),
        ("", "BYFLOAT -0.5 UBOUND -1.5", [b"0", b"0"]),
        ("1", "BYFLOAT 0.1", [b"1.1", b"0.1"]),
    ],
)
def test_increments_and_bounds(start: str, options: str, reply: Reply) -> None:
    found, local = run_increx(start, options)
    assert found == reply
    assert isinstance(found, list)
    if not start and found[0] in (0, b"0"):
        assert local.call("EXISTS", "k") == 0
    else:
        now = found[0]
        assert local.call("GET", "k") == (b"%d" % now if isinstance(now, int) else now)


@pytest.mark.parametrize(
    ("start", "options", "propagated", "events"),
    [
        ("10", "BYINT 5", [b"15"], [b"incrby"]),
        ("10 EX 10", "BYFLOAT 0.5", [b"10.5", b"PXAT", EXPIRES_AT], [b"incrbyfloat"]),
        ("10", "EX 10", [b"11", b"PXAT", EXPIRES_AT], [b"incrby", b"expire"]),
        ("10 EX 10", "EX 99 ENX", [b"11", b"PXAT", EXPIRES_AT], [b"incrby"]),
        ("10", "EX 10 ENX", [b"11", b"PXAT", EXPIRES_AT], [b"incrby", b"expire"]),
        ("10 EX 10", "PERSIST", [b"11"], [b"incrby", b"persist"]),
        ("10", "PERSIST", [b"11"], [b"incrby"]),
        ("10 EX 10", "EXAT 1 ENX", [b"11", b"PXAT", EXPIRES_AT], [b"incrby"]),
    ],
)
def test_increx_is_propagated_as_set(
    start: str, options: str, propagated: list[bytes], events: list[bytes]
) -> None:
    _, local = run_increx(start, options)
    assert local.written == [[b"SET", b"k", *propagated]]
    assert [event for _, event, _ in local.events] == events


def test_an_expiry_in_the_past_deletes_the_key() -> None:
    reply, local = run_increx("10", "EXAT 1")
    assert (reply, local.written, local.call("EXISTS", "k")) == ([11, 1], [[b"DEL", b"k"]], 0)
    reply, local = run_increx("", "PXAT 1")
    assert (reply, local.written, local.call("EXISTS", "k")) == ([1, 1], [], 0)


def test_an_out_of_bounds_increment_changes_nothing() -> None:
    reply, local = run_increx("10", "BYINT 100 UBOUND 15 EX 100")
    assert (reply, local.written, local.events) == ([10, 0], [], [])
    assert local.call("TTL", "k") == -1


@pytest.mark.parametrize(
    ("start", "options", "error"),
    [
        *(
            ("", args, "syntax error")
            for args in (
                "FOO", "BYINT", "BYINT 1 BYFLOAT 1", "EX 10 PX 1", "PERSIST EX 1", "PERSIST ENX",
                "BYINT 1 BYINT 2", "SATURATE SATURATE", "EX 10 EX 20",
            )
        ),
        ("", "ENX", "ENX flag requires an expiration"),
        ("", "BYINT 1.5", "Increment is not an integer or out of range"),
        ("", "BYFLOAT abc", "Increment is not a valid float"),
        ("", "BYFLOAT -inf", "BYFLOAT increment cannot be Infinity"),
        ("", "LBOUND 10 UBOUND 5", "LBOUND can't be greater than UBOUND"),
        ("", "LBOUND 1.5", "LBOUND is not an integer or out of range"),
        ("", "BYFLOAT 1 UBOUND z", "UBOUND is not a valid float"),
        ("", "EX 0", "invalid expire time in 'increx' command"),
        ("hello", "", "value is not an integer or out of range"),
        ("hello", "BYFLOAT 1", "value is not a valid float"),
        ("inf", "BYFLOAT 1", "value cannot be Infinity"),
        (str(INT64_MAX), f"SATURATE UBOUND {INT64_MIN}", "applied increment would overflow"),
    ],
)  # fmt: skip
def test_invalid_arguments_are_rejected(start: str, options: str, error: str) -> None:
    reply, local = run_increx(start, options)
    assert reply == ErrorReply(f"ERR {error}".encode())
    assert not local.written


def test_a_rate_limiter() -> None:
    local = Local(protocol=3)
    window = ("INCREX", "client", "UBOUND", 3, "EX", 60, "ENX")
    assert [local.call(*window) for _ in range(5)] == [[1, 1], [2, 1], [3, 1], [3, 0], [3, 0]]
    local.now_ms += 60_001
    assert local.call(*window) == [1, 1]
    assert local.raw("INCREX", "x", "BYFLOAT", "0.5") == b"*2\r\n,0.5\r\n,0.5\r\n"
