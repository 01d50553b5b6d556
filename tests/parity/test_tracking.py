"""Client-side caching, compared with a real redis-server: several clients, random requests."""

from __future__ import annotations

import pytest

from tests.parity.drive import Drive
from tests.parity.drive_clients import steps
from tests.parity.families.tracking import TRACKING
from tests.support.multi_client import compare_with_redis
from tests.support.oracle import Oracle

pytestmark = pytest.mark.parity


def test_random_tracking_commands(drive: Drive) -> None:
    drive(TRACKING)


@pytest.mark.parametrize("protocol", [2, 3])
def test_a_read_key_is_invalidated_once(oracle: Oracle, protocol: int) -> None:
    compare_with_redis(
        oracle,
        steps(
            "1 SUBSCRIBE __redis__:invalidate",
            "0 CLIENT TRACKING ON REDIRECT #1",
            "0 GET a",
            "2 SET a 1",
            "2 SET a 2",
            "0 MGET a b",
            "0 SET b 3",
            "2 FLUSHALL",
        ),
        protocol=protocol,
    )


@pytest.mark.parametrize("protocol", [2, 3])
def test_noloop_does_not_suppress_invalidations_from_own_scripts(oracle: Oracle, protocol: int) -> None:
    script = "redis.call('set',KEYS[1],1)"
    compare_with_redis(
        oracle,
        steps(
            "1 SUBSCRIBE __redis__:invalidate",
            "0 CLIENT TRACKING ON BCAST NOLOOP REDIRECT #1",
            "0 SET a 1",
            f"0 EVAL {script} 1 a",
            "0 MULTI",
            "0 SET a 1",
            f"0 EVAL {script} 1 b",
            "0 EXEC",
            "0 CLIENT TRACKING OFF",
            "0 CLIENT TRACKING ON NOLOOP REDIRECT #1",
            "0 GET a",
            f"0 EVAL {script} 1 a",
        ),
        protocol=protocol,
    )


@pytest.mark.parametrize(
    "line",
    [
        "CLIENT TRACKING ON REDIRECT 99999",
        "CLIENT TRACKING ON REDIRECT x",
        "CLIENT TRACKING ON PREFIX a",
        "CLIENT TRACKING ON BCAST PREFIX a PREFIX ab",
        "CLIENT TRACKING ON BCAST OPTIN",
        "CLIENT TRACKING ON OPTIN OPTOUT",
        "CLIENT TRACKING ON FOO",
        "CLIENT TRACKING ON REDIRECT",
        "CLIENT CACHING YES",
        "CLIENT GETREDIR",
        "CLIENT TRACKINGINFO",
    ],
)
@pytest.mark.parametrize("protocol", [2, 3])
def test_refusals(oracle: Oracle, line: str, protocol: int) -> None:
    compare_with_redis(
        oracle, steps(f"0 {line}", "0 CLIENT TRACKING ON BCAST PREFIX z", f"0 {line}"), protocol=protocol
    )


def test_of_the_prefixes_that_overlap_the_first_in_order_is_named(oracle: Oracle) -> None:
    before = "0 CLIENT TRACKING ON BCAST PREFIX zb PREFIX za"
    compare_with_redis(oracle, steps(before, "0 CLIENT TRACKING ON BCAST PREFIX z"), protocol=3)


@pytest.mark.parametrize("protocol", [2, 3])
@pytest.mark.parametrize(
    "request_",
    [
        "EVAL return(1) 2 a b",
        "EVAL redis.call('get',KEYS[1]) 2 a b",
        "EVAL redis.call('get','c') 2 a b",
        "EVAL redis.call('dbsize') 2 a b",
        "EVAL redis.call('set',KEYS[1],1) 2 a b",
        "EVAL_RO return(1) 2 a b",
        "EVAL_RO redis.call('get','c') 2 a b",
        "PFCOUNT sketch",
    ],
)
def test_a_script_tracks_the_keys_that_it_reads(newest: list[Oracle], protocol: int, request_: str) -> None:
    tracked = ("1 SUBSCRIBE __redis__:invalidate", "0 CLIENT TRACKING ON REDIRECT #1")
    changes = ("2 SET a 1", "2 SET b 1", "2 SET c 1", "2 PFADD sketch y")
    transaction = ("0 MULTI", f"0 {request_}", "0 EXEC")
    script = steps("2 PFADD sketch x", *tracked, f"0 {request_}", *changes, *transaction, *changes)
    for peer in newest:
        compare_with_redis(peer, script, protocol=protocol)


def test_pfcount_invalidates_the_key_when_it_caches_the_count(oracle: Oracle) -> None:
    tracked = ("1 SUBSCRIBE __redis__:invalidate", "0 CLIENT TRACKING ON REDIRECT #1")
    compare_with_redis(oracle, steps("2 PFADD sketch x", *tracked, "0 GET sketch", "2 PFCOUNT sketch"))
