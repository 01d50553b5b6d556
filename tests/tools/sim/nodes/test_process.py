"""Tests that the admin tools' blocking client works unchanged on simulated sockets and simulated time."""

import socket
import time

import pytest

from starling.tools.lib.client import connection as client
from starling.tools.lib.client import waiting
from starling.tools.lib.client.connection import Client, UnreachableError
from starling.tools.lib.members import form
from starling.tools.sim.nodes.cluster import PORT, SimCluster
from starling.tools.sim.nodes.process import SimProcess

NODE = ("10.0.0.1", PORT)


@pytest.fixture
def cluster():
    return SimCluster(1, 1, cluster_enabled="no")


def test_client_reaches_a_node_and_the_real_modules_are_restored(cluster):
    replies = []
    process = SimProcess(cluster, "10.9.9.8", lambda _: replies.append(Client(NODE).call("INCR", "k")))
    cluster.simulation.run_for(100)
    assert (replies, process.alive) == ([1], False)
    assert (client.socket, waiting.time) == (socket, time)


def test_timeouts_pass_in_simulated_time(cluster):
    def body(_process):
        with pytest.raises(UnreachableError, match="does not answer"):
            Client(NODE, timeout_s=30).call("BLPOP", "k", 0)
        with pytest.raises(waiting.WaitTimeoutError):
            waiting.wait_until("nothing", lambda: "never", 10)

    begun_ms = cluster.simulation.now_ms
    process = SimProcess(cluster, "10.9.9.8", body)
    cluster.until(lambda: not process.alive, 60_000)
    assert (cluster.simulation.now_ms - begun_ms) // 1000 == 40


def test_a_killed_process_sends_nothing_more(cluster):
    def body(process):
        connection = Client(NODE)
        try:
            connection.call("SET", "k", "before")
            process.sleep(1)
        finally:
            connection.call("SET", "k", "cleanup")

    process = SimProcess(cluster, "10.9.9.8", body)
    cluster.simulation.run_for(100)
    process.kill()
    cluster.simulation.run_for(2000)
    assert cluster.get("k") == b"before"


def test_the_calls_of_a_thread_pool_wait_concurrently(cluster):
    results = []

    def body(_process):
        clients = [Client(NODE) for _ in range(3)]
        with form.ThreadPoolExecutor(3) as pool:
            results.extend(pool.map(lambda each: each.call("BLPOP", "k", 1), clients))
            results.extend(pool.map(lambda number: clients[number].call("ECHO", number), range(3)))
            with pytest.raises(client.ServerError):
                list(pool.map(lambda each: each.call("GET"), clients))

    process = SimProcess(cluster, "10.9.9.8", body)
    cluster.until(lambda: not process.alive, 1500)
    assert results == [None, None, None, b"0", b"1", b"2"]
