"""Tests what redis-py, node-redis and ioredis see of a fast failover with their default settings.

To measure it, run `STARLING_CLIENT_KILLS=10 pytest -s` on this file.
"""

import json
import os
import time
from concurrent.futures import ThreadPoolExecutor
from subprocess import PIPE, Popen
from threading import Event

import pytest
from redis.exceptions import RedisClusterException, RedisError

from starling.tools.lib.client.connection import info
from tests.apps.javascript import PROGRAMS, javascript_environment
from tests.e2e.cluster import RunningCluster
from tests.e2e.kill_times import NODE_TIMEOUT_MS, TAGS, Shard

pytestmark = [pytest.mark.e2e, pytest.mark.xdist_group("apps")]

GIVE_UP_S = 20


def write(client, key, has_ended):
    """Does for redis-py what failover_gaps.cjs does."""
    errors, gap_s, last_s, is_last = [], 0, time.monotonic(), False
    while not is_last and time.monotonic() - last_s < GIVE_UP_S:
        had_ended, began_s = has_ended.wait(0.01), last_s
        try:
            client.set(key, "value")
            last_s, is_last = time.monotonic(), had_ended
        except (RedisError, RedisClusterException) as error:
            errors.append(repr(error))
        gap_s = max(gap_s, time.monotonic() - began_s)
    return "redis-py", key, gap_s, errors


def kill_under_clients(cluster, shard):
    """Returns (library, key, longest gap, errors) for each library and shard."""
    command = ["node", PROGRAMS / "failover_gaps.cjs", str(cluster.port), *TAGS]
    has_ended = Event()
    with (
        Popen(command, env=javascript_environment(), stdin=PIPE, stdout=PIPE, text=True) as process,
        cluster.redis() as client,
        ThreadPoolExecutor(len(TAGS)) as pool,
    ):
        try:
            assert process.stdout.readline() == "ready\n"
            writers = [pool.submit(write, client, key, has_ended) for key in TAGS]
            print(f"\n{shard.kill_primary()}")
            has_ended.set()
            return [*json.loads(process.communicate(timeout=90)[0]), *(each.result(90) for each in writers)]
        finally:
            has_ended.set()
            process.kill()


@pytest.mark.release
def test_clients_find_the_successor_and_the_other_shards_never_reply_clusterdown(tmp_path):
    options = {"cluster-fast-failover": "yes", "cluster-node-timeout": str(NODE_TIMEOUT_MS)}
    with RunningCluster(tmp_path, **options) as cluster:
        for number in range(int(os.environ.get("STARLING_CLIENT_KILLS", "1"))):
            shards = [Shard(cluster, tag) for tag in TAGS]
            killed = shards.pop(number % len(shards))
            port = killed.primary
            for shard in shards:
                cluster.client(shard.primary).call("CONFIG", "RESETSTAT")
            for library, key, gap_s, errors in kill_under_clients(cluster, killed):
                which = "killed" if key == killed.tag else "other"
                print(f"{library}, {which} shard: gap {gap_s:.2f} s, {len(errors)} errors {set(errors)}")
                assert gap_s < GIVE_UP_S
            for shard in shards:
                assert "errorstat_CLUSTERDOWN" not in info(cluster.client(shard.primary), "errorstats")
            cluster.restart(port)
            cluster.wait_until_ok()
