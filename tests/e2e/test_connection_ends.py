"""Tests connections that close while requests or replies are still pending, on real processes."""

from __future__ import annotations

import signal
import socket
import ssl
import struct
import time
from contextlib import suppress
from functools import partial
from itertools import product
from pathlib import Path

import psutil
import pytest
import redis

from starling.protocol.resp.primitives import encode_command
from starling.testing import Cluster
from tests.support import connecting
from tests.support.platforms import HAS_POLLRDHUP, needs_pollrdhup
from tests.support.process import Start, ready
from tests.support.waiting import until

pytestmark = pytest.mark.e2e

DEBUG = ("--enable-debug-command", "yes", "--save", "")
LONG_PIPELINE = (encode_command([b"DEBUG", b"SLEEP", b"0.003"]) + encode_command([b"INCR", b"k"])) * 5
"""A pipeline that runs so long that the server pauses it several times to serve other clients."""


@pytest.mark.portable
def test_a_half_closed_client_gets_replies_that_wait_for_a_replica(start: Start, tmp_path: Path) -> None:
    _, primary = ready(start, *DEBUG)
    port = primary.get_connection_kwargs()["port"]
    ready(start, "--replicaof", connecting.HOST, str(port), folder=tmp_path / "replica")
    until("the replica", lambda: primary.wait(1, 100))
    replies = b"".join(b"+OK\r\n:%d\r\n" % count for count in range(1, 6))
    assert connecting.exchange(port, LONG_PIPELINE) == replies


@pytest.mark.portable
def test_requests_already_read_run_after_the_client_disconnects(start: Start, tmp_path: Path) -> None:
    path = str(tmp_path / "s")
    _, client = ready(start, *DEBUG, "--unixsocket", path)
    with socket.socket(socket.AF_UNIX) as hasty:
        hasty.connect(path)
        hasty.sendall(LONG_PIPELINE)
    until("all writes", lambda: client.get("k") == "5")


def open_sockets(process):
    return {each.fd for each in process.net_connections() if each.status == psutil.CONN_ESTABLISHED}


def push_after_a_worker_has_gone(pid, dial, ending, client, admins, dial_producer=None, relay=None):
    """The node is suspended, so that it reads the end of the connection and the push in one batch."""
    node = psutil.Process(pid)
    with dial() as worker, (dial_producer or dial)() as producer:
        producer.sendall(b"DEL jobs {jobs}pushed\r\n")
        producer.recv(100)
        worker.sendall(b"CLIENT ID\r\nBLPOP jobs 0\r\n")
        kill = b"CLIENT KILL ID %b" % worker.recv(100)[1:]
        until("the worker to block", lambda: any(each.info()["blocked_clients"] for each in admins))
        descriptor = next((int(each["fd"]) for each in client.client_list() if each["cmd"] == "blpop"), None)
        if ending == "reset":
            worker.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        node.suspend()
        until("the node to stop", lambda: node.status() == psutil.STATUS_STOPPED)
        if ending == "close_notify":
            worker.setblocking(False)
            with suppress(ssl.SSLWantReadError):
                worker.unwrap()
        if ending == "request":  # The node reads only that in the batch of the push.
            worker.sendall(b"PING\r\n")
        if relay is not None:
            relay.kill()
            # The cluster's fault proxy passes the close on a little later.
            until("the end of the tunnel", lambda: descriptor not in open_sockets(node))
        if ending != "kill":
            worker.close()
        producer.sendall((kill if ending == "kill" else b"") + b"LPUSH jobs job\r\nINCR {jobs}pushed\r\n")
        node.resume()
        until("the push", lambda: client.get("{jobs}pushed"))
    assert client.llen("jobs") == 1, ending


@pytest.mark.parametrize(
    "ending",
    ["close", "reset", "kill", pytest.param("request", marks=needs_pollrdhup)]
    + ["close_notify"] * connecting.USES_TLS,
)
@pytest.mark.portable
def test_a_blocked_client_that_has_just_gone_pops_nothing(start: Start, ending: str) -> None:
    node, client = ready(start, "--save", "")
    dial = partial(connecting.dial, client.get_connection_kwargs()["port"])
    push_after_a_worker_has_gone(node.process.pid, dial, ending, client, [client])


