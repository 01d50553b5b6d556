"""Tests that distances round as in Redis, even on a CPU with fused multiply-add (`make test-arm`)."""

from tests.support.local import Local


def test_a_stored_distance_has_the_last_digit_of_redis(local: Local) -> None:
    # Each replica computes the score itself, and may have another CPU or build.
    local.call("GEOADD", "k", "13.361389", "38.115556", "Palermo")
    local.call("GEOSEARCHSTORE", "d", "k", "FROMLONLAT", 15, 37, "BYRADIUS", 500, "km", "STOREDIST")
    assert local.written[-1][0] == b"GEOSEARCHSTORE"
    assert local.raw("ZSCORE", "d", "Palermo") == b"$18\r\n190.44242984775784\r\n"
