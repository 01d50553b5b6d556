"""Stops all nodes of a durable cluster while workers pop a backlog of jobs through each of them."""

import signal
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

import pytest
import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

from starling.tools.lib.local.cluster import HOST
from tests.e2e.unsharded import UnshardedCluster
from tests.support.waiting import until

pytestmark = [pytest.mark.e2e, pytest.mark.release]

DURABLE = {"cluster-write-acks": "1", "appendonly": "yes", "appendfsync": "always"}
JOBS = [b"%05d" % each for each in range(50_000)]


def work(port, jobs):
    client = redis.Redis(HOST, port, socket_timeout=60, retry=Retry(NoBackoff(), 0))
    with client, suppress(redis.ConnectionError, redis.ResponseError):
        while True:
            jobs.append(client.blpop("jobs")[1])


@pytest.mark.parametrize("order", ["replicas first", "primary first", "all at once"])
def test_each_job_is_delivered_or_still_queued(tmp_path, order):
    with ThreadPoolExecutor(4) as pool, UnshardedCluster(tmp_path, **DURABLE) as cluster:
        primary, replicas = cluster.wait_for_roles()
        cluster.plain_call(primary, "RPUSH", "jobs", *JOBS)
        popped = {port: [] for port in (primary, *cluster.standalone_ports.values())}
        workers = [pool.submit(work, port, jobs) for port, jobs in popped.items()]
        until("a job for each worker", lambda: all(popped.values()))
        ports = [primary, *replicas] if order == "primary first" else [*replicas, primary]
        if order == "all at once":
            for port in ports:
                cluster.signal(port, signal.SIGTERM)
            for port in ports:
                assert cluster.local.processes[port].wait() == 0
                cluster.client(port).close()
        else:
            cluster.terminate(*ports)
        for worker in workers:
            worker.result()
        cluster.restart(*ports)
        cluster.wait_for_roles()
        queued = cluster.plain_call(primary, "LRANGE", "jobs", 0, -1)
    found = [job for jobs in (*popped.values(), queued) for job in jobs]
    assert not {*JOBS} - {*found}
    assert len(found) == len(JOBS)