@pytest.mark.parametrize("shape", [{"unsharded": True}, {"one_address": True, "replicas": 0}], ids=str)
def test_nor_does_one_on_any_standalone_port(shape) -> None:
    with Cluster(node_timeout_ms=60_000, cluster_settle_ms=100, **shape) as cluster:
        admins = [redis.Redis(node.host, node.port) for node in cluster.nodes]
        for node, ending in product(cluster.nodes, ("close", "reset")):
            address = node.host, node.standalone_port
            dial = partial(socket.create_connection, address, 60)
            push_after_a_worker_has_gone(node.pid, dial, ending, redis.Redis(*address), admins)
        # The producer bypasses the worker's way to the key.
        owner = cluster.primary_of("jobs")
        dial = partial(socket.create_connection, (owner.host, owner.standalone_port), 60)
        direct = partial(socket.create_connection, (owner.host, owner.port), 60)
        client = redis.Redis(owner.host, owner.port)
        push_after_a_worker_has_gone(owner.pid, dial, "close", client, admins, direct)
        if not HAS_POLLRDHUP:
            return  # In the other cases, a request or the tunnel's ping can precede the end.
        push_after_a_worker_has_gone(owner.pid, dial, "request", client, admins, direct)
        # The node that the worker came through dies, which closes the whole tunnel.
        relay = next(each for each in cluster.nodes if each is not owner)
        dial = partial(socket.create_connection, (relay.host, relay.standalone_port), 60)
        push_after_a_worker_has_gone(owner.pid, dial, "close", client, admins, direct, relay)


@pytest.mark.parametrize("shape", [{"unsharded": True}, {"one_address": True, "replicas": 0}], ids=str)
def test_a_blocked_client_is_closed_although_its_end_waits_behind_a_long_pipeline(shape) -> None:
    with Cluster(node_timeout_ms=60_000, cluster_settle_ms=100, **shape) as cluster:
        owner = cluster.primary_of("jobs")
        other = next(each for each in cluster.nodes if each is not owner)
        client = redis.Redis(owner.host, owner.port)
        for port in (owner.port, owner.standalone_port, other.standalone_port):
            with socket.create_connection((owner.host, port), 60) as worker:
                worker.sendall(b"BLPOP jobs 0\r\n")
                until("the worker to block", lambda: client.info()["blocked_clients"])
                worker.sendall(b"LPOP jobs\r\n" * 2_000_000)  # This is more than the kernel buffers.
            until("the end to arrive", lambda: not client.info()["blocked_clients"])
            client.rpush("jobs", "job")
            assert client.lpop("jobs") == b"job"


@pytest.mark.portable
def test_nothing_runs_after_quit_in_a_pipeline_that_was_blocked(start: Start) -> None:
    _, client = ready(start, "--save", "")
    before = b"BLPOP jobs 0.02\r\n" + encode_command([b"SET", b"k", b"x" * 1000]) * 2500 + b"INCR n\r\n"
    with connecting.dial(client.get_connection_kwargs()["port"]) as worker:
        with suppress(ConnectionError, ssl.SSLError):
            worker.sendall(before + b"QUIT\r\n" + b"INCR n\r\n" * 5_000_000)
        until("its end", lambda: client.get("n") and len(client.client_list()) == 1)
    assert client.get("n") == "1"


@pytest.mark.portable
def test_the_input_of_a_blocked_client_evicts_nothing(start: Start) -> None:
    _, client = ready(start, "--save", "", "--maxmemory", "10mb", "--maxmemory-policy", "allkeys-lru")
    client.set("kept", 1)
    with connecting.dial(client.get_connection_kwargs()["port"]) as worker:
        worker.sendall(b"BLPOP jobs 0\r\n")
        for _ in range(300):
            worker.sendall(b"PING\r\n" * 170_000)
        until("the input", lambda: client.info()["mem_not_counted_for_evict"] > 300_000_000)
        assert client.incr("kept") == 2
    until("its release", lambda: client.info()["mem_not_counted_for_evict"] < 1_000_000)
    assert client.incr("kept") == 3


@pytest.mark.portable
def test_a_client_that_does_not_read_can_be_killed(start: Start) -> None:
    _, client = ready(start, "--save", "")
    client.setrange("large", 30_000_000, "x")
    with connecting.dial(client.get_connection_kwargs()["port"]) as stalled:
        stalled.sendall(b"GET large\r\n")
        assert stalled.recv(1) == b"$"
        assert client.client_kill_filter(_type="normal") == 1
        until("its end", lambda: len(client.client_list()) == 1)


@pytest.mark.portable
def test_a_client_that_does_not_read_is_closed_at_the_query_buffer_limit(start: Start) -> None:
    _, client = ready(start, "--save", "", "--client-query-buffer-limit", "2mb")
    client.setrange("large", 30_000_000, "x")
    with connecting.dial(client.get_connection_kwargs()["port"]) as stalled:
        stalled.sendall(b"GET large\r\nBLPOP jobs 0\r\n")
        assert stalled.recv(1) == b"$"
        with suppress(ConnectionError, ssl.SSLError):
            stalled.sendall(b"PING\r\n" * 500_000)
        until("its end", lambda: len(client.client_list()) == 1)
    assert client.info()["client_query_buffer_limit_disconnections"] == 1


@pytest.mark.portable
def test_timeout_closes_a_client_that_does_not_read_but_not_a_slow_one(start: Start) -> None:
    _, client = ready(start, "--save", "", "--timeout", "2")
    size = client.setrange("large", 20_000_000, "x")
    port = client.get_connection_kwargs()["port"]
    with connecting.dial(port) as stalled, connecting.dial(port) as slow, slow.makefile("rb") as reply:
        stalled.sendall(b"GET large\r\n")
        slow.sendall(b"GET large\r\n")
        assert reply.readline() == b"$%d\r\n" % size
        for _ in range(60):
            assert len(reply.read(25_000)) == 25_000
            assert client.ping()
            time.sleep(0.1)
        assert reply.read(size - 60 * 25_000).endswith(b"x")
        slow.shutdown(socket.SHUT_RDWR)
        until("their end", lambda: len(client.client_list()) == 1)


