"""Corrections and newer options that need whole processes: memory limits, replicas, files and DEBUG."""

from __future__ import annotations

import contextlib
import signal

import pytest

from starling.protocol.resp.primitives import encode_command
from tests.support.oracle import Connection
from tests.support.raw_replica import RawReplica
from tests.support.server_process import STARLING, Launch, ServerProcess
from tests.support.waiting import until

pytestmark = pytest.mark.parity

LIBRARY = "#!lua name=one\nredis.register_function('f', function() return 1 end)"


@pytest.fixture
def node(launch: Launch) -> ServerProcess:
    return launch(STARLING)


def test_many_different_scripts_evict_no_key(node: ServerProcess) -> None:
    node.ok("CONFIG", "SET", "maxmemory", "12mb", "maxmemory-policy", "allkeys-lru")
    node.ok("MSET", *(f"key{number // 2}" for number in range(2000)))
    for first in range(0, 4000, 100):
        scripts = (b"return %d --" % number + b"x" * 4000 for number in range(first, first + 100))
        node.client.pipeline([b"EVAL", script, b"0"] for script in scripts)
    assert node.do("DBSIZE") == b":1000\r\n"
    assert node.info("stats", "evicted_scripts") == "3500"
    assert int(node.info("memory", "used_memory_lua")) < 2 << 20


