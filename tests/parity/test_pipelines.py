"""Compares pipelines with redis-server on real processes, including the pushes between their replies."""

from __future__ import annotations

import re
from collections.abc import Iterator

import pytest

from tests.support.oracle import Connection, Oracle
from tests.support.server_process import STARLING, ServerProcess
from tests.support.waiting import until

pytestmark = pytest.mark.parity

EXPIRED_KEY = ("SET k v PX 100 | GET k | DEBUG SLEEP 0.12",)
"""A pipeline after which the client has read key "k", and the key has expired but is not yet deleted."""


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerProcess]:
    with ServerProcess(STARLING, tmp_path_factory.mktemp("node")) as started:
        yield started


def play(port: int, parts: tuple[str, ...]) -> list[bytes]:
    """Sends each string in `parts` to the server as one pipeline, in which `|` separates the requests.
    Returns the bytes received for each pipeline.
    """
    control, client = Connection(port), Connection(port, protocol=3)
    for request in ("FLUSHALL", "DEBUG SET-ACTIVE-EXPIRE 0", "CONFIG SET tracking-table-max-keys 1000"):
        assert control.raw(*request.split()) == b"+OK\r\n"
    got = [client.pipeline([word.encode().split() for word in part.split("|")]) for part in parts]
    control.raw("DEBUG", "SET-ACTIVE-EXPIRE", 1)
    control.close()
    client.close()
    return got


@pytest.mark.parametrize(
    "parts",
    [
        ("CLIENT REPLY SKIP | CLIENT REPLY ON",),
        ("CLIENT REPLY SKIP | CLIENT REPLY SKIP | CLIENT REPLY ON | PING | PING",),
        ("CLIENT REPLY SKIP | CLIENT REPLY SKIP | PING | PING | PING",),
        ("CLIENT REPLY OFF | CLIENT REPLY SKIP | PING | CLIENT REPLY ON | PING",),
        ("CLIENT REPLY SKIP | CLIENT REPLY OFF | PING | CLIENT REPLY ON | PING",),
        ("CLIENT REPLY SKIP | CLIENT REPLY OTHER | PING",),
        ("MULTI | CLIENT REPLY SKIP | CLIENT REPLY ON | EXEC | PING",),
        ("CLIENT TRACKING ON | GET k | SET k 1 | PING | PING",),
        ("CLIENT TRACKING ON | MULTI | GET k | SET k 1 | GET k | EXEC | PING",),
        ("CLIENT TRACKING ON | GET k | FLUSHALL | PING",),
        ("CLIENT TRACKING ON | GET k | EVAL redis.call('set','k',1) 0 | PING",),
        ("CLIENT TRACKING ON | GET k | CLIENT REPLY SKIP | SET k 1 | PING",),
        ("CLIENT TRACKING ON", *EXPIRED_KEY, "GET k | PING"),
        ("CLIENT TRACKING ON", *EXPIRED_KEY, "EXISTS k | PING"),
        ("CLIENT TRACKING ON", *EXPIRED_KEY, "SET k 1 | PING"),
        ("CLIENT TRACKING ON", *EXPIRED_KEY, "MULTI | GET k | PING | EXEC | PING"),
        ("CLIENT TRACKING ON NOLOOP", *EXPIRED_KEY, "GET k | PING"),
        (*EXPIRED_KEY, "WATCH k | FLUSHDB | MULTI | PING | EXEC"),
        (*EXPIRED_KEY, "WATCH k | FLUSHALL | SET k 1 | MULTI | PING | EXEC"),
        (*EXPIRED_KEY, "WATCH k | SWAPDB 0 1 | MULTI | PING | EXEC"),
        (*EXPIRED_KEY, "SELECT 1 | WATCH k | SWAPDB 0 1 | MULTI | PING | EXEC"),
        (*EXPIRED_KEY, "WATCH k | SET k 1 | FLUSHDB | MULTI | PING | EXEC"),
        (*EXPIRED_KEY, "SET k 1 | WATCH k | FLUSHDB | MULTI | PING | EXEC"),
    ],
    ids=" then ".join,
)
def test_replies_and_pushes(oracle: Oracle, node: ServerProcess, parts: tuple[str, ...]) -> None:
    assert play(node.port, parts) == play(oracle.port, parts)


@pytest.mark.parametrize(
    "parts",
    [
        ("CONFIG SET tracking-table-max-keys 1 | CLIENT TRACKING ON | MGET a b c | PING | PING",),
        ("CLIENT TRACKING ON | MGET a b c | CONFIG SET tracking-table-max-keys 1 | PING | PING",),
    ],
)
def test_the_tracking_table_is_trimmed_before_the_next_request(
    oracle: Oracle, node: ServerProcess, parts: tuple[str, ...]
) -> None:
    """Once tracking-table-max-keys is exceeded, the invalidations must arrive at the same point as with
    Redis. Their key names are masked, because Redis evicts tracked keys at random.
    """
    ours, theirs = (re.sub(rb"\b[abc]\b", b"?", b"".join(play(each.port, parts))) for each in (node, oracle))
    assert ours == theirs
    assert ours.count(b"invalidate") == 2


def paused_client_info(port: int) -> list[tuple[bytes, ...]]:
    """Sends a SET during CLIENT PAUSE WRITE. Returns the sender's CLIENT LIST fields while it is paused, the
    reply to SET, and the fields after CLIENT UNPAUSE.
    """
    control, client = Connection(port), Connection(port)
    number = client.call("CLIENT", "ID").text.decode()
    control.raw("CLIENT", "PAUSE", 100_000, "WRITE")
    client._socket.sendall(b"SET k v\r\n")
    until("the client to wait", lambda: b"\r\nblocked_clients:1\r\n" in control.raw("INFO", "clients"))
    seen = [control.raw("CLIENT", "LIST", "ID", number)]
    control.raw("CLIENT", "UNPAUSE")
    seen += [client.next_reply(), control.raw("CLIENT", "LIST", "ID", number)]
    control.close()
    client.close()
    return [tuple(re.findall(rb"\b(?:flags|multi|argv-mem|cmd)=\S+", each)) or (each,) for each in seen]


def test_a_paused_client_is_a_blocked_one(oracle: Oracle, node: ServerProcess) -> None:
    assert paused_client_info(node.port) == paused_client_info(oracle.port)


@pytest.mark.parametrize(
    "request_", ["GET", "NOSUCH", "CLIENT NOSUCH", "MULTI | INCR n", "MULTI | PING | EXEC"]
)
def test_client_list_shows_the_last_command_even_if_it_failed(
    oracle: Oracle, node: ServerProcess, request_: str
) -> None:
    seen = []
    for port in (node.port, oracle.port):
        control, client = Connection(port), Connection(port)
        number = client.call("CLIENT", "ID").text.decode()
        for each in request_.split("|"):
            client.raw(*each.split())
        seen.append(
            re.findall(rb"\b(?:flags|multi|argv-mem|cmd)=\S+", control.raw("CLIENT", "LIST", "ID", number))
        )
        control.close()
        client.close()
    assert seen[0] == seen[1]
