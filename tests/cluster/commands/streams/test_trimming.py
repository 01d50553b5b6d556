from __future__ import annotations

import pytest

from starling.protocol.resp.types import ErrorReply
from tests.cluster.commands.preparing import prepared
from tests.support.local import Local


def filled(count: int) -> Local:
    return prepared(*(f"XADD s {n + 1}-1 f v" for n in range(count)))


def propagated(local: Local) -> list[str]:
    return [b" ".join(argv).decode() for argv in local.written]


@pytest.mark.parametrize(
    ("request_", "removed", "expected"),
    [
        ("XTRIM s MAXLEN ~ 150", 100, "XTRIM s MAXLEN = 150"),
        ("XTRIM s MINID ~ 205 LIMIT 1000", 200, "XTRIM s MINID = 201-1 LIMIT 1000"),
        ("XTRIM s MAXLEN 3", 247, "XTRIM s MAXLEN 3"),
        ("XTRIM s MAXLEN ~ 0 LIMIT 150", 100, "XTRIM s MAXLEN = 150 LIMIT 150"),
    ],
)
def test_trimming_is_propagated_as_an_exact_trim(request_: str, removed: int, expected: str) -> None:
    local = filled(250)
    assert local.call(*request_.split()) == removed
    assert propagated(local) == [expected]


def test_a_no_op_xtrim_is_not_propagated() -> None:
    local = filled(50)
    assert local.call("XTRIM", "s", "MAXLEN", "~", 1) == 0
    assert local.written == []


def test_xadd_propagates_an_exact_trim_even_if_nothing_was_removed() -> None:
    local = filled(50)
    local.call("XADD", "s", "MAXLEN", "~", 10, "51-*", "f", "v")
    assert propagated(local) == ["XADD s MAXLEN = 51 51-0 f v"]
    local.call("XADD", "s", "MINID", "~", 300, "LIMIT", 0, "400-1", "f", "v")
    assert propagated(local)[1:] == ["XADD s MINID = 1-1 LIMIT 0 400-1 f v"]


def test_the_default_limit_depends_on_the_stream_node_size(local: Local) -> None:
    local.options.set("stream-node-max-entries", ["1"])
    for n in range(150):
        local.call("XADD", "s", f"{n + 1}-1", "f", "v")
    assert local.call("XTRIM", "s", "MAXLEN", "~", 0) == 100


def test_a_replica_ignores_a_replicated_limit() -> None:
    local = filled(250)
    local.engine.apply([b"XTRIM", b"s", b"MAXLEN", b"=", b"3", b"LIMIT", b"10"])
    assert local.call("XLEN", "s") == 3


@pytest.mark.parametrize(
    ("options", "error"),
    [
        ("MAXLEN 1 MINID 1", "MAXLEN and MINID"),
        ("MAXLEN 1 LIMIT 5", "special ~ option"),
        ("LIMIT 5", "without specifying a trimming strategy"),
        ("LIMIT 0", "called with a trimming strategy"),
        ("MAXLEN -1", "MAXLEN argument must be >= 0"),
        ("MAXLEN ~ 5 LIMIT -1", "LIMIT argument must be >= 0"),
        ("MINID x", "Invalid stream ID"),
        ("NOMKSTREAM 1", "syntax error"),
    ],
)
def test_invalid_options_are_rejected(options: str, error: str) -> None:
    reply = filled(1).call("XTRIM", "s", *options.split())
    assert isinstance(reply, ErrorReply) and error in reply.decode()


def test_cached_xadd_options_use_the_current_stream_node_size() -> None:
    """XADD MAXLEN ~ without LIMIT removes at most 100 times stream-node-max-entries entries. XADD caches its
    parsed options, but must still see a CONFIG SET of that directive.
    """
    local = filled(1000)
    for entries, length in ((1, 901), (3, 602)):
        local.call("CONFIG", "SET", "stream-node-max-entries", entries)
        local.call("XADD", "s", "MAXLEN", "~", 1, "*", "f", "v")
        assert local.call("XLEN", "s") == length
