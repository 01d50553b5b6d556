"""Tests the memory of a real node whose archiver has stopped reading."""

import socket

import pytest

from starling.protocol.resp.primitives import encode_command
from tests.support.server_process import STARLING, Launch
from tests.support.waiting import until

pytestmark = pytest.mark.parity


@pytest.mark.parametrize(("limit", "megabytes"), [("20mb", 40), ("0", 300)])
def test_a_stalled_archiver_evicts_no_key_and_is_disconnected(
    launch: Launch, limit: str, megabytes: int
) -> None:
    server = launch(STARLING)
    for number in range(100):
        server.ok("SET", f"key{number}", "x" * 20_000)
    server.ok("ACL", "SETUSER", "archiver", "on", ">secret", "+replconf", "+psync")
    with socket.create_connection(("127.0.0.1", server.port)) as archiver:
        archiver.sendall(b"AUTH archiver secret\r\nREPLCONF archive-stream prod\r\nPSYNC ? -1\r\n")
        server.wait_for("replication", "repl_backlog_active", "1")
        maxmemory = int(server.info("memory", "used_memory")) + 5_000_000
        server.ok("CONFIG", "SET", "maxmemory-policy", "allkeys-random", "maxmemory", maxmemory)
        server.ok("CONFIG", "SET", "client-output-buffer-limit", f"replica {limit} 0 0")
        for _ in range(megabytes):
            server.client.many(encode_command([b"SET", b"key1", b"x" * 20_000]) * 50, 50)
        until("the disconnect", lambda: b"archive_streams" not in server.do("INFO", "replication"))
    assert server.info("stats", "evicted_keys") == "0"
    until("a trimmed backlog", lambda: int(server.info("replication", "repl_backlog_histlen")) < 2 << 20)
