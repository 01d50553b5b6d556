"""Sends the same commands from several clients to Starling and to Redis, and compares the replies byte for
byte.
"""

from __future__ import annotations

import re
import selectors
import socket
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass

from starling.protocol.resp.primitives import encode_command
from starling.protocol.resp.types import LATER, NO_REPLY
from starling.tools.lib.errors import WaitTimeoutError
from tests.support.engine_harness import Client, EngineHarness
from tests.support.frames import Incomplete, parse_frame
from tests.support.oracle import Connection, Oracle, to_argv
from tests.support.waiting import until

WAIT_SECONDS_MAX = 10.0
_WAITING = re.compile(rb" flags=\w*b")
LONGER_THAN_ANY_TIMEOUT_MS = 60_000

Arg = bytes | str | int


@dataclass(frozen=True)
class ClientId:
    """A placeholder in a test command's arguments. It is replaced by the CLIENT ID of test client number
    `client`, which differs between Starling and Redis.
    """

    client: int


@dataclass(frozen=True)
class Step:
    """One request, and the index of the client that sends it."""

    client: int
    argv: tuple[Arg | ClientId, ...]


class StarlingClients:
    """The Starling side of a comparison with Redis: several clients of one in-process server."""

    def __init__(self, clients: int, protocol: int, harness: EngineHarness | None = None) -> None:
        self.harness = harness or EngineHarness()
        self.clients = [self.harness.client, *(Client(self.harness) for _ in range(clients - 1))]
        for client in self.clients:
            if protocol == 3:
                client.raw("HELLO", 3)

    def ids(self) -> list[int]:
        return [client.session.id for client in self.clients]

    def is_waiting(self, client: int) -> bool:
        return self.clients[client].session.waiting is not None

    def blocked_requests(self) -> list[list[bytes]]:
        return [waiter.argv for waiter in self.harness.server.waiters]

    def play(self, client: int, argv: list[bytes]) -> list[bytes]:
        """Sends one request and returns the bytes that each client receives as a result."""
        self.harness.clock.now_ms = time.time_ns() // 1_000_000
        mine = self.clients[client]
        reply = mine.call(*argv)
        if reply is not LATER and reply is not NO_REPLY:
            mine.got.append(reply)
        self.harness.server.tracking.flush_invalidations()
        self.harness.server.pubsub.send_deferred()
        return self._take()

    def time_out(self) -> list[bytes]:
        """Advances the clock past all blocking timeouts and returns the bytes that each client receives."""
        self.harness.clock.now_ms += LONGER_THAN_ANY_TIMEOUT_MS
        self.harness.engine.tick()
        return self._take()

    def _take(self) -> list[bytes]:
        return [client.take_pending() for client in self.clients]


class RedisClients:
    """The Redis side of a comparison with Starling: several clients of a real redis-server, plus one
    connection that checks whether they are blocked.
    """

    def __init__(self, oracle: Oracle, clients: int, protocol: int) -> None:
        self._control = Connection(oracle.port)
        self._control.raw("FLUSHALL")
        self._sockets = [socket.create_connection(("127.0.0.1", oracle.port)) for _ in range(clients)]
        self._ids = []
        for each in self._sockets:
            each.sendall(encode_command([b"HELLO", b"%d" % protocol]) + encode_command([b"CLIENT", b"ID"]))
            replies = self._await_frames(each, 2)
            self._ids.append(int(replies.rsplit(b":", 1)[1]))
            each.setblocking(False)

    def _await_frames(self, each: socket.socket, count: int) -> bytes:
        data = b""
        while True:
            data += each.recv(1 << 16)
            try:
                end = 0
                for _ in range(count):
                    _, end = parse_frame(data, end)
                return data
            except Incomplete:
                continue

    def ids(self) -> list[int]:
        return self._ids

    def play(self, client: int, argv: list[bytes], *, answers: bool) -> list[bytes]:
        """Sends one request, waits until it is answered or blocked, and returns what each client received."""
        self._sockets[client].sendall(encode_command(argv))
        got = self._await(client) if answers else self._await_waiting(client)
        # Redis flushes all clients' output before it reads again, so everything has arrived after this PING.
        self._control.raw("PING")
        return [early + self._drain(each) for early, each in zip(got, self._sockets, strict=True)]

    def _await(self, client: int) -> list[bytes]:
        got = [b""] * len(self._sockets)
        with selectors.DefaultSelector() as selector:
            selector.register(self._sockets[client], selectors.EVENT_READ)
            if not selector.select(WAIT_SECONDS_MAX):
                raise TimeoutError("the real server does not answer")
        got[client] = self._drain(self._sockets[client])
        return got

    def _await_waiting(self, client: int) -> list[bytes]:
        listing = ("CLIENT", "LIST", "ID", self._ids[client])
        until(
            "the real server's client to block",
            lambda: _WAITING.search(self._control.raw(*listing)),
            WAIT_SECONDS_MAX,
        )
        return [b""] * len(self._sockets)

    def time_out(self, waiting: Sequence[int]) -> list[bytes]:
        """Waits for the blocked clients to time out and returns the bytes that each client received."""
        got = [b""] * len(self._sockets)
        for client in waiting:
            got[client] = self._await(client)[client]
        return got

    def _drain(self, each: socket.socket) -> bytes:
        data = b""
        try:
            while piece := each.recv(1 << 16):
                data += piece
        except BlockingIOError:
            pass
        return data

    def close(self) -> None:
        for each in self._sockets:
            each.close()
        self._control.close()


