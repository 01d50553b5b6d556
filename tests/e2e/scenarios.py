"""Test routines that reshard a cluster, or kill, restart or pause its nodes, and record the effects.

The tests run short versions, and `tests.e2e.marathon` runs long ones.
"""

from __future__ import annotations

import random
import signal
import time
from collections.abc import Sequence
from contextlib import ExitStack, closing, suppress
from dataclasses import dataclass, field

from starling.protocol.keyslot import SLOTS
from starling.testing import Writes
from starling.tools.lib.client.connection import Client
from starling.tools.lib.errors import AdminError
from starling.tools.lib.nodes.topology import Member, view
from starling.tools.testing.node import key_in
from tests.e2e.cluster import RunningCluster
from tests.e2e.load import Load, LoadStats
from tests.support.waiting import repeating, until


def reshard_there_and_back(cluster: RunningCluster, slots: int) -> tuple[LoadStats, dict[str, float]]:
    """`starling reshard` moves slots and `redis-cli --cluster reshard` moves them back, under load."""
    source, target = cluster.primaries()[:2]
    with Load(cluster.redis) as load:
        load.wait_for_writes(100)
        args = ["--from", source.id, "--to", target.id, "--slots", str(slots)]
        cluster.starling("reshard", cluster.address, *args, "--yes")
        load.wait_for_writes(100)
        args = ["--cluster-from", target.id, "--cluster-to", source.id, "--cluster-slots", str(slots)]
        cluster.redis_cli("--cluster", "reshard", cluster.address, *args, "--cluster-yes")
        load.wait_for_writes(100)
    return load.stats, load.lost()


@dataclass
class Kill:
    """The timings of one `kill -9` of a primary."""

    port: int
    successor_port: int
    at_s: float
    takeover_s: float
    """Seconds from the kill until the replica served."""
    healthy_s: float
    """Seconds from the kill until every running node reported cluster_state:ok."""


@dataclass
class Kills:
    """The result of killing several primaries under load: the failover times, client statistics and lost
    writes.
    """

    kills: list[Kill] = field(default_factory=list)
    stats: LoadStats = field(default_factory=LoadStats)
    lost_s: list[float] = field(default_factory=list)
    """For each lost write, the seconds between its acknowledgement and the next kill."""
    wrongly_lost: list[str] = field(default_factory=list)
    """The lost keys whose write had reached the replica before a kill, or came after the failover."""


def kill_primaries(cluster: RunningCluster, rounds: int, seed: int = 0) -> Kills:
    """Kills a random primary under load, waits for the failover and restarts it as a replica, `rounds`
    times.
    """
    choice, found, unsafe_spans = random.Random(seed), Kills(), []
    with Load(cluster.redis) as load:
        for _ in range(rounds):
            load.wait_for_writes(100)
            victim, replicated_s = choice.choice(cluster.primaries()), time.monotonic()
            marker = [("SET", key_in(victim.slots), "marker"), ("WAIT", 1, 1000)]
            client = cluster.client(victim.address[1])
            until("the replica's ack", lambda client=client, marker=marker: client.call_all(marker)[1])
            found.kills.append(kill := kill_one(cluster, victim))
            unsafe_spans.append((replicated_s, kill.at_s + kill.takeover_s))
    found.stats, lost = load.stats, load.lost()
    killed_s = [kill.at_s for kill in found.kills]
    found.lost_s = [min((k - at_s for k in killed_s if k >= at_s), default=-1.0) for at_s in lost.values()]
    found.wrongly_lost = [
        key for key, at_s in lost.items() if not any(first <= at_s <= last for first, last in unsafe_spans)
    ]
    return found


def kill_one(cluster: RunningCluster, primary: Member, *, with_write: bool = True) -> Kill:
    """Kills a primary, and restarts it as a replica once its successor serves a write, or else a read."""
    successor = cluster.replica_of(primary)
    port, successor_port = primary.address[1], successor.address[1]
    key = key_in(primary.slots)
    started_s = time.monotonic()
    cluster.kill(port)
    request = ("SET", key, "taken over") if with_write else ("GET", key)
    until("the replica", lambda: cluster.client(successor_port).call_all([request]), despite=AdminError)
    takeover_s = time.monotonic() - started_s
    cluster.wait_for_state_ok()
    healthy_s = time.monotonic() - started_s
    cluster.restart(port)
    until("the killed node to be a replica", lambda: cluster.myself(port).primary_id == successor.id)
    cluster.wait_until_ok(60)
    return Kill(port, successor_port, started_s, takeover_s, healthy_s)


