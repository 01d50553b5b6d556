from __future__ import annotations

from typing import Any

import pytest

from starling.protocol.resp.types import ErrorReply, Reply
from tests.support.local import Local

ENTRY_BYTES = 31
"""The bytes that one test entry adds to an XREAD reply: the RESP frames *2, $3 1-1, *2, $1 f and $1 v."""
HEAD_BYTES = 15
"""The bytes that stream "a" adds to an XREAD reply apart from its entries: the RESP frames *2, $1 a and
*0.
"""


def two_streams() -> Local:
    """Returns a node with streams "a" and "b", each with three entries that group "g" has not read."""
    local = Local()
    for key in "ab":
        for n in (1, 2, 3):
            local.call("XADD", key, f"{n}-1", "f", "v")
        local.call("XGROUP", "CREATE", key, "g", 0)
    return local


def counts(reply: Reply) -> dict[bytes, int]:
    """Returns the number of entries per stream in an XREAD reply."""
    found: Any = reply
    return {key: len(entries) for key, entries in found}


@pytest.mark.parametrize(
    ("options", "a", "b"),
    [
        ("MAXCOUNT 4", 3, 1),
        ("MAXCOUNT 3", 3, 0),
        ("COUNT 2 MAXCOUNT 3", 2, 1),
        ("MAXSIZE 1", 1, 0),
        (f"MAXSIZE {HEAD_BYTES + 2 * ENTRY_BYTES}", 2, 0),
        (f"MAXSIZE {HEAD_BYTES + 2 * ENTRY_BYTES + 1}", 3, 0),
        (f"MAXSIZE {2 * HEAD_BYTES + 3 * ENTRY_BYTES + 1}", 3, 1),
        ("MAXSIZE 100000", 3, 3),
    ],
)
def test_limits_apply_across_all_streams(options: str, a: int, b: int) -> None:
    local = two_streams()
    expected = {key: size for key, size in ((b"a", a), (b"b", b)) if size}
    assert counts(local.call("XREAD", *options.split(), "STREAMS", "a", "b", 0, 0)) == expected
    group = ("XREADGROUP", "GROUP", "g", "ann", *options.split(), "STREAMS", "a", "b")
    assert counts(local.call(*group, ">", ">")) == expected
    # Entries that did not fit in the reply must not be pending.
    pending = [local.call("XPENDING", key, "g") for key in "ab"]
    assert [summary[0] for summary in pending if isinstance(summary, list)] == [a, b]
    assert sum(counts(local.call(*group, 0, 0)).values()) == a + b


@pytest.mark.parametrize(
    ("args", "error"),
    [
        ("MAXCOUNT 0", "ERR MAXCOUNT must be a positive integer"),
        ("MAXSIZE -1", "ERR MAXSIZE must be a positive integer"),
        ("MAXSIZE x", "ERR value is not an integer or out of range"),
        ("COUNT 3 MAXCOUNT 2", "ERR MAXCOUNT must be greater than or equal to COUNT"),
    ],
)
def test_invalid_limits_are_rejected(args: str, error: str) -> None:
    for command in ("XREAD", "XREADGROUP GROUP g ann"):
        reply = two_streams().call(*command.split(), *args.split(), "STREAMS", "a", 0)
        assert isinstance(reply, ErrorReply) and reply == error.encode()


@pytest.mark.parametrize(
    ("request_", "error"),
    [
        ("XREAD CLAIM 5", "ERR The CLAIM option is only supported by XREADGROUP. You called XREAD instead."),
        ("XREADGROUP GROUP g a CLAIM x", "ERR min-idle-time is not an integer or out of range"),
        ("XREADGROUP GROUP g a CLAIM -5", "ERR min-idle-time must be a positive integer"),
    ],
)
def test_invalid_claim_options_are_rejected(request_: str, error: str) -> None:
    reply = two_streams().call(*request_.split(), "STREAMS", "a", 0)
    assert isinstance(reply, ErrorReply) and reply == error.encode()
