"""Compares which clients `client-output-buffer-limit` disconnects, and which of their commands still run."""

from __future__ import annotations

import contextlib
import socket

import pytest

from starling.protocol.resp.primitives import encode_command
from tests.support.server_process import REDIS_7_0, SERVER_TIMEOUT_S, STARLING, Launch, ServerProcess

pytestmark = pytest.mark.parity
LIMIT_BYTES = 100_000
LIMITS = f"normal {LIMIT_BYTES} 0 0 pubsub {LIMIT_BYTES} 0 0"
REQUESTS: tuple[tuple[tuple[bytes, ...], ...], ...] = (
    ((b"GET", b"large"),),
    ((b"GET", b"small"),) * 30,
    ((b"GET", b"small"),) * 100,
    ((b"PING",), (b"GET", b"large"), (b"SET", b"done", b"1")),
    ((b"MULTI",), (b"GET", b"large"), (b"SET", b"done", b"2"), (b"EXEC",)),
    ((b"SUBSCRIBE", b"channel"),),
)


def sent(server: ServerProcess, requests: tuple[tuple[bytes, ...], ...]) -> bytes | None:
    """Sends the requests, then ECHO and QUIT. Returns all replies, or None if the server disconnects first.

    The replies received before a disconnect are discarded, because their amount depends on timing.
    """
    found = b""
    ending = ((b"ECHO", b"end"), (b"QUIT",))
    with socket.create_connection(("127.0.0.1", server.port), timeout=SERVER_TIMEOUT_S) as client:
        client.sendall(b"".join(map(encode_command, (*requests, *ending))))
        with contextlib.suppress(ConnectionResetError):
            while piece := client.recv(LIMIT_BYTES):
                found += piece
    return found if found.endswith(b"end\r\n+OK\r\n") else None


def outcomes(server: ServerProcess) -> list[object]:
    server.ok("SET", "large", b"x" * 2 * LIMIT_BYTES)
    server.ok("SET", "small", b"x" * 2_000)
    server.ok("CONFIG", "SET", "client-output-buffer-limit", LIMITS)
    found: list[object] = [(sent(server, each), server.do("GET", "done")) for each in REQUESTS]
    with contextlib.closing(server.connect()) as client:
        client.call("SUBSCRIBE", "channel")
        found.append(server.do("PUBLISH", "channel", b"x" * 2 * LIMIT_BYTES))
        with pytest.raises(ConnectionError):
            client.next_reply()
    found.append(server.log.count("scheduled to be closed ASAP for overcoming of output buffer limits."))
    # The soft limit applies only to clients that stay above it.
    server.ok("CONFIG", "SET", "client-output-buffer-limit", f"normal 0 {LIMIT_BYTES} 60")
    return [*found, sent(server, REQUESTS[0])]


def test_a_client_over_the_hard_limit_is_closed_however_fast_it_reads(launch: Launch) -> None:
    assert outcomes(launch(STARLING)) == outcomes(launch(REDIS_7_0))


def test_a_tiny_limit_lets_small_replies_through(launch: Launch) -> None:
    found = []
    for kind in ("starling", "redis-server"):
        server = launch(kind)
        for limits in ("normal 256 64 60", "normal 1 0 0", "normal 20000 0 0", "normal 30000 0 0"):
            for size_bytes in (100, 16_000, 17_000, 30_000, 60_000):
                server.ok("SET", "value", b"x" * size_bytes)
                server.ok("CONFIG", "SET", "client-output-buffer-limit", limits)
                found.append((kind, limits, size_bytes, sent(server, ((b"GET", b"value"),)) is not None))
                assert server.do("INFO", "server").startswith(b"$")
    half = len(found) // 2
    assert [each[1:] for each in found[:half]] == [each[1:] for each in found[half:]]


FILL = """for i = 1, ARGV[1] do
  local name = string.format('kk%098d', i)
  redis.call('set', name, 1) redis.call('rpush', 'l', name) redis.call('xadd', 'x', i, name, 1)
  redis.call('sadd', 's', name) redis.call('hset', 'h', name, 1) redis.call('zadd', 'z', i, name)
end"""
LARGE_REPLIES = (
    *("KEYS *", "LRANGE l 0 -1", "HGETALL h", "SINTER s s", "ZRANGEBYSCORE z 0 inf", "XRANGE x - +"),
    *("EVAL return(redis.call('keys','*')) 0", "MULTI;LRANGE l 0 -1;EXEC"),
    *("HRANDFIELD h -999999999 WITHVALUES", "SRANDMEMBER s -999999999", "ZRANDMEMBER z -999999999"),
    *("HRANDFIELD none -999999999", "HRANDFIELD h -2", "SRANDMEMBER s -2", "ZRANDMEMBER z -2 WITHSCORES"),
)


def test_one_reply_over_the_hard_limit_closes_the_client(launch: Launch) -> None:
    found: dict[str, dict[object, bool]] = {"starling": {}, "redis-server": {}}
    for kind, is_sent in found.items():
        server = launch(kind)
        for limit_bytes, count in ((1000, 20), (LIMIT_BYTES, 500), (LIMIT_BYTES, 950)):
            server.ok("FLUSHALL")
            server.do("EVAL", FILL, 0, count)
            server.ok("CONFIG", "SET", "client-output-buffer-limit", f"normal {limit_bytes} 0 0")
            for line in LARGE_REPLIES:
                requests = tuple(tuple(each.encode().split()) for each in line.split(";"))
                is_sent[limit_bytes, count, line] = sent(server, requests) is not None
    assert found["starling"] == found["redis-server"]
