"""A command that takes several node timeouts causes no failover, on real processes."""

from __future__ import annotations

import os
import signal
import socket
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress
from functools import partial
from pathlib import Path

import pytest
import redis

from starling.tools.testing.cluster import Cluster
from starling.tools.testing.options import Options
from tests.support.waiting import until

pytestmark = pytest.mark.e2e

NODE_TIMEOUT_MS = 1000
CLIENTS = 800
LIBRARY = '''
import pathlib, time
from starling.extending import command

@command("SPIN", "key file seconds:integer", group="generic", since="1.0.0", flags="WRITE", keys="RW UPDATE")
def spin(ctx, key, file, seconds):
    """Sets the key, creates the file, uses CPU for `seconds` or until the file is gone, and sets the key."""
    ctx.db.put(key, b"half done")
    pathlib.Path(file.decode()).touch()
    now_ms, ends = ctx.now_ms, time.monotonic() + int(seconds)
    while time.monotonic() < ends and pathlib.Path(file.decode()).exists():
        sum(range(1000))
    ctx.db.put(key, b"done")
    return ctx.now_ms - now_ms
'''


@pytest.fixture(scope="module")
def running(tmp_path_factory):
    folder = tmp_path_factory.mktemp("slow")
    (folder / "spin.py").write_text(LIBRARY)
    directives = {
        "load-library": str(folder / "spin.py"),
        "enable-debug-command": "yes",
        "cluster-secret": "a-secret-for-this-test",
    }
    options = Options(replicas=1, write_acks=1, node_timeout_ms=NODE_TIMEOUT_MS, directives=directives)
    with Cluster(folder, options) as cluster:
        yield cluster


@pytest.fixture
def cluster(running):
    running.wait_ok()
    return running


def call(node, *request):
    with redis.Redis(node.host, node.port, socket_timeout=60, retry=None) as client:
        return client.execute_command(*request)


def spin(pool, node, folder, seconds):
    """Sends SPIN, a test-only command that uses the CPU for `seconds`. Once the node has started to run it,
    returns a future for its reply.
    """
    begun = folder / "begun"
    reply = pool.submit(call, node, "SPIN", "k", str(begun), seconds)
    until("the command to begin", lambda: begun.exists())
    return reply


@pytest.mark.portable
def test_a_busy_primary_stays_in_service_and_its_command_is_atomic(cluster, tmp_path):
    primary, (replica,) = cluster.primary_of("k"), cluster.replicas_of("k")
    with ThreadPoolExecutor() as pool:
        reply = spin(pool, primary, tmp_path, 4)
        assert call(primary, "GET", "k") == b"done"
        assert reply.result() == 0  # ctx.now_ms did not advance during the command.
    assert call(primary, "SET", "k", "next")
    assert cluster.replicas_of("k") == [replica]


def test_many_short_commands_in_a_row_silence_neither_the_primary_nor_its_replica(cluster):
    primary, (replica,) = cluster.primary_of("k"), cluster.replicas_of("k")
    log = Path(replica.admin.call("CONFIG", "GET", "dir")[1].decode(), "node.log")
    invert, logged = ("BITOP", "NOT", "{k}inverse", "{k}bits"), len(log.read_text())
    with redis.Redis(primary.host, primary.port, socket_timeout=120, retry=None) as client:
        client.setrange("{k}bits", 4_000_000, "x")
        for _ in range(20):
            client.execute_command(*invert)
        each_us = client.info("commandstats")["cmdstat_bitop"]["usec_per_call"]
        transaction = client.pipeline()
        for _ in range(int(4000 * NODE_TIMEOUT_MS / each_us)):
            transaction.execute_command(*invert)
        with suppress(redis.ConnectionError):  # The replica's ack comes late.
            transaction.set("k", "last").execute()
        until("the replica", lambda: replica.admin.pipeline([("READONLY",), ("GET", "k")])[1] == b"last", 120)
    assert cluster.replicas_of("k") == [replica]
    assert "was stalled" not in log.read_text()[logged:]


def test_nor_do_the_short_commands_of_many_clients(cluster):
    primary, (replica,) = cluster.primary_of("k"), cluster.replicas_of("k")
    search = ("LPOS", "{k}list", "absent")
    with redis.Redis(primary.host, primary.port) as client, ExitStack() as stack:
        each_us = 0
        while each_us < 4000 * NODE_TIMEOUT_MS / CLIENTS:
            client.rpush("{k}list", *range(20_000))
            client.config_resetstat()
            client.execute_command(*search)
            each_us = client.info("commandstats")["cmdstat_lpos"]["usec"]
        dial = partial(socket.create_connection, (primary.host, primary.port), 120)
        links = [stack.enter_context(dial()) for _ in range(CLIENTS)]
        until("the clients", lambda: client.info()["connected_clients"] > CLIENTS)
        for link in links:
            link.sendall(" ".join(search).encode() + b"\r\n")
        assert {link.recv(100) for link in links} == {b"$-1\r\n"}
    assert cluster.replicas_of("k") == [replica]


def test_a_write_interrupted_by_a_takeover_is_not_acknowledged(cluster, tmp_path):
    primary, (replica,) = cluster.primary_of("k"), cluster.replicas_of("k")
    call(primary, "SET", "k", "before")
    with ThreadPoolExecutor() as pool:
        reply = spin(pool, primary, tmp_path, 50)
        replica.admin.call("CLUSTER", "FAILOVER", "TAKEOVER")
        until("the promotion", lambda: replica.admin.call("ROLE")[0] == b"master")
        (tmp_path / "begun").unlink()
        with pytest.raises(redis.RedisError):
            reply.result()
    cluster.wait_ok()
    assert cluster.primary_of("k") is replica
    assert call(replica, "GET", "k") == b"before"


def test_a_sleeping_primary_is_still_failed_over(cluster):
    primary, (replica,) = cluster.primary_of("k"), cluster.replicas_of("k")
    with ThreadPoolExecutor() as pool:
        pool.submit(call, primary, "DEBUG", "SLEEP", 5)
        until("a failover", lambda: replica.admin.call("ROLE")[0] == b"master")


def test_a_primary_that_is_stopped_in_a_slow_command_is_failed_over(cluster, tmp_path):
    primary, (replica,) = cluster.primary_of("k"), cluster.replicas_of("k")
    with ThreadPoolExecutor() as pool:
        reply = spin(pool, primary, tmp_path, 2)
        os.kill(primary.pid, signal.SIGSTOP)
        try:
            until("a failover", lambda: replica.admin.call("ROLE")[0] == b"master")
        finally:
            os.kill(primary.pid, signal.SIGCONT)
        with pytest.raises(redis.RedisError):
            reply.result()


def test_probes_are_answered_over_tcp_where_udp_is_blocked(tmp_path):
    no_udp = (
        "from starling.cluster.node.os.sockets import OsDatagramPort\nOsDatagramPort.send = lambda *_: None\n"
    )
    (tmp_path / "spin.py").write_text(LIBRARY + no_udp)
    directives = {"load-library": str(tmp_path / "spin.py")}
    options = Options(replicas=0, node_timeout_ms=NODE_TIMEOUT_MS, directives=directives)
    with Cluster(tmp_path, options) as cluster, ThreadPoolExecutor() as pool:
        logs = [tmp_path / str(node.port) / "node.log" for node in cluster.nodes]
        until("probes over TCP", lambda: all("by TCP, not by UDP" in log.read_text() for log in logs))
        primary = cluster.primary_of("k")
        spin(pool, primary, tmp_path, 4).result()
        assert call(primary, "GET", "k") == b"done"
