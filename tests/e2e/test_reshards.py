from __future__ import annotations

import random
from collections.abc import Iterator

import pytest

from tests.conftest import needs_redis
from tests.e2e import reshards
from tests.e2e.cluster import RunningCluster

pytestmark = [pytest.mark.e2e, needs_redis]
SLOTS = 60


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory, by_tls: bool) -> Iterator[RunningCluster]:
    """Three primaries without replicas, which recover from their AOF after a kill."""
    folder = tmp_path_factory.mktemp("reshards")
    with RunningCluster(folder, 3, 0, tls=by_tls, **reshards.OPTIONS) as running:
        yield running


@pytest.fixture(scope="module")
def data(cluster: RunningCluster) -> reshards.Data:
    return reshards.Data(cluster, 1000)


@pytest.mark.parametrize(("tool", "victim"), [("redis-cli", "source"), ("starling", "target")])
def test_fix_recovers_all_keys_after_an_interrupted_reshard(
    cluster: RunningCluster, data: reshards.Data, tool: str, victim: str
) -> None:
    found = reshards.interrupt(cluster, data, tool, victim, SLOTS, random.Random(1))
    assert found.missing == []
    assert found.lost == {}
    assert found.strays == 0


def test_keys_that_expire_during_a_reshard_do_not_stop_it(
    cluster: RunningCluster, data: reshards.Data
) -> None:
    found = reshards.reshard(cluster, data, "redis-cli", SLOTS)
    assert found.stats.errors == []
    assert found.kept_all