@pytest.mark.parametrize(("count", "value_bytes"), [(10_000, 1000), (100, 100_000)])
def test_writes_buffered_for_a_paused_replica_evict_nothing(
    server: ServerProcess, count: int, value_bytes: int
) -> None:
    server.ok("CONFIG", "SET", "repl-backlog-size", "16kb", "maxmemory-policy", "allkeys-random")
    for number in range(100):
        server.do("SETRANGE", f"key{number}", 0, "x" * 100_000)
    request = encode_command([b"SETRANGE", b"key0", b"0", b"y" * value_bytes])
    with contextlib.closing(RawReplica(server)):
        server.client.many(request, 1)
        server.ok("CONFIG", "SET", "maxmemory", int(server.info("memory", "used_memory")) + 300_000)
        batch = max(1, 20_000 // len(request))
        for _ in range(count // batch):
            server.client.many(request * batch, batch)
        assert int(server.info("memory", "mem_not_counted_for_evict")) > 4 << 20
        assert server.info("stats", "evicted_keys") == "0"


@pytest.mark.parametrize("request_", ["SCAN 0", "RANDOMKEY"])
def test_expired_keys_found_by_a_scan_are_propagated_singly(server: ServerProcess, request_: str) -> None:
    server.ok("DEBUG", "SET-ACTIVE-EXPIRE", 0)
    with contextlib.closing(RawReplica(server)):
        for key in "ab":
            server.ok("PSETEX", key, 1, "v")
        until("the keys to expire", lambda: server.do("KEYS", "*") == b"*0\r\n")
        before = int(server.info("replication", "master_repl_offset"))
        server.do(*request_.split())
        sent = int(server.info("replication", "master_repl_offset")) - before
        deletes = 2 * len(encode_command([b"DEL", b"a"]))
        assert sent in (deletes, deletes + len(encode_command([b"PING"])))


def test_debug_lets_scripts_call_noscript_commands(server: ServerProcess) -> None:
    script = "return {redis.call('debug', 'protocol', 'true'), redis.call('config', 'resetstat')}"
    assert b"not allowed from script" in server.do("EVAL", script, 0)
    server.ok("DEBUG", "SET-DISABLE-DENY-SCRIPTS", 1)
    assert server.do("EVAL", script, 0) == b"*2\r\n:1\r\n+OK\r\n"
    server.ok("DEBUG", "SET-DISABLE-DENY-SCRIPTS", 0)
    assert b"not allowed from script" in server.do("EVAL", script, 0)


def test_reload_with_noflush_keeps_keys_functions_and_watches(server: ServerProcess) -> None:
    server.ok("SET", "saved", 1)
    server.ok("SAVE")
    server.ok("MSET", "saved", 2, "later", 3)
    server.do("FUNCTION", "LOAD", LIBRARY)
    server.ok("WATCH", "later")
    server.ok("DEBUG", "RELOAD", "NOSAVE", "NOFLUSH", "MERGE")
    replies = server.client.pipeline(
        [[b"MULTI"], [b"MGET", b"saved", b"later"], [b"FCALL", b"f", b"0"], [b"EXEC"]]
    )
    assert replies.endswith(b"*2\r\n*2\r\n$1\r\n1\r\n$1\r\n3\r\n:1\r\n")
    server.ok("FLUSHALL")
    assert server.do("DEBUG", "RELOAD", "NOFLUSH").startswith(b"-ERR Error trying to load the RDB dump")
    assert server.do("FCALL", "f", 0) == b":1\r\n"


def test_bgsave_cancel(node: ServerProcess) -> None:
    assert (
        node.do("BGSAVE", "CANCEL") == b"-ERR Background saving is currently not in progress or scheduled\r\n"
    )
    node.ok("SET", "key", "value")
    replies = node.client.pipeline([[b"MULTI"], [b"BGSAVE"], [b"BGSAVE", b"CANCEL"], [b"EXEC"]])
    assert replies.endswith(b"+Scheduled background saving cancelled\r\n")
    node.ok("CONFIG", "SET", "rdb-key-save-delay", 60_000_000)
    node.do("BGSAVE")
    assert node.do("BGSAVE", "CANCEL") == b"+Background saving cancelled\r\n"
    node.wait_for_bgsave()
    assert node.info("persistence", "rdb_last_bgsave_status") == "ok"
    assert not list(node.folder.glob("*.rdb"))


def test_a_replica_redirects_clients_that_can_follow(node: ServerProcess, server: ServerProcess) -> None:
    redirect = b"-REDIRECT 127.0.0.1:%d\r\n" % server.port
    with contextlib.closing(Connection(node.port)) as client:
        client.raw("CLIENT", "CAPA", "REDIRECT")
        client.send("BLPOP", "list", 0)
        node.wait_for("clients", "blocked_clients", "1")
        node.ok("REPLICAOF", "127.0.0.1", server.port)
        assert client.next_reply() == redirect
        node.wait_for("replication", "master_link_status", "up")
        assert [client.raw(*each.split()) for each in ("GET a", "PING", "READONLY", "GET a", "SET a 1")] == [
            redirect, b"+PONG\r\n", b"+OK\r\n", b"$-1\r\n", redirect,
        ]  # fmt: skip
    assert node.do("SET", "a", 1).startswith(b"-READONLY")


def test_a_subscriber_gets_its_own_message_after_the_reply(node: ServerProcess) -> None:
    with contextlib.closing(Connection(node.port, protocol=3)) as client:
        client.raw("SUBSCRIBE", "c")
        assert client.raw("PUBLISH", "c", "x") == b":1\r\n"
        assert client.next_reply().startswith(b">3\r\n$7\r\nmessage")


def test_the_queue_of_a_transaction_counts_toward_the_query_buffer_limit(node: ServerProcess) -> None:
    node.ok("CONFIG", "SET", "client-query-buffer-limit", "1mb")
    with contextlib.closing(Connection(node.port)) as client, pytest.raises(ConnectionError):
        client.raw("MULTI")
        for _ in range(3):
            assert client.raw("SET", "key", "x" * 400_000) == b"+QUEUED\r\n"
    assert node.do("DBSIZE") == b":0\r\n"


def test_newer_options_in_cluster_mode(launch: Launch) -> None:
    node = launch(STARLING, "--cluster-enabled", "yes", "--appendonly", "yes")
    node.ok("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
    until("the cluster to be up", lambda: b"cluster_state:ok" in node.do("CLUSTER", "INFO"))
    node.ok("MSET", *(f"{{a}}{number // 2}" for number in range(5000)))
    node.ok("SET", "b", 1)
    assert node.do("CLUSTER", "FLUSHSLOT", 15495, "NOW") == b"-ERR syntax error\r\n"
    node.ok("CLUSTER", "FLUSHSLOT", 15495, "ASYNC")
    node.ok("CLUSTER", "SETSLOT", 5, "STABLE", "TIMEOUT", 100)
    assert node.do("CLUSTER", "SETSLOT", 5, "STABLE", "TIMEOUT", -1) == b"-ERR timeout is negative\r\n"
    assert node.do("SHUTDOWN", "SAFE") == b"-ERR Errors trying to SHUTDOWN. Check logs.\r\n"
    node.ok("CONFIG", "SET", "shutdown-on-sigterm", "safe")
    node.process.send_signal(signal.SIGTERM)
    node.wait_for_log("Ignoring SIGTERM")
    assert node.do("PING") == b"+PONG\r\n"
    node.client.send("SHUTDOWN", "SAFE", "FORCE")
    assert node.exit_code() == 0
    node.start()
    assert node.do("DBSIZE") == b":1\r\n"
