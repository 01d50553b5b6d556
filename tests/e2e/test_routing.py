"""Tests for standalone-port of a sharded cluster, with real processes and plain redis-py."""

import os
import socket
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from itertools import count

import psutil
import pytest
import redis

from starling.protocol.resp.primitives import encode_command
from starling.tools.lib.local.ports import free_port
from tests.support.waiting import until

HOST = "127.0.0.1"
LARGE_BYTES = int(os.environ.get("STARLING_ROUTED_VALUE_MB", "40")) << 20


class Shards:
    """Three primaries, with a key of each. `client` uses the standalone port of the first."""

    def __init__(self, start, folder, *arguments, prefix="", **client):
        first = free_port(6)
        self.port, seeds = first + 3, " ".join(f"{HOST}:{first + index}" for index in range(3))
        self.processes = [
            start(
                *("--port", "0", f"--{prefix}port", str(port), f"--standalone-{prefix}port", str(port + 3)),
                *("--cluster-enabled", "yes", "--cluster-seeds", seeds, "--cluster-shards", "3"),
                *("--cluster-replicas", "0", "--cluster-settle-ms", "100", "--cluster-node-timeout", "60000"),
                *("--bind", HOST, "--save", "", *arguments),
                folder=folder / str(port),
            )
            for port in range(first, first + 3)
        ]
        self.admins = [redis.Redis(HOST, port, **client) for port in range(first, first + 3)]
        self.client = redis.Redis(HOST, self.port, socket_timeout=60, **client)
        until("the cluster", lambda: self.client.dbsize() == 0, 120, pause_s=0.1, despite=redis.RedisError)
        self.keys = [key_on(admin) for admin in self.admins]


def key_on(admin):
    for number in count():
        with suppress(redis.ResponseError):
            admin.get(number)
            break
    return b"%d" % number


@pytest.mark.portable
def test_redis_py_uses_all_shards_with_tls_and_a_password(start, tmp_path, certificates):
    options = certificates.options() | {"tls-cluster": "yes", "tls-auth-clients": "no", "requirepass": "pw"}
    arguments = [arg for name, value in options.items() for arg in (f"--{name}", value)]
    shards = Shards(
        start, tmp_path, *arguments, prefix="tls-", ssl=True, ssl_ca_certs=certificates.ca_file, password="pw"
    )
    client, keys = shards.client, shards.keys
    assert all(client.set(key, 1) for key in keys)
    assert [admin.dbsize() for admin in shards.admins] == [1, 1, 1]
    assert sorted(client.scan_iter()) == sorted(keys)
    with client.lock("lock"):
        assert client.pipeline().incr(keys[1]).incr(keys[1]).execute() == [2, 3]
    assert client.mget(keys) == [b"1", b"3", b"1"]
    with pytest.raises(redis.ResponseError, match="hash tag"):
        client.rename(*keys[:2])


def test_a_large_reply_to_a_blocked_client_waits_for_the_aof(start, tmp_path):
    """The push reaches the entry node's own slot outside a batch of socket reads."""
    shards = Shards(start, tmp_path, "--appendonly", "yes", "--enable-debug-command", "yes")
    entry, own, job = shards.admins[0], shards.keys[0], b"job" * 40_000
    with ThreadPoolExecutor() as pool:
        moved = pool.submit(entry.blmove, own, b"{%b}work" % own, 0)
        until("the worker to block", lambda: entry.info()["blocked_clients"])
        entry.execute_command("DEBUG", "AOF-FLUSH-SLEEP", 500_000)
        pool.submit(shards.client.rpush, own, job)
        assert moved.result() == job
        assert any(job in path.read_bytes() for path in tmp_path.rglob("*.incr.aof"))


def test_requests_and_replies_in_transit_are_bounded_and_evict_nothing(start, tmp_path):
    shards = Shards(start, tmp_path)
    client, entry, (own, large, hung) = shards.client, shards.admins[0], shards.keys
    # As with `nc -N`, the input ends while the requests are in transit.
    client.rpush(large, "a", "b")
    with socket.create_connection((HOST, shards.port), timeout=60) as ended:
        ended.sendall(b"BLPOP %b 0\r\n" % large * 3 + b"PING\r\n")
        ended.shutdown(socket.SHUT_WR)
        assert ended.makefile("rb").read() == encode_command([large, b"a"]) + encode_command([large, b"b"])

    # Closing with an unread reply resets the connection.
    with socket.create_connection((HOST, shards.port), timeout=60) as gone:
        gone.sendall(b"CLIENT SETNAME gone\r\n" + b"INCR %b\r\n" % large * 1000 + b"BLPOP none 0\r\n")
        gone.recv(1)
    until("the client's end", lambda: all(each["name"] != "gone" for each in entry.client_list()), 60)
    assert client.getdel(large) == b"1000"

    # redis-py sends all of a pipeline before it reads, and both directions exceed the socket buffers.
    pipeline = client.pipeline(transaction=False)
    for _ in range(500):
        pipeline.getset(hung, bytes(40_000))
    assert pipeline.execute()[1:] == [bytes(40_000)] * 499

    client.set(own, 0)
    client.rpush(own_list := b"{%b}list" % own, *[bytes(1000)] * 2000)
    used_bytes, value = entry.info()["used_memory"], bytes(LARGE_BYTES)
    entry.config_set("maxmemory", used_bytes + (4 << 20), "maxmemory-policy", "allkeys-lru")
    assert len(client.lrange(own_list, 0, -1)) == 2000
    assert client.set(large, value)
    assert client.get(large) == value
    assert client.mget(large, own) == [value, b"0"]

    psutil.Process(shards.processes[2].process.pid).suspend()
    address, reads = (HOST, shards.port), encode_command([b"GET", large]) * 1000
    with socket.create_connection(address) as deaf, socket.create_connection(address, timeout=1) as stuck:
        deaf.sendall(encode_command([b"LRANGE", own_list, b"0", b"-1"]) * 100 + reads)
        with pytest.raises(TimeoutError):
            stuck.sendall(encode_command([b"GET", hung]) + reads * 3000)
        assert [client.incr(own), client.strlen(large)] == [1, LARGE_BYTES]
        until("little memory", lambda: entry.info()["used_memory"] < used_bytes + (24 << 20))
    assert entry.info()["evicted_keys"] == 0
