"""Tests propagation and keyspace events of GEOADD, and coordinate formatting. Replies are in tests/parity."""

from __future__ import annotations

from starling.protocol.resp.types import ErrorReply
from tests.support.local import Local

SCORE = b"3479099956230698"


def test_geoadd_is_propagated_as_zadd(local: Local) -> None:
    assert local.call("GEOADD", "k", "CH", "13.361389", "38.115556", "Palermo") == 1
    assert local.call("GEOADD", "k", "13.361389", "38.115556", "Palermo") == 0
    assert local.events == [(b"k", b"zadd", 1)]
    assert local.written == [[b"ZADD", b"k", b"CH", SCORE, b"Palermo"]]
    assert local.call("ZSCORE", "k", "Palermo") == float(SCORE)


def test_one_invalid_coordinate_rejects_the_whole_geoadd(local: Local) -> None:
    reply = local.call("GEOADD", "k", 1, 1, "a", 200, 1, "b")
    assert reply == ErrorReply(b"ERR invalid longitude,latitude pair 200.000000,1.000000")
    assert local.call("EXISTS", "k") == 0
    assert local.written == []


def test_coordinates_are_doubles_in_resp3() -> None:
    local = Local(protocol=3)
    local.call("GEOADD", "k", "13.361389", "38.115556", "Palermo")
    assert (
        local.raw("GEOPOS", "k", "Palermo")
        == b"*1\r\n*2\r\n,13.36138933897018433\r\n,38.11555639549629859\r\n"
    )
