"""Tests `starling scale --spread` and `check-sharding` with real nodes and redis-py."""

import pytest

from starling.testing import Cluster
from starling.tools.cli import main

pytestmark = pytest.mark.e2e


def test_scale_spreads_only_the_database_that_shards_can_serve(tmp_path, capsys):
    def starling(line, code):
        found = main(line.split())
        output = "".join(capsys.readouterr())
        assert found == code, output
        return output

    with Cluster(tmp_path, unsharded=True, spares=3, cluster_settle_ms=200) as cluster:
        where = f"{cluster.nodes[0].host}:{cluster.nodes[0].port}"
        shop, cache = cluster.client(), cluster.client(db=1)
        checkout = shop.register_script("return redis.call('incr', KEYS[1]) + redis.call('incr', KEYS[2])")
        assert checkout(["stock", "orders"]) == 2
        keys = [f"page:{number}" for number in range(100)]
        for key in keys:
            cache.set(key, key)
        refused = starling(f"scale {where} --shards 3 --spread all", 1)
        assert checkout.sha in refused and "own port" not in refused
        assert "Database 1 can be spread." in starling(f"check-sharding {where} --spread 1", 0)

        cluster.cluster_client().get("stock")
        grown = starling(f"scale {where} --shards 3 --replicas 1 --spread 1 --wait --timeout 120", 0)
        assert "Database 0 has 1 connection on a node's own port" in grown
        assert len({cluster.primary_of(key, db=1) for key in keys}) == 3
        starling(f"check-sharding {where} --reset", 1)
        assert checkout(["stock", "orders"], client=cluster.client()) == 4
        assert "Database 0 must stay whole" in starling(f"check-sharding {where}", 1)

        assert "Keeping 2 replicas" in starling(f"scale {where} --shards 1 --wait --timeout 120", 0)
        assert not cluster.spread
        assert cluster.client(db=1).mget(keys) == [key.encode() for key in keys]
