"""Kills a node at random moments under write load, and checks the guarantee of `appendfsync` after a restart.

STARLING_CRASHES sets the number of kills for each policy.
"""

from __future__ import annotations

import os
import random
import threading
import time
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

import pytest
from redis import Redis
from redis.backoff import NoBackoff
from redis.exceptions import ConnectionError as RedisConnectionError
from redis.retry import Retry

from starling.testing import Server
from tests.e2e.cluster import SERVER_VARIABLE
from tests.support.connecting import USES_TLS
from tests.support.waiting import until

pytestmark = pytest.mark.e2e

CRASHES_VARIABLE = "STARLING_CRASHES"
ROUNDS = int(os.environ.get(CRASHES_VARIABLE, "3"))
WRITERS = 4
LOSS_S_MAX = 2.0


class Writer(threading.Thread):
    """A client thread that RPUSHes consecutive numbers to its own Redis list, singly and in MULTI/EXEC pairs,
    until the server dies.
    """

    def __init__(self, server: Server, name: str) -> None:
        super().__init__()
        self.key = name
        self.acknowledged: list[float] = []
        """The time at which the server acknowledged each RPUSH, indexed by the pushed number."""
        self._client = server.client(socket_timeout=30, retry=Retry(NoBackoff(), 0))

    def run(self) -> None:
        with self._client as client, suppress(RedisConnectionError, OSError):
            while True:
                self._write(client)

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


@pytest.fixture
def crashing(policy: str, tmp_path: Path) -> Iterator[Server]:
    aof = {"appendonly": "yes", "appendfsync": policy, "auto-aof-rewrite-min-size": "64kb"}
    with Server(tmp_path, tls=USES_TLS, server=os.environ.get(SERVER_VARIABLE, ""), directives=aof) as server:
        yield server


@pytest.mark.timeout(300 + 10 * ROUNDS)
@pytest.mark.parametrize("policy", ["always", "everysec"])
@pytest.mark.portable
def test_acknowledged_writes_survive_kill_9(crashing: Server, policy: str) -> None:
    choice = random.Random(policy)
    earlier: dict[str, int] = {}
    for round_number in range(ROUNDS):
        writers = [Writer(crashing, f"{round_number}:{number}") for number in range(WRITERS)]
        killed_s = _kill_under_load(crashing, writers, choice.uniform(0.0, 0.7))
        crashing.restart()
        with crashing.client(socket_timeout=30) as client:
            # Keys that survived one kill must survive the next. Then delete them, to keep loading fast.
            assert {key: client.llen(key) for key in earlier} == earlier
            client.delete("none", *earlier)
            earlier = {writer.key: _examine(client, writer, policy, killed_s) for writer in writers}


def _kill_under_load(crashing: Server, writers: list[Writer], delay_s: float) -> float:
    """Starts the writer threads, and kills the server `delay_s` after each has had some writes acknowledged.
    Returns the time of the kill.
    """
    for writer in writers:
        writer.start()
    until("some writes", lambda: all(len(writer.acknowledged) > 20 for writer in writers))
    time.sleep(delay_s)
    killed_s = time.monotonic()  # kill() also waits for the exit, which is slow on a busy machine.
    crashing.kill()
    for writer in writers:
        writer.join()
    return killed_s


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
