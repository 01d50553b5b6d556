"""Test routines that reshard a cluster, or kill, restart or pause its nodes, and record the effects.

The tests run short versions, and `tests.e2e.marathon` runs long ones.
"""

from __future__ import annotations

import random
import signal
import threading
import time
from collections.abc import Sequence
from dataclasses import dataclass, field
from types import TracebackType

from starling.tools.admin.client import AdminError, Client, ServerError, UnreachableError
from starling.tools.admin.members.form import view
from starling.tools.admin.nodes.topology import Member
from tests.e2e.cluster import RunningCluster
from tests.e2e.load import Load, LoadStats
from tests.support.waiting import until

REPLICATION_LAG_S = 1.0
"""Replication is asynchronous, so a write acknowledged within this time before a kill may be lost."""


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
    takeover_s: float
    """Seconds from the kill until the replica accepted a write."""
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


def kill_primaries(cluster: RunningCluster, rounds: int, seed: int = 0) -> Kills:
    """Kills a random primary under load, waits for the failover and restarts it as a replica, `rounds`
    times.
    """
    choice, found, killed_s = random.Random(seed), Kills(), []
    with Load(cluster.redis) as load:
        for _ in range(rounds):
            load.wait_for_writes(100)
            killed_s.append(time.monotonic())
            found.kills.append(_kill_one(cluster, choice.choice(cluster.primaries())))
    found.stats = load.stats
    found.lost_s = [
        min((k - at_s for k in killed_s if k >= at_s), default=-1.0) for at_s in load.lost().values()
    ]
    return found


def _kill_one(cluster: RunningCluster, primary: Member) -> Kill:
    successor = cluster.replica_of(primary)
    port, successor_port = primary.address[1], successor.address[1]
    key = key_of_slot(cluster.client(successor_port), primary.slots)
    started_s = time.monotonic()
    cluster.kill(port)
    until("the replica to serve", lambda: _accepts(cluster.client(successor_port), key))
    takeover_s = time.monotonic() - started_s
    until("cluster_state:ok", lambda: _all_say_ok(cluster))
    healthy_s = time.monotonic() - started_s
    cluster.restart(port)
    until("the killed node to be a replica", lambda: view(cluster.client(port))[0].primary_id == successor.id)
    cluster.wait_until_ok()
    return Kill(port, successor_port, takeover_s, healthy_s)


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


def _all_say_ok(cluster: RunningCluster) -> bool:
    return all(
        "cluster_state:ok" in cluster.client(node_dir.port).text("CLUSTER", "INFO")
        for node_dir in cluster.local.node_dirs
        if node_dir.pid() is not None
    )


def key_of_slot(client: Client, slots: set[int]) -> str:
    """Returns a key that hashes to one of these slots."""
    names = (f"probe:{number}" for number in range(100_000))
    return next(name for name in names if client.call("CLUSTER", "KEYSLOT", name) in slots)


def _accepts(client: Client, key: str) -> bool:
    try:
        return bool(client.call("SET", key, "taken over") == b"OK")
    except (ServerError, UnreachableError):
        return False


class OwnershipMonitor:
    """A context manager that polls every node's slot ownership and records violations.

    Two primaries may briefly both claim a slot, but never in the same config epoch. A node that has seen a
    higher epoch for a slot must never return to a lower one.
    """

    def __init__(self, cluster: RunningCluster) -> None:
        addresses, access = cluster.local.clients, cluster.local.access
        self._clients = [Client(address, access, timeout_s=0.1) for address in addresses]
        self._seen: dict[tuple[int, str], tuple[int, set[int]]] = {}
        self._claims: dict[tuple[int, int], str] = {}
        self._highest: dict[tuple[int, int], int] = {}
        self.violations: list[str] = []
        self.rounds = 0
        self._stopping = threading.Event()
        self._thread = threading.Thread(target=self._run)

    def __enter__(self) -> OwnershipMonitor:
        self._thread.start()
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self._stopping.set()
        self._thread.join()

    def _run(self) -> None:
        while not self._stopping.wait(0.02):
            for client in self._clients:
                try:
                    self._check(client.address[1], view(client))
                except AdminError:
                    continue
            self.rounds += 1
        for client in self._clients:
            client.close()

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
    key = key_of_slot(cluster.client(successor_port), primary.slots)
    with OwnershipMonitor(cluster) as monitor:
        started_s = time.monotonic()
        cluster.signal(port, signal.SIGSTOP)
        until("the replica to serve", lambda: _accepts(cluster.client(successor_port), key))
        takeover_s = time.monotonic() - started_s
        time.sleep(max(0.0, started_s + pause_s - time.monotonic()))
        resumed_s = time.monotonic()
        cluster.signal(port, signal.SIGCONT)
        until(
            "the old primary to step down", lambda: view(cluster.client(port))[0].primary_id == successor.id
        )
        step_down_s = time.monotonic() - resumed_s
        cluster.wait_until_ok()
    return Pause(takeover_s, step_down_s, monitor.violations, monitor.rounds)