def compare_with_redis(
    oracle: Oracle,
    steps: Sequence[Step],
    *,
    clients: int = 3,
    protocol: int = 2,
    times_out: bool = False,
    harness: EngineHarness | None = None,
    before_step: Callable[[Step], bool] = lambda _step: False,
    is_corrected: Callable[..., bool] = lambda *_: False,
    own_errors: tuple[bytes, ...] = (),
) -> list[tuple[list[bytes], bytes]]:
    """Sends each step (a command and the client that sends it) to an empty Starling and an empty Redis, and
    returns each request with its reply.

    Raises AssertionError at the first difference in what any client receives. Steps of a blocked client are
    skipped, as are steps for which `before_step` returns True. With `times_out`, the clients still blocked at
    the end must have short timeouts, and their timeout replies are compared too.

    The comparison ends without an error at a difference that `is_corrected(the requests of the
    blocked clients, our bytes, their bytes)` explains. A request that Starling refuses with one of
    `own_errors` is not sent to Redis.
    """
    ours, theirs = StarlingClients(clients, protocol, harness), RedisClients(oracle, clients, protocol)
    transcript: list[str] = []
    played: list[tuple[list[bytes], bytes]] = []
    try:
        for step in steps:
            if before_step(step) or ours.is_waiting(step.client):
                continue
            transcript.append(f"{step.client}: {' '.join(map(str, step.argv))}")
            blocked = ours.blocked_requests()
            mine = ours.play(step.client, _request(step, ours.ids()))
            if mine[step.client].startswith(own_errors):
                continue
            request = _request(step, theirs.ids())
            try:
                others = theirs.play(step.client, request, answers=bool(mine[step.client]))
            except (TimeoutError, WaitTimeoutError) as error:
                raise AssertionError("\n".join([*transcript, str(error)])) from None
            if mine != others and is_corrected(blocked, mine, others):
                return played
            assert _same(request, mine, others), "\n".join(
                [f"RESP{protocol}, after", *transcript, f"ours   {mine}", f"theirs {others}"]
            )
            played.append((request, mine[step.client]))
        waiting = [client for client in range(clients) if ours.is_waiting(client)]
        if times_out:
            assert ours.time_out() == theirs.time_out(waiting), "\n".join([*transcript, "time runs out"])
    finally:
        theirs.close()
    return played


def _same(request: list[bytes], ours: list[bytes], theirs: list[bytes]) -> bool:
    """Returns whether Starling's and Redis's replies are equal, ignoring order where Redis guarantees
    none.
    """
    if ours == theirs or not _is_unordered([arg.upper() for arg in request[:2]]):
        return ours == theirs
    lines = [[sorted(each.split(b"\r\n")) for each in got] for got in (ours, theirs)]
    return lines[0] == lines[1]


def _is_unordered(args: list[bytes]) -> bool:
    """Returns whether Starling and Redis may send a command's output in a different order.

    PUBSUB lists channels in hash table order. For PEXPIREAT, a client that is notified of its own writes gets
    both a reply and a notification. Redis sends the reply first, and Starling may not.
    """
    return args in ([b"PUBSUB", b"CHANNELS"], [b"PUBSUB", b"SHARDCHANNELS"]) or args[0] == b"PEXPIREAT"


def _request(step: Step, ids: list[int]) -> list[bytes]:
    return to_argv(tuple(ids[arg.client] if isinstance(arg, ClientId) else arg for arg in step.argv))