@pytest.mark.portable
def test_a_clean_stop_delivers_a_long_reply_to_a_client_that_goes_on_sending(start: Start) -> None:
    node, client = ready(start, "--save", "")
    job, port = b"x" * 20_000_000, client.get_connection_kwargs()["port"]
    client.rpush("jobs", job)
    with connecting.dial(port) as worker, connecting.dial(port) as idle:
        idle.sendall(b"PING\r\n")
        assert idle.recv(100) == b"+PONG\r\n"
        worker.sendall(b"LPOP jobs\r\n")
        assert worker.recv(1) == b"$"
        psutil.Process(node.process.pid).terminate()
        assert not idle.recv(1)
        worker.sendall(b"PING\r\n" * 1_000_000)
        with worker.makefile("rb") as reply:
            assert len(reply.read(int(reply.readline()) + 2)) == len(job) + 2
    assert node.process.wait() == 0


def test_a_waiting_stop_keeps_its_pid_file_and_ends_at_a_second_sigint(start: Start, tmp_path: Path) -> None:
    node, client = ready(start, "--save", "", "--shutdown-timeout", "600", "--pidfile", str(tmp_path / "pid"))
    client.setrange("large", 30_000_000, "x")
    port, process = client.get_connection_kwargs()["port"], psutil.Process(node.process.pid)
    with connecting.dial(port) as stalled, connecting.dial(port) as subscriber:
        stalled.sendall(b"GET large\r\n")
        subscriber.sendall(b"GET large\r\nSUBSCRIBE c\r\n")
        assert stalled.recv(1) == b"$"
        until("the subscription", client.pubsub_channels)
        process.send_signal(signal.SIGINT)
        node.wait_for("Waiting for 1 clients")
        assert (tmp_path / "pid").exists()
        process.send_signal(signal.SIGINT)
        assert node.process.wait() == 1


def test_a_hand_over_delivers_a_long_reply_to_a_client_that_goes_on_sending() -> None:
    with Cluster(unsharded=True, node_timeout_ms=60_000, cluster_settle_ms=100) as cluster:
        owner, job = cluster.primary_of("jobs"), b"x" * 1_000_000
        admin = redis.Redis(owner.host, owner.port)
        admin.rpush("jobs", *[job] * len(cluster.nodes))
        workers = [socket.create_connection((each.host, each.standalone_port), 60) for each in cluster.nodes]
        for worker in workers:
            worker.sendall(b"LPOP jobs\r\n")
            assert worker.recv(1) == b"$"
        successor = next(each for each in cluster.nodes if each is not owner)
        redis.Redis(successor.host, successor.port).execute_command("CLUSTER FAILOVER")
        until("the demotion", lambda: admin.info().get("master_link_status") == "up")
        size = len(b"1000000\r\n%b\r\n" % job)
        for worker in workers:
            worker.sendall(b"PING\r\n")
            with worker, worker.makefile("rb") as reply:
                assert len(reply.read(size)) == size
                with suppress(ConnectionResetError):  # The node may close before it has read the PING.
                    assert not reply.read()


@needs_pollrdhup
@pytest.mark.parametrize("shape", [{"unsharded": True}, {"one_address": True, "replicas": 0}], ids=str)
def test_a_resumed_node_drops_the_write_of_a_client_that_has_timed_out(shape) -> None:
    with Cluster(node_timeout_ms=60_000, cluster_settle_ms=100, **shape) as cluster:
        owner = cluster.primary_of("k")
        entry = next(each for each in cluster.nodes if each is not owner)
        node, other = psutil.Process(entry.pid), redis.Redis(owner.host, owner.standalone_port)
        admin = redis.Redis(entry.host, entry.port)
        dial = partial(socket.create_connection, (entry.host, entry.standalone_port), 60)
        for timeout_s in (0.15, 0.6):
            with dial() as established, dial() as patient:
                established.sendall(b"SET k first\r\n")
                assert established.recv(100) == b"+OK\r\n"
                node.suspend()
                until("the node to stop", lambda: node.status() == psutil.STATUS_STOPPED)
                for client in (established, dial()):
                    client.sendall(b"SET k old\r\n")
                    client.settimeout(timeout_s)
                    with client, pytest.raises(TimeoutError):
                        client.recv(100)
                patient.sendall(b"SET {k}other 1\r\n")
                other.set("k", "new")
                node.resume()
                assert patient.recv(100) == b"+OK\r\n"
            until("the clients to leave", lambda: not admin.info()["relay_connections"])
            assert other.get("k") == b"new", timeout_s
