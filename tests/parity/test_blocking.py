"""Compares blocking commands with redis-server: three clients send random requests, and a fourth receives the
keyspace events.
"""

from __future__ import annotations

import pytest

from tests.parity.drive import Drive
from tests.parity.drive_clients import steps
from tests.parity.families.blocking import FAMILY
from tests.support.multi_client import compare_with_redis
from tests.support.oracle import Oracle

pytestmark = pytest.mark.parity


def test_random_blocking_commands(drive: Drive) -> None:
    drive(FAMILY)


@pytest.mark.parametrize("protocol", [2, 3])
def test_timeout_replies(oracle: Oracle, protocol: int) -> None:
    script = steps("0 BLPOP a b 0.5", "1 BLMOVE a b LEFT RIGHT 0.5", "2 BZMPOP 0.5 1 a MIN", "3 WAIT 5 500")
    compare_with_redis(oracle, script, clients=4, protocol=protocol, times_out=True)


@pytest.mark.parametrize("protocol", [2, 3])
def test_other_databases(oracle: Oracle, protocol: int) -> None:
    script = steps(
        "0 BLPOP k 0",
        "1 SELECT 1",
        "1 RPUSH k here",
        "1 SWAPDB 0 1",
        "0 BZPOPMIN z 0",
        "1 ZADD z 1 m",
        "1 MOVE z 0",
        "0 BLPOP c 0",
        "1 RPUSH c x",
        "1 COPY c c DB 0",
    )
    compare_with_redis(oracle, script, clients=2, protocol=protocol)


@pytest.mark.parametrize("protocol", [2, 3])
def test_destroying_a_group_leaves_other_readers_blocked(newest: list[Oracle], protocol: int) -> None:
    script = steps(
        "1 XGROUP CREATE s g $ MKSTREAM",
        "1 XGROUP CREATE s h 1-1",
        "1 XSETID s 9-9",
        "0 XREAD BLOCK 0 STREAMS s 1-1",
        "2 XREADGROUP GROUP h ann BLOCK 0 STREAMS s >",
        "1 XSETID s 10-1 ENTRIESADDED 50",
        "1 XGROUP CREATE s i 0",
        "1 XGROUP DESTROY s nothing",
        "1 XGROUP DESTROY s g",
    )
    for peer in newest:
        compare_with_redis(peer, script, clients=3, protocol=protocol)
