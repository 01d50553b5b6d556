"""Tests that clean stops, in any order, leave no write applied but unacknowledged (cluster-write-acks)."""

import os
import random
from functools import partial

import pytest

from starling.protocol.resp.types import ErrorReply
from starling.tools.sim.nodes.cluster import PORT
from tests.cluster.node.endpoints import Connection
from tests.cluster.node.replication.shard import AOF, KEY, Shard
from tests.cluster.node.replication.unsharded import Unsharded
from tests.cluster.node.simulated import Cluster, start_all
from tests.support.managed import SEEDS, wait_stable

pytestmark = pytest.mark.slow

STANDALONE_PORT = 6379
JOBS = [b"%d" % each for each in range(3000)]
REFUSED = b"NOREPLICAS Not enough good replicas to write."


class Sharded(Shard):
    """Three self-managing shards, since only those can have a standalone-port."""

    def __init__(self, replicas, seed=1, **settings):
        self.changed, self.written = {}, []
        shape = {"cluster_shards": "3", "cluster_replicas": str(replicas), "cluster_seeds": SEEDS}
        timing = {"cluster_node_timeout": "3000", "cluster_settle_ms": "300", "repl_diskless_sync_delay": "0"}
        Cluster.__init__(self, seed, 3 * (1 + replicas), **shape | timing | settings)
        wait_stable(self)
        self.primary = self.owner()
        self.replicas = [each for each in self.hosts if each.core.me.primary_id == self.primary.node_id]
        self.replica = self.replicas[0]
        self.settle()


KINDS = {"unsharded": Unsharded, "sharded": partial(Sharded, 2), "pairs": partial(Sharded, 1)}


class Worker(Connection):
    """Pops one job after another, and pauses after an error."""

    def __init__(self, *args):
        super().__init__(*args)
        self.jobs, self.errors = [], []

    def pop(self):
        if not self.is_closed:
            self.send("BLPOP", KEY, 0)

    def received(self, data):
        super().received(data)
        while self.replies:
            reply, world = self.replies.pop(), self.cluster._client_world
            if isinstance(reply, ErrorReply):
                self.errors.append(reply)
                world.call_at(world.now_ms() + 100, self.pop)
            else:
                self.jobs.append(reply[1])
                self.pop()


def durable(kind, **settings):
    cluster = KINDS[kind](cluster_write_acks="1", standalone_port=str(STANDALONE_PORT), **AOF, **settings)
    await_full_set(cluster)
    return cluster


def await_full_set(cluster):
    cluster.until(lambda: len(cluster.primary.core.agreed_in_sync) == len(cluster.replicas), 5000)


def start_workers(cluster):
    """Starts a worker on the primary's own port, and one on every standalone-port."""
    assert cluster.primary.call("RPUSH", KEY, *JOBS) == len(JOBS)
    workers = [Worker(cluster, cluster.primary, PORT)]
    workers += [Worker(cluster, each, STANDALONE_PORT) for each in cluster.hosts]
    cluster.network.conditions.latency_us = 3000
    for worker in workers:
        worker.pop()
    cluster.until(lambda: all(each.jobs for each in workers), 2000)
    return workers


def terminate(host, *, failover=True, save=None):
    host.world.run(partial(host.node.shutdown, save=save, now=False, force=False, failover=failover))


def await_exit(cluster, *hosts, timeout_ms=30_000):
    cluster.until(lambda: not any(each.world.alive for each in hosts), timeout_ms)


def assert_restart_has_the_other_jobs(cluster, workers):
    await_exit(cluster, *cluster.hosts)
    start_all(cluster.hosts)
    cluster.settle()
    delivered = [job for each in workers for job in each.jobs]
    queued = cluster.held_by(cluster.owner())
    assert not {*JOBS} - {*delivered, *queued}, [{*each.errors} for each in workers]
    assert len(delivered) + len(queued) == len(JOBS)


@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.ci_cases(2)
def test_no_job_is_lost_if_the_replicas_stop_before_their_primary(kind):
    cluster = durable(kind)
    workers = start_workers(cluster)
    for replica in cluster.replicas:
        terminate(replica)
    cluster.until(lambda: workers[0].errors, 5000)
    for host in cluster.alive():
        terminate(host)
    assert_restart_has_the_other_jobs(cluster, workers)
    assert workers[0].errors[0] == REFUSED


@pytest.mark.parametrize("seed", range(int(os.environ.get("STARLING_STOP_ORDERS", "10"))))
@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.ci_cases(2)
def test_no_job_is_lost_in_any_order_of_stops(kind, seed):
    rng = random.Random(seed)
    cluster = durable(kind, seed=seed, cluster_fast_failover=rng.choice(["yes", "no"]))
    workers = start_workers(cluster)
    gap_ms, failover = [0, 10, 40, 200, 1200][seed % 5], rng.random() < 0.8
    for host in rng.sample(cluster.hosts, len(cluster.hosts)):
        terminate(host, failover=failover)
        cluster.run(rng.randint(0, gap_ms))
    assert_restart_has_the_other_jobs(cluster, workers)


def test_writes_go_on_at_once_if_another_replica_remains():
    cluster = durable("unsharded")
    worker, *_ = start_workers(cluster)
    terminate(cluster.replica)
    count = len(worker.jobs)
    cluster.until(lambda: len(worker.jobs) > count + 5 and not cluster.replica.world.alive, 200)
    assert not worker.errors


def test_a_write_waits_for_a_quick_restart_and_reads_go_on():
    cluster = durable("pairs")
    terminate(cluster.replica)
    await_exit(cluster, cluster.replica, timeout_ms=100)
    writer = Connection(cluster, cluster.primary).send("RPUSH", KEY, "job")
    cluster.run(50)
    assert cluster.primary.call("LLEN", KEY) == 0
    cluster.replica.start()
    assert writer.reply() == 1


def test_a_leaving_replica_stays_electable_if_the_other_one_hangs():
    cluster = durable("unsharded")
    cluster.write()
    cluster.replicas[1].world.pause()
    terminate(cluster.replica)
    assert cluster.primary.call("RPUSH", KEY, "job") == REFUSED
    assert cluster.replica.node_id in cluster.primary.core.agreed_in_sync


@pytest.mark.parametrize("end", ["abort", "failed save"])
def test_writes_resume_if_the_replica_does_not_stop_after_all(end):
    cluster = durable("pairs")
    replica = cluster.replica
    if end == "abort":
        terminate(replica)
        replica.world.run(replica.node.shutdown_manager.abort)
    else:
        replica.node.persistence.rdb.write = lambda: "No space left on device"
        terminate(replica, save=True)
    cluster.until(lambda: cluster.primary.node.server.lacks_in_sync_replicas, 100)
    cluster.write()
    assert cluster.held_by(replica) == cluster.written