def kill_under_writers(
    cluster: RunningCluster, slots: Sequence[int], between: int = 200
) -> tuple[Writes, list[Kill]]:
    """Kills the primary of each slot in turn, `between` writes apart. Four clients write to all shards."""

    def wait_for_writable() -> None:
        # A primary that rejects writes may have no in-sync replica to take over.
        def is_writable(primary: Member) -> bool:
            return cluster.client(primary.address[1]).call("SET", key_in(primary.slots), 1) == b"OK"

        until("writable shards", lambda: all(map(is_writable, cluster.primaries())), despite=AdminError)

    kills, shares = [], [set(range(first, SLOTS, 4)) for first in range(4)]
    with Writes(cluster.redis, shares, wait_for_writable) as writes:
        for slot in slots:
            wait_for_writable()
            until("more writes", lambda due=writes.acknowledged + between: writes.acknowledged >= due)
            primary = next(each for each in cluster.primaries() if slot in each.slots)
            kills.append(kill_one(cluster, primary, with_write=False))
    return writes, kills


def restart(cluster: RunningCluster, ports: Sequence[int]) -> tuple[LoadStats, dict[str, float]]:
    """Restarts the nodes one at a time with SIGTERM under load, waiting for a healthy cluster after each."""
    with Load(cluster.redis) as load:
        for port in ports:
            load.wait_for_writes(100)
            cluster.terminate(port)
            cluster.restart(port)
            cluster.wait_until_ok()
        load.wait_for_writes(100)
    return load.stats, load.lost()


class OwnershipMonitor(ExitStack):
    """A context manager that polls every node's slot ownership and records violations.

    Two primaries may briefly both claim a slot, but never in the same config epoch. A node that has seen a
    higher epoch for a slot must never return to a lower one.
    """

    def __init__(self, cluster: RunningCluster) -> None:
        super().__init__()
        addresses, access = cluster.local.clients, cluster.local.access
        self._clients = [self.enter_context(closing(Client(one, access, timeout_s=0.1))) for one in addresses]
        self._seen: dict[tuple[int, str], tuple[int, set[int]]] = {}
        self._claims: dict[tuple[int, int], str] = {}
        self._highest: dict[tuple[int, int], int] = {}
        self.violations: list[str] = []
        self.rounds = 0
        self.enter_context(repeating(self._poll, 0.02))

    def _poll(self) -> None:
        answers = 0
        for client in self._clients:
            with suppress(AdminError):
                self._check(client.address[1], view(client))
                answers += 1
        self.rounds += answers > len(self._clients) // 2

    def _check(self, port: int, members: list[Member]) -> None:
        news = [member for member in members if member.is_primary and self._is_news(port, member)]
        for member in news:
            for slot in member.slots:
                if member is members[0]:
                    self._claim(slot, member)
                highest = self._highest.get((port, slot), 0)
                if member.epoch < highest:
                    self.violations.append(
                        f"{port} went back on slot {slot}: epoch {member.epoch} after {highest}"
                    )
                self._highest[(port, slot)] = member.epoch

    def _is_news(self, port: int, member: Member) -> bool:
        now = (member.epoch, member.slots)
        before = self._seen.get((port, member.id))
        self._seen[(port, member.id)] = now
        return now != before

    def _claim(self, slot: int, member: Member) -> None:
        claimed_by = self._claims.setdefault((slot, member.epoch), member.id)
        if claimed_by != member.id:
            self.violations.append(
                f"slot {slot} has two owners in epoch {member.epoch}: {claimed_by}, {member.id}"
            )


@dataclass
class Pause:
    """The result of pausing a primary for longer than the node timeout."""

    takeover_s: float
    step_down_s: float
    violations: list[str]
    rounds: int


def pause_primary(cluster: RunningCluster, pause_s: float) -> Pause:
    """Pauses a primary with SIGSTOP for `pause_s`. Measures how long its replica takes to accept writes, and
    how long the resumed primary takes to become a replica.
    """
    primary = cluster.primaries()[0]
    successor = cluster.replica_of(primary)
    port, successor_port = primary.address[1], successor.address[1]
    key = key_in(primary.slots)
    with OwnershipMonitor(cluster) as monitor:
        started_s = time.monotonic()
        cluster.signal(port, signal.SIGSTOP)
        until("the replica", lambda: cluster.client(successor_port).call("SET", key, 1), despite=AdminError)
        takeover_s = time.monotonic() - started_s
        time.sleep(max(0.0, started_s + pause_s - time.monotonic()))
        resumed_s = time.monotonic()
        cluster.signal(port, signal.SIGCONT)
        until("the old primary to step down", lambda: cluster.myself(port).primary_id == successor.id)
        step_down_s = time.monotonic() - resumed_s
        cluster.wait_until_ok()
        due = monitor.rounds + 5
        until("polls that most nodes answer", lambda: monitor.rounds > due)
    return Pause(takeover_s, step_down_s, monitor.violations, monitor.rounds)
