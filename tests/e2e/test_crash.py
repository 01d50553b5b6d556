"""Kills a node at random moments under write load, and checks the guarantee of `appendfsync` after a restart.

STARLING_CRASHES sets the number of kills for each policy.
"""

from __future__ import annotations

import os
import random
import signal
import subprocess
import threading
import time
from collections.abc import Iterator
from pathlib import Path

import pytest
from redis import Redis
from redis.backoff import NoBackoff
from redis.exceptions import ConnectionError as RedisConnectionError
from redis.exceptions import RedisError
from redis.retry import Retry

from starling.tools.admin.common.waiting import wait_until
from starling.tools.up.ports import free_port
from tests.e2e.cluster import server_command
from tests.support import connecting

pytestmark = [pytest.mark.e2e, pytest.mark.xdist_group("e2e")]

CRASHES_VARIABLE = "STARLING_CRASHES"
ROUNDS = int(os.environ.get(CRASHES_VARIABLE, "3"))
WRITERS = 4
LOSS_S_MAX = 2.0


class Crashing:
    """A server that can be killed and restarted in the same folder."""

    def __init__(self, folder: Path, policy: str) -> None:
        self.port = free_port()
        self._command = [
            *(*server_command(), *connecting.server_args(self.port), "--dir", str(folder), "--save", ""),
            *("--appendonly", "yes", "--appendfsync", policy, "--auto-aof-rewrite-min-size", "64kb"),
        ]
        self._folder = folder
        self._process: subprocess.Popen[bytes] | None = None

    def start(self) -> None:
        """Starts the server and waits until it answers."""
        with (self._folder / "log").open("ab") as log:
            self._process = subprocess.Popen(self._command, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        wait_until("the server to answer", self._not_ready, 30.0)

    def _not_ready(self) -> str:
        assert self._process is not None
        assert self._process.poll() is None, (self._folder / "log").read_text()[-2000:]
        try:
            with self.client() as client:
                client.ping()
        except RedisError as error:
            return str(error)
        return ""

    def client(self) -> Redis:
        """Returns a client that does not retry."""
        tls = connecting.for_redis_py(connecting.certificates())
        return Redis(port=self.port, socket_timeout=30, retry=Retry(NoBackoff(), 0), **tls)

    def kill(self) -> None:
        """Kills the server with SIGKILL."""
        if self._process is not None:
            self._process.send_signal(signal.SIGKILL)
            self._process.wait()
            self._process = None


class Writer(threading.Thread):
    """A client thread that RPUSHes consecutive numbers to its own Redis list, singly and in MULTI/EXEC pairs,
    until the server dies.
    """

    def __init__(self, server: Crashing, name: str) -> None:
        super().__init__()
        self.key = name
        self.acknowledged: list[float] = []
        """The time at which the server acknowledged each RPUSH, indexed by the pushed number."""
        self._server = server

    def run(self) -> None:
        with self._server.client() as client:
            try:
                while True:
                    self._write(client)
            except (RedisConnectionError, OSError):
                return

    def _write(self, client: Redis) -> None:
        number = len(self.acknowledged)
        if number % 10:
            client.rpush(self.key, number)
            self.acknowledged.append(time.monotonic())
            return
        with client.pipeline(transaction=True) as pipe:
            pipe.rpush(self.key, number)
            pipe.rpush(self.key, number + 1)
            pipe.execute()
        self.acknowledged += [time.monotonic()] * 2


@pytest.fixture(params=["always", "everysec"])
def server(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[tuple[str, Crashing]]:
    made = Crashing(tmp_path, request.param)
    yield request.param, made
    made.kill()


@pytest.mark.timeout(300 + 10 * ROUNDS)
def test_acknowledged_writes_survive_kill_9(server: tuple[str, Crashing]) -> None:
    policy, crashing = server
    choice = random.Random(policy)
    crashing.start()
    earlier: dict[str, int] = {}
    for round_number in range(ROUNDS):
        writers = [Writer(crashing, f"{round_number}:{number}") for number in range(WRITERS)]
        killed_s = _kill_under_load(crashing, writers, choice.uniform(0.0, 0.7))
        crashing.start()
        with crashing.client() as client:
            # Keys that survived one kill must survive the next. Then delete them, to keep loading fast.
            assert {key: client.llen(key) for key in earlier} == earlier
            client.delete("none", *earlier)
            earlier = {writer.key: _examine(client, writer, policy, killed_s) for writer in writers}


def _kill_under_load(crashing: Crashing, writers: list[Writer], delay_s: float) -> float:
    """Starts the writer threads, and kills the server `delay_s` after each has had some writes acknowledged.
    Returns the time of the kill.
    """
    for writer in writers:
        writer.start()
    wait_until("some writes", lambda: _few(writers), 30.0)
    time.sleep(delay_s)
    crashing.kill()
    killed_s = time.monotonic()
    for writer in writers:
        writer.join()
    return killed_s


def _few(writers: list[Writer]) -> str:
    fewest = min(len(writer.acknowledged) for writer in writers)
    return "" if fewest > 20 else f"only {fewest}"


def _examine(client: Redis, writer: Writer, policy: str, killed_s: float) -> int:
    """Checks the Redis list that one writer thread filled before the crash, and returns its length.

    The list must have no gaps and no half transaction, and may lack only those acknowledged writes that the
    `appendfsync` policy allows it to lose.
    """
    found = [int(number) for number in client.lrange(writer.key, 0, -1)]
    assert found == list(range(len(found)))
    assert len(found) <= len(writer.acknowledged) + 2
    assert len(found) >= len(writer.acknowledged) or found[-1] % 10 != 0, "half a transaction"
    lost_s = [killed_s - at_s for at_s in writer.acknowledged[len(found) :]]
    if policy == "always":
        assert not lost_s
    assert all(before_s < LOSS_S_MAX for before_s in lost_s)
    return len(found)
