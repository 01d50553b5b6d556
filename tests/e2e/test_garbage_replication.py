"""Tests a node whose primary or replica sends garbage.

Its data and files must not change, its log must give the reason, and real replication must work afterwards.
"""

from __future__ import annotations

import contextlib
import random
import socket
from collections.abc import Iterator
from functools import partial
from pathlib import Path

import pytest
import redis

from starling.protocol.rdb.file_records import KeyRecord
from starling.tools.lib.client.waiting import wait_until
from tests.support import connecting
from tests.support.listener import Listener
from tests.support.process import Process, Start, ready
from tests.support.rdb_files import DatabaseRecord, encode_file
from tests.support.waiting import until

NOT_SYNCED = redis.BusyLoadingError, redis.exceptions.MasterDownError
pytestmark = pytest.mark.e2e
ID = b"a" * 40
FULL = b"+FULLRESYNC " + ID + b" 7\r\n"
MARK = b"m" * 40


def rdb_file() -> bytes:
    """Returns a valid RDB file with one key that the node under test does not have."""
    keys = [KeyRecord(0, b"other", b"value")]
    return b"".join(encode_file([DatabaseRecord(0, 1, 0, keys)], {}))


def flipped(data: bytes) -> bytes:
    at = len(data) // 2
    return data[:at] + bytes((data[at] ^ 1,)) + data[at + 1 :]


class FakePrimary(Listener):
    """A fake primary. It completes the handshake, answers PSYNC with `answer`, and closes the connection."""

    def __init__(self) -> None:
        self.greeting = b"+PONG\r\n"
        self.answer = b""
        super().__init__(self._serve)

    def _serve(self, connection: socket.socket) -> None:
        with connecting.accepted(connection) as primary:
            self._talk(primary)

    def _talk(self, connection: socket.socket) -> None:
        data = b""
        while b"PSYNC" not in data:
            got = connection.recv(1 << 16)
            if not got:
                return
            data += got
            if b"PING" in got:
                connection.sendall(self.greeting)
            connection.sendall(b"+OK\r\n" * got.count(b"REPLCONF"))
        connection.sendall(self.answer)
        connection.shutdown(socket.SHUT_WR)
        while connection.recv(1 << 16):
            pass


@pytest.fixture
def fake_primary() -> Iterator[FakePrimary]:
    with contextlib.closing(FakePrimary()) as made:
        yield made


CASES = {
    "an invalid reply to PING": (b"nonsense\r\n", b"", "Error reply to PING from master: 'nonsense'"),
    "random bytes": (b"+PONG\r\n", random.Random(1).randbytes(70_000), None),
    "an invalid reply to PSYNC": (b"+PONG\r\n", b"+MAYBE later\r\n", None),
    "an answer without an offset": (b"+PONG\r\n", b"+FULLRESYNC " + ID + b"\r\n", None),
    "no length": (b"+PONG\r\n", FULL + b"$many\r\n", None),
    "a command instead of a snapshot": (b"+PONG\r\n", FULL + b"*1\r\n$4\r\nPING\r\n", None),
    "a snapshot that is junk": (b"+PONG\r\n", FULL + b"$400\r\n" + b"junk" * 100, "Failed trying to load"),
    "a snapshot cut short": (b"+PONG\r\n", FULL + b"$%d\r\n" % len(rdb_file()) + rdb_file()[:-20], None),
    "a snapshot with a flipped bit": (
        b"+PONG\r\n",
        FULL + b"$%d\r\n" % len(rdb_file()) + flipped(rdb_file()),
        "Failed trying",
    ),
    "a streamed snapshot with a flipped bit": (
        *(b"+PONG\r\n", FULL + b"$EOF:" + MARK + b"\r\n" + flipped(rdb_file()) + MARK),
        "Failed trying to load",
    ),
    "a streamed snapshot without its end": (
        b"+PONG\r\n",
        FULL + b"$EOF:" + MARK + b"\r\n" + rdb_file(),
        None,
    ),
    "an invalid command stream": (b"+PONG\r\n", b"+CONTINUE\r\n\xff\xfe\0junk\r\n", None),
}
"""The invalid replies that the fake primary sends. Each case has its reply to PING, its reply to PSYNC, and
the text that the replica must log (None for any warning).
"""


@pytest.mark.parametrize("load", ["disabled", "swapdb"])
@pytest.mark.portable
def test_a_primary_that_sends_garbage(
    start: Start, tmp_path: Path, fake_primary: FakePrimary, load: str
) -> None:
    process, client = ready(start, "--dir", str(tmp_path), "--repl-diskless-load", load)
    client.set("kept", "value")
    client.save()
    before = (tmp_path / "dump.rdb").read_bytes()
    for name, (fake_primary.greeting, fake_primary.answer, logged_text) in CASES.items():
        logged = len(process.lines)
        client.replicaof("127.0.0.1", fake_primary.port)
        wait_until(f"{name} to be logged", partial(missing_warning, process, logged, logged_text), 20.0)
        client.replicaof("NO", "ONE")
        assert client.get("kept") == "value", name
        assert client.dbsize() == 1, name
        assert {each.name: each.read_bytes() for each in tmp_path.iterdir()} == {"dump.rdb": before}, name
    assert process.process.poll() is None
    check_replication(start, client, tmp_path)


def missing_warning(process: Process, at: int, text: str | None) -> str:
    """Returns "" if the node has logged a warning that contains `text` since line `at`. Otherwise it returns
    the lines logged since then, for wait_until()'s timeout message.
    """
    lines = [line for line in process.lines[at:] if " # " in line]
    wanted = [line for line in lines if text is None or text in line]
    return "" if wanted else str(process.lines[at:])


def check_replication(start: Start, client: redis.Redis, folder: Path) -> None:
    """Asserts that the node can replicate from a real primary."""
    _, real = ready(start, folder=folder / "real")
    real.set("other", "real")
    client.replicaof("127.0.0.1", real.connection_pool.connection_kwargs["port"])
    until("the full sync", lambda: client.get("other") == "real", despite=NOT_SYNCED)
    real.close()
    client.close()


REQUESTS = (
    b"PSYNC\r\n",
    b"PSYNC ? many\r\n",
    b"PSYNC " + ID + b" -99999999999999999999\r\n",
    b"PSYNC ? -1\r\n\xff\xfe\0junk\r\n",
    b"SYNC\r\n*-5\r\n$9999999999\r\n",
    b"REPLCONF ACK many\r\nREPLCONF listening-port x\r\nREPLCONF capa\r\nREPLCONF nosuch thing\r\n",
    b"PSYNC ? -1\r\nREPLCONF ACK 99999999999\r\nSET kept stolen\r\n",
    b"PSYNC ? -1\r\n" + b"x" * 100_000,
)


@pytest.mark.portable
def test_replicas_that_send_garbage(start: Start, tmp_path: Path) -> None:
    process, client = ready(start, "--dir", str(tmp_path))
    client.set("kept", "value")
    port = client.connection_pool.connection_kwargs["port"]
    generator = random.Random(3)
    for request in (*REQUESTS, *(b"PSYNC ? -1\r\n" + generator.randbytes(500) for _ in range(10))):
        connecting.exchange(port, request)
        assert client.get("kept") == "value", request[:50]
    until("all of them to be gone", lambda: not client.info("replication")["connected_slaves"])
    assert process.process.poll() is None
    _, replica = ready(start, folder=tmp_path / "replica")
    replica.replicaof("127.0.0.1", port)
    until("the full sync", lambda: replica.get("kept") == "value", despite=NOT_SYNCED)
    replica.close()
    client.close()
