"""Tests CLIENT PAUSE and client limits. Each test must pass on both Starling and redis-server."""

from __future__ import annotations

import time
from contextlib import closing

import pytest

from tests.support.server_process import ServerProcess

pytestmark = pytest.mark.parity


@pytest.mark.parametrize(
    ("first", "second", "request_"),
    [
        ("600 WRITE", "50 WRITE", "SET k v"),
        ("600 WRITE", "0 WRITE", "SET k v"),
        ("600 WRITE", "50 ALL", "GET k"),
        ("600 ALL", "50 WRITE", "GET k"),
        ("50 WRITE", "600 WRITE", "SET k v"),
    ],
)
def test_a_second_pause_only_adds_to_the_first(
    server: ServerProcess, first: str, second: str, request_: str
) -> None:
    with closing(server.connect()) as client:
        began_s = time.monotonic()
        # Use one transaction, because PAUSE ALL would block the second command.
        client.raw("MULTI")
        for each in (first, second):
            client.raw("CLIENT", "PAUSE", *each.split())
        client.raw("EXEC")
        client.raw(*request_.split())
    # Load can only lengthen this time. The server counts whole milliseconds.
    assert time.monotonic() - began_s > 0.59


def test_two_write_pauses_do_not_block_reads(server: ServerProcess) -> None:
    for duration_ms in (600_000, 50):
        server.ok("CLIENT", "PAUSE", duration_ms, "WRITE")
    assert server.do("EXISTS", "k") == b":0\r\n"
    server.ok("CLIENT", "UNPAUSE")


def test_paused_clients_resume_immediately(server: ServerProcess) -> None:
    """After CLIENT UNPAUSE, a paused client must get its reply at once, not at the next server cron tick,
    which is up to 100 ms away.
    """
    with closing(server.connect()) as client:
        for number in range(7):
            server.ok("CLIENT", "PAUSE", 100_000, "WRITE")
            client.send("SET", "k", number)
            server.wait_for("clients", "blocked_clients", "1")
            server.ok("CLIENT", "UNPAUSE")
            server.do("PING")  # The event loop has now finished the iteration that ran UNPAUSE.
            assert server.do("GET", "k") == b"$1\r\n%d\r\n" % number
            assert client.next_reply() == b"+OK\r\n"


def test_a_tiny_limit_for_all_clients_locks_nobody_out(server: ServerProcess) -> None:
    for limit in (64, "1%"):
        server.ok("CONFIG", "SET", "maxmemory", "1000", "maxmemory-clients", limit)
        with closing(server.connect()) as client:
            assert client.raw("PING") == b"+PONG\r\n"
            client.send("ECHO", b"x" * 200_000)
            with pytest.raises(ConnectionError):
                client.next_reply()


def test_timeout_does_not_apply_to_monitor_clients(server: ServerProcess) -> None:
    with closing(server.connect()) as client:
        client.raw("MONITOR")
        server.ok("CONFIG", "SET", "timeout", 1)
        # The second of these clients connects a whole timeout after the MONITOR client's last command.
        for _ in range(2):
            with pytest.raises(ConnectionError):
                server.connect().next_reply()
        other = server.connect()
        other.raw("ECHO", "still here")
        assert client.next_reply().endswith(b'"ECHO" "still here"\r\n')
