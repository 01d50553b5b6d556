"""Plain clients with default settings use one address of a sharded cluster while it changes."""

from collections import Counter

import pytest
import redis
from django.core.cache.backends.redis import RedisCache

from starling.testing import Cluster
from tests.apps.routed import SETTINGS
from tests.support.waiting import repeating

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(600)]

KEYS = [f"key:{number * 7919}" for number in range(30)]


class Application:
    """Each round checks its replies, which a repeated, lost or reordered write would change."""

    def __init__(self, node):
        self.client = redis.Redis(node.host, node.standalone_port)
        self.cache = RedisCache(f"redis://{node.host}:{node.standalone_port}", {})
        self.rounds = Counter()

    def connection_ids(self):
        """redis-py would hide a disconnect by retrying."""
        return [self.client.client_id(), self.cache._cache.get_client().client_id()]

    def use_redis_py(self):
        pipeline, before = self.client.pipeline(transaction=False), 3 * self.rounds["redis-py"]
        for key in KEYS * 3:
            pipeline.incr(key)
        assert pipeline.execute() == [before + step for step in (1, 2, 3) for _ in KEYS]
        assert self.client.mget(KEYS) == [b"%d" % (before + 3)] * len(KEYS)
        self.rounds["redis-py"] += 1

    def use_django(self):
        cache, number = self.cache, self.rounds["django"]
        cache.set_many(dict.fromkeys(KEYS, number))
        assert cache.incr(KEYS[0]) == number + 1
        cache.delete_many(KEYS[:5])
        assert cache.get_many(KEYS) == dict.fromkeys(KEYS[5:], number)
        self.rounds["django"] += 1


def test_scaling_to_five_shards_and_back_is_invisible():
    with Cluster(replicas=0, spares=2, **SETTINGS) as cluster:
        app = Application(cluster.primaries()[-1])
        ids = app.connection_ids()
        for shards in (5, 3):
            before = app.rounds.copy()
            with repeating(app.use_redis_py, 0.01), repeating(app.use_django, 0.01):
                cluster.autopilot.scale(shards)
                cluster.autopilot.wait_stable()
            assert (app.rounds - before).keys() == {"redis-py", "django"}
            assert len({cluster.primary_of(key) for key in KEYS}) == shards
        assert app.connection_ids() == ids


def test_clients_stay_connected_when_another_node_s_primary_is_killed():
    with Cluster(replicas=1, **SETTINGS) as cluster:
        victim = cluster.primary_of(KEYS[0])
        app = Application(next(node for node in cluster.primaries() if node is not victim))
        ids = app.connection_ids()
        app.use_django()
        app.use_redis_py()
        assert app.client.wait(1, 0) == 1
        victim.kill()
        # Only a request that is sent before the entry node notices can fail.
        try:
            app.client.get(KEYS[0])
        except redis.exceptions.ResponseError as error:
            assert "It may have been applied" in str(error)
        app.use_redis_py()
        app.use_django()
        assert app.connection_ids() == ids
