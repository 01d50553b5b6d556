"""Tests that redis-py's calls give the same results on a Starling cluster and on a redis-server cluster."""

from __future__ import annotations

import pytest
from redis.cluster import RedisCluster

from starling.tools.lib.local.cluster import HOST
from tests.e2e.cluster import RunningCluster
from tests.parity.drive import names_of_data_commands
from tests.parity.redis_py_calls import FAMILIES, RecordedCall, Recorder
from tests.parity.redis_py_newer_calls import newer_commands

pytestmark = [
    pytest.mark.parity,
    pytest.mark.xdist_group("redis-py"),
    # Methods for commands that Redis has deprecated.
    pytest.mark.filterwarnings("ignore::DeprecationWarning"),
    pytest.mark.filterwarnings("ignore:Call to:UserWarning"),  # Methods that redis-py marks as experimental.
]

SENT_AS_ANOTHER = {"incr", "decr", "sort_ro"}
"""Commands that the tests must send with execute_command, because redis-py's incr(), decr() and sort_ro()
actually send INCRBY, DECRBY and SORT.
"""


@pytest.fixture
def both(clusters: tuple[RunningCluster, RunningCluster]) -> tuple[int, int]:
    return clusters[0].port, clusters[1].port


def recorded(port: int, protocol: int) -> Recorder:
    client = RedisCluster(host=HOST, port=port, protocol=protocol, socket_timeout=60)
    recorder = Recorder(client)
    client.flushall(target_nodes=RedisCluster.PRIMARIES)
    for family in FAMILIES:
        family(recorder)
    client.close()
    return recorder


@pytest.mark.parametrize("protocol", [2, 3])
def test_the_same_results(both: tuple[int, int], protocol: int) -> None:
    ours, theirs = (recorded(port, protocol).calls for port in both)
    assert [name for name, _ in ours] == [name for name, _ in theirs]
    unequal: list[tuple[RecordedCall, RecordedCall]] = [
        pair for pair in zip(ours, theirs, strict=True) if pair[0] != pair[1]
    ]
    assert not unequal


def test_every_data_command_is_among_them(both: tuple[int, int]) -> None:
    client = RedisCluster(host=HOST, port=both[0])
    client.config_resetstat(target_nodes=RedisCluster.PRIMARIES)
    direct = {name.replace(" ", "|") for name in recorded(both[0], 3).direct}
    newer_commands(client)
    served = {
        name.removeprefix("cmdstat_")
        for stats in client.info("commandstats", target_nodes=RedisCluster.PRIMARIES).values()
        for name in stats
    }
    client.close()
    assert names_of_data_commands() - served == {"xidmprecord"}  # Only a Redis AOF contains it.
    assert {name for name in direct if hasattr(RedisCluster, name)} == SENT_AS_ANOTHER


@pytest.mark.parametrize("protocol", [2, 3])
def test_newer_commands(both: tuple[int, int], protocol: int) -> None:
    client = RedisCluster(host=HOST, port=both[0], protocol=protocol)
    newer_commands(client)
    client.close()
