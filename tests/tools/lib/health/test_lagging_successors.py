"""Tests that neither `status --can-stop` nor readiness lets a primary stop while its successor lags."""

from functools import partial

import pytest

from starling.cluster.node.monitoring.readiness import why_not_ready
from starling.tools.sim.nodes.cluster import PORT
from tests.cluster.node.endpoints import Connection
from tests.cluster.node.replication.shard import KEY, Shard
from tests.cluster.node.replication.unsharded import Unsharded
from tests.cluster.node.simulated import config_set

pytestmark = pytest.mark.slow

CACHE = {"cluster_write_acks": "0", "shutdown_on_sigterm": "failover"}


def delay_stream(replica, delay_ms):
    link, world = replica.node.replicas._primary_connection._link, replica.world
    world.run(link.pause_reading)
    world.call_at(world.now_ms() + delay_ms, link.resume_reading)


def stutter(replica, period_ms):
    """Lets the replica read its stream only once per period."""
    delay_stream(replica, period_ms - 1)
    replica.world.call_at(replica.world.now_ms() + period_ms, partial(stutter, replica, period_ms))


def write_steadily(cluster):
    client, world = Connection(cluster, cluster.primary), cluster._client_world

    def write():
        client.send("INCR", f"{KEY}count")
        world.call_at(world.now_ms() + 10, write)

    write()


def question(cluster):
    node = f"{cluster.primary.host}:{PORT}"
    return f"status {node} --can-stop {node}"


@pytest.mark.parametrize("kind", [Unsharded, Shard])
def test_a_yes_waits_until_the_successor_has_the_writes(starling, kind):
    cluster = kind(**CACHE)
    cluster.run(1200)
    for replica in cluster.replicas:
        delay_stream(replica, 14_000)
    cluster.write()
    answer = starling(cluster, f"{question(cluster)} --json", code=3).out
    assert "stop-successor-lags" in answer
    starling(cluster, f"{question(cluster)} --wait", code=0)
    cluster.send(cluster.primary.host, "SHUTDOWN", "FAILOVER")
    cluster.until(lambda: not cluster.primary.world.alive, 2000)
    cluster.assert_nothing_lost()


@pytest.mark.parametrize(("priority", "code"), [("100", 0), ("1", 3)])
def test_one_lagging_replica_of_two_matters_only_if_it_is_preferred(starling, priority, code):
    cluster = Unsharded(**CACHE)
    config_set([cluster.replica], "replica-priority", priority)
    cluster.run(1200)
    delay_stream(cluster.replica, 14_000)
    cluster.write()
    for _ in range(2):  # The second time, the replica knows that it lags.
        starling(cluster, question(cluster), code=code)
        cluster.run(4000)


def test_a_small_steady_lag_gets_a_prompt_yes_and_stays_ready(starling):
    cluster = Unsharded(**CACHE)
    write_steadily(cluster)
    for replica in cluster.replicas:
        stutter(replica, 300)
    assert not cluster.simulation.run_until(lambda: why_not_ready(cluster.replica.node.server), 4000)
    began_ms = cluster.simulation.now_ms
    starling(cluster, question(cluster), code=0)
    assert cluster.simulation.now_ms - began_ms < 500


@pytest.mark.parametrize("end", ["catches up", "primary hangs"])
def test_a_lagging_replica_is_not_ready(end):
    cluster = Shard(**CACHE, cluster_replica_no_failover="yes")
    reason = partial(why_not_ready, cluster.replica.node.server)
    write_steadily(cluster)
    delay_stream(cluster.replica, 6000 if end == "catches up" else 60_000)
    cluster.until(lambda: reason() == "it lags behind its primary", 5000)
    if end == "primary hangs":
        cluster.primary.world.pause()
    cluster.until(lambda: not reason(), 6000)
