"""Kills primaries under write load and finds the acknowledged writes that were lost."""

from __future__ import annotations

import random
import time
from collections.abc import Callable
from dataclasses import dataclass, field
from functools import partial

from redis.cluster import RedisCluster
from redis.exceptions import RedisError

from starling.tools.admin.client import ServerError, UnreachableError
from starling.tools.admin.members.form import view
from starling.tools.admin.nodes.topology import Member
from tests.e2e.cluster import RunningCluster
from tests.e2e.load import BackgroundClients
from tests.e2e.scenarios import key_of_slot
from tests.support.waiting import until

WRITERS = 4
KEYS = 30


class SetWriters(BackgroundClients):
    """A context manager whose threads add unique members to sets and record the acknowledged ones.

    SADD is idempotent, so the clients may retry freely.
    """

    def __init__(self, connect: Callable[[], RedisCluster]) -> None:
        super().__init__(connect, *(partial(self._write, number) for number in range(WRITERS)))
        self.acknowledged: list[set[str]] = [set() for _ in range(WRITERS)]
        self.refused = 0

    @property
    def count(self) -> int:
        """The number of acknowledged writes."""
        return sum(map(len, self.acknowledged))

    def wait_for(self, count: int, timeout_s: float = 60.0) -> None:
        """Waits until `count` more writes have been acknowledged."""
        due = self.count + count
        until(f"{count} more writes", lambda: self.count >= due, timeout_s)

    def _write(self, number: int, client: RedisCluster) -> None:
        mine, choice = self.acknowledged[number], random.Random(number)
        tried = 0
        while not self._stopping.is_set():
            tried += 1
            member = f"{choice.randrange(KEYS)}:{number}.{tried}"
            try:
                client.sadd(f"additions:{member.partition(':')[0]}", member)
            except (RedisError, OSError):
                self.refused += 1
                time.sleep(0.01)
            else:
                mine.add(member)
        client.close()

    def lost(self) -> set[str]:
        """Returns the set members whose SADD was acknowledged but that are missing. Call it after the writer
        threads have stopped.
        """
        client = self._connect()
        found: set[str] = set()
        for number in range(KEYS):
            members = client.smembers(f"additions:{number}")
            found |= {each.decode() if isinstance(each, bytes) else each for each in members}
        client.close()
        return set().union(*self.acknowledged) - found


@dataclass
class Failovers:
    """The result of killing several primaries: the time until each one's replica took over, and the lost
    writes.
    """

    takeovers_s: list[float] = field(default_factory=list)
    acknowledged: int = 0
    refused: int = 0
    lost: set[str] = field(default_factory=set)


def kill_primaries(
    cluster: RunningCluster, rounds: int, seed: int = 0, report: Callable[[str], None] = lambda _: None
) -> Failovers:
    """Kills a random primary under load, `rounds` times.

    After each failover, it restarts the node and waits until the cluster is healthy.
    """
    choice, found = random.Random(seed), Failovers()
    with SetWriters(cluster.redis) as writers:
        for number in range(1, rounds + 1):
            until("every shard to take writes", lambda: takes_writes(cluster), 60)
            writers.wait_for(200)
            took_s = kill_one(cluster, choice.choice(cluster.primaries()))
            found.takeovers_s.append(took_s)
            report(f"kill {number}: the replica answered after {took_s:.2f} s, {writers.count} acknowledged")
    found.acknowledged, found.refused = writers.count, writers.refused
    found.lost = writers.lost()
    return found


def kill_one(cluster: RunningCluster, primary: Member) -> float:
    """Kills a primary and restarts it as a replica. Returns the seconds until its successor answered."""
    successor = cluster.replica_of(primary)
    port, successor_port = primary.address[1], successor.address[1]
    key = key_of_slot(cluster.client(successor_port), primary.slots)
    started_s = time.monotonic()
    cluster.kill(port)
    until("the replica to answer", lambda: _answers(cluster, successor_port, key), 60)
    took_s = time.monotonic() - started_s
    cluster.restart(port)
    until(
        "the killed node to be a replica",
        lambda: view(cluster.client(port))[0].primary_id == successor.id,
        60,
    )
    cluster.wait_until_ok(60)
    return took_s


def takes_writes(cluster: RunningCluster) -> bool:
    """Returns whether every primary accepts a SET. The test waits for this before the next kill, because a
    primary that rejects writes may have no in-sync replica to take over.
    """
    for primary in cluster.primaries():
        client = cluster.client(primary.address[1])
        try:
            client.call("SET", key_of_slot(client, primary.slots), "taken")
        except (ServerError, UnreachableError):
            return False
    return True


def _answers(cluster: RunningCluster, port: int, key: str) -> bool:
    try:
        cluster.client(port).call("GET", key)
    except (ServerError, UnreachableError):
        return False
    return True
