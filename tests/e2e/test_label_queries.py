"""Label queries of real clients, while slots move and primaries fail."""

from concurrent.futures import ThreadPoolExecutor
from threading import Event

import pytest
from redis import Redis

from starling.tools.lib.local.cluster import HOST
from tests.e2e.mixed import MixedCluster
from tests.e2e.unsharded import StandalonePortCluster
from tests.support.waiting import until

pytestmark = [pytest.mark.e2e, pytest.mark.release]
KEYS = sorted(f"series:{number}" for number in range(3000))


def check(series):
    assert [*map(str, series.queryindex(["l=v"]))] == KEYS
    assert len(series.mget(["l=v"])) == len(KEYS)
    (group,) = series.mrange("-", "+", ["l=v"], groupby="l", reduce="sum")
    assert [*map(tuple, group["l=v"][-1])] == [(1, len(KEYS))]


def check_until(stop, series):
    count = 0
    while not stop.is_set():
        check(series)
        count += 1
    return count


def test_both_kinds_of_client_find_each_series_once_during_reshards_and_a_failover(tmp_path):
    with StandalonePortCluster(tmp_path, 6, tls=False, **{"cluster-balance": "off"}) as cluster:
        cluster.wait_for_status("a stable cluster", lambda status: status.is_stable)
        first, second, third = cluster.primaries()
        options = {"protocol": 2, "decode_responses": True, "socket_timeout": 60}
        plain = Redis(HOST, cluster.standalone_ports[third.address[1]], **options)
        with plain, cluster.redis(**options) as smart, ThreadPoolExecutor() as pool:
            for key in KEYS:
                smart.ts().add(key, 1, 1, labels={"l": "v"})
            stop = Event()
            checks = [pool.submit(check_until, stop, each.ts()) for each in (plain, smart)]
            try:
                for source, target, *how in ((first, second), (second, first, "--method=keys")):
                    nodes = "--from", source.id, "--to", target.id
                    cluster.starling("reshard", cluster.address, *nodes, "--slots", "200", "--yes", *how)
                successor = cluster.replica_of(second).address[1]
                cluster.kill(second.address[1])
                until("the failover", lambda: cluster.myself(successor).is_primary, 60)
                check(plain.ts())
            finally:
                stop.set()
            assert all(each.result() for each in checks)


def test_a_shard_of_the_previous_release_has_no_series(tmp_path):
    with MixedCluster(tmp_path, tls=False) as cluster:
        port = cluster.replica_of(cluster.primaries()[0]).address[1]
        cluster.replace(port, upgrade=True)
        assert cluster.client(port).call("TS.MRANGE", "-", "+", "FILTER", "l=v") == []
