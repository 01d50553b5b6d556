from __future__ import annotations

import pytest

from starling.tools.lib.live.names import short_names


@pytest.mark.parametrize(
    ("addresses", "names"),
    [
        ([("127.0.0.1", 7000), ("127.0.0.1", 7001)], ["7000", "7001"]),
        ([("10.0.0.1", 6379), ("10.0.0.12", 6379)], ["1", "12"]),
        ([("redis-0.redis.svc", 6379), ("redis-1.redis.svc", 6379)], ["redis-0", "redis-1"]),
        ([("10.0.0.1", 7000), ("10.0.0.1", 7001), ("10.0.0.2", 7000)], ["1:7000", "1:7001", "2:7000"]),
        ([("127.0.1.1", 7000), ("127.0.1.2", 7001)], ["7000", "7001"]),
        ([("::1", 7000)], ["7000"]),
    ],
)
def test_short_names_keep_the_distinguishing_part(addresses: list[tuple[str, int]], names: list[str]) -> None:
    assert list(short_names(addresses).values()) == names
