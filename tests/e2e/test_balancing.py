"""Balances a self-managing cluster of real processes by memory and by load."""

from __future__ import annotations

import os
import time
from functools import partial
from random import Random

import pytest

from starling.protocol.keyslot import key_slot
from tests.e2e.load import Appender
from tests.e2e.managed import SeededCluster, phase
from tests.support.waiting import repeating

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(600)]

OPTIONS = {"cluster-replicas": "0", "cluster-write-acks": "0", "appendonly": "no"}
TAGS = [f"{{{number}}}" for number in range(3000) if key_slot(b"%d" % number) < 5461]
"""Hash tags that all belong to the first of three shards."""
LOAD_S = int(os.environ.get("STARLING_BALANCE_LOAD_S", "0"))


def skewed_data():
    """Returns 35 MB, of which 33 are on one shard: a few large values, hash tags and small keys."""
    random = Random(1)
    data = {f"{tag}large": bytes(random.randrange(500_000, 1_500_000)) for tag in TAGS[:12]}
    for rank, tag in enumerate(TAGS[12:72], 2):
        data |= {f"{tag}{index}": bytes(10_000) for index in range(500 // rank)}
    return data | {f"small:{index}": bytes(1000) for index in range(3000)}


def slots_of(cluster):
    return {one.address: one.slots for one in cluster.primaries()}


def by_shard(cluster, measure):
    """Returns each primary's share of a measure, as a multiple of the mean."""
    values = []
    for _, port in sorted(slots_of(cluster)):
        with cluster.redis_to(port) as client:
            values.append(measure(client))
    return [round(each * len(values) / sum(values), 3) for each in values]


def stored_bytes(client):
    """Adds up the lengths of the strings, independently of the node's memory estimates."""
    pipeline = client.pipeline(transaction=False)
    for key in client.scan_iter(count=1000, _type="string"):
        pipeline.strlen(key)
    return sum(pipeline.execute())


def test_skewed_memory_ends_within_ten_percent_and_stays_still(tmp_path, by_tls):
    data = skewed_data()
    with SeededCluster(tmp_path, 3, tls=by_tls, **OPTIONS, **{"cluster-balance": "memory"}) as cluster:
        cluster.wait_for_status("three shards", lambda one: one.is_stable)
        cluster.starling("pause", cluster.address)
        with cluster.redis() as client, Appender(cluster, 0.01) as writer:
            client.mset_nonatomic(data)
            assert max(by_shard(cluster, stored_bytes)) > 2.5
            before = slots_of(cluster)
            with phase("balance by memory", writer):
                cluster.starling("resume", cluster.address)
                cluster.wait_for_status("moves", lambda one: slots_of(cluster) != before and one.is_stable)
                cluster.wait_for_status("stability", lambda one: one.is_stable)
            balanced = slots_of(cluster)
            writer.wait_for_writes(400)  # The nodes measure again and again meanwhile.
            shares = by_shard(cluster, stored_bytes)
            print(shares, by_shard(cluster, lambda one: one.info("memory")["used_memory"]))
            assert all(0.9 <= each <= 1.1 for each in shares), shares
            assert (slots_of(cluster), cluster.status().warnings) == (balanced, ())
            assert client.mget_nonatomic(list(data)) == list(data.values())
        assert writer.lost() == []


def calls_per_second(client):
    return client.info("stats")["instantaneous_ops_per_sec"]


def write_skewed(client, random):
    """Increments 200 counters, nine in ten of them on the first shard."""
    pipeline = client.pipeline()
    for index in range(200):
        pipeline.incr(random.choice(TAGS) if index % 10 else f"other:{random.randrange(3000)}")
    pipeline.execute()


@pytest.mark.skipif(not LOAD_S, reason="set STARLING_BALANCE_LOAD_S to the seconds to run, such as 90")
@pytest.mark.release
def test_a_skewed_writer_is_spread_over_the_shards(tmp_path, by_tls):
    options = {**OPTIONS, "cluster-balance": "load", "cluster-settle-ms": "4000"}
    with SeededCluster(tmp_path, 3, tls=by_tls, **options) as cluster:
        cluster.wait_for_status("three shards", lambda one: one.is_stable)
        layouts, started_s = [slots_of(cluster)], time.monotonic()
        with cluster.redis() as client, repeating(partial(write_skewed, client, Random(2)), 0.02):
            while (elapsed_s := time.monotonic() - started_s) < LOAD_S:
                time.sleep(1)
                if (layout := slots_of(cluster)) != layouts[-1]:
                    layouts.append(layout)
                shares = by_shard(cluster, calls_per_second)
                print(f"{elapsed_s:.0f} s: {len(layouts) - 1} moves, {shares}, {cluster.status().summary}")
        assert max(shares) < 1.5
        assert len(layouts) <= 6
