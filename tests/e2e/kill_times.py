"""Times `kill -9` of a primary to the first accepted write, for Starling and the newest Redis and Valkey."""

from __future__ import annotations

import os
import signal
import time
from concurrent.futures import ProcessPoolExecutor, ThreadPoolExecutor
from contextlib import closing, suppress
from dataclasses import dataclass
from itertools import count
from pathlib import Path
from statistics import median

from starling.tools.bench.harness.peers import newest_peers
from starling.tools.bench.harness.servers import STARLING, Program, server_folder
from starling.tools.faults.durability import default_durability
from starling.tools.lib.client.connection import Client, ServerError, UnreachableError, info
from starling.tools.lib.errors import AdminError
from starling.tools.lib.local.ports import free_port
from starling.tools.lib.nodes.write_acks import AUTO, parse_write_acks
from tests.e2e.cluster import RunningCluster
from tests.e2e.unsharded import UnshardedCluster
from tests.support.waiting import until

NODE_TIMEOUT_MS = 15_000
TAGS = ("{b}", "{c}", "{a}")
"""One hash tag for each of three shards."""
_WAIT_S = 180


@dataclass(frozen=True)
class Setup:
    """What to measure. `megabytes` is the size of a primary that is killed during a BGSAVE. `unsharded`
    applies only to Starling, because Redis and Valkey cannot fail over with a single shard.
    """

    acks: str = AUTO
    tls: bool = False
    megabytes: int = 0
    unsharded: bool = False

    @property
    def replicas(self) -> int:
        return 1 + parse_write_acks(self.acks).required


@dataclass(frozen=True)
class Kill:
    """The seconds until the primary's connections closed and until a write was accepted again, and the
    number of writes that the primary had acknowledged and that were lost. `torn` counts transactions that
    were applied in part, and `errors` has the error replies that a plain client got.
    """

    closed_s: float
    writable_s: float
    acknowledged: int
    lost: int
    torn: int = 0
    errors: frozenset[str] = frozenset()


class Shard:
    """The nodes that hold the keys with one hash tag. They are found by ROLE, without cluster commands."""

    def __init__(self, cluster: RunningCluster, tag: str) -> None:
        self._cluster = cluster
        self.tag = tag
        self.ports = cluster.ports
        self.primary = until("a primary", self.writable_port, _WAIT_S)
        self.ports = until("the replicas", self._members, _WAIT_S)

    def _members(self) -> list[int]:
        replicas = [int(port) for _, port, _ in self._cluster.client(self.primary).call("ROLE")[2]]
        return [self.primary, *replicas] if len(replicas) == self._cluster.local.layout.replicas else []

    def writable_port(self, *, without: int = 0) -> int:
        """Returns the port of the node that accepts a write, or 0."""
        for port in set(self.ports) - {without}:
            with suppress(AdminError):
                self._cluster.client(port).call("SET", f"{self.tag}probe", "value")
                return port
        return 0

    def kill_primary(self, *, while_saving: bool = False) -> Kill:
        """Kills the primary while a client writes to it, and waits for its successor."""
        cluster, port, key = self._cluster, self.primary, f"{self.tag}{time.monotonic_ns()}"
        acknowledged: list[int] = []

        def write() -> float:
            with closing(Client(cluster.client(port).address, cluster.local.access, timeout_s=60)) as client:
                for number in count():
                    try:
                        client.call("SADD", key, number)
                    except UnreachableError:
                        break
                    except AdminError:
                        continue
                    acknowledged.append(number)
            return time.monotonic()

        with ThreadPoolExecutor(1) as pool:
            closed = pool.submit(write)
            try:
                until("some writes", lambda: len(acknowledged) >= 100)
                if while_saving:
                    _begin_save(cluster.client(port))
            finally:
                cluster.signal(port, signal.SIGKILL)
            began_s = time.monotonic()
            while not (successor := self.writable_port(without=port)):
                waited_s = time.monotonic() - began_s
                assert waited_s < _WAIT_S, "no replica took over"
                time.sleep(max(0.002, waited_s / 200))
            writable_s = time.monotonic() - began_s
        cluster.local.processes[port].wait()
        cluster.client(port).close()
        self.primary = successor
        lost = {*acknowledged} - {*map(int, cluster.client(successor).call("SMEMBERS", key))}
        return Kill(closed.result() - began_s, writable_s, len(acknowledged), len(lost))


class _Transactions:
    """A plain client that adds each number to two sets in different slots, and reconnects at once."""

    def __init__(self, client: Client) -> None:
        self._client = client
        self.keys = [f"{tag}{time.monotonic_ns()}" for tag in TAGS[:2]]
        self.acknowledged: list[int] = []
        self.errors: set[str] = set()
        self.closed_s = self.writable_s = 0.0
        self.is_stopped = False

    def run(self) -> None:
        """Writes until the connection has broken and a transaction has succeeded again."""
        for number in count():
            if self.writable_s or self.is_stopped:
                return
            try:
                self._client.call_all([("MULTI",), *(("SADD", key, number) for key in self.keys), ("EXEC",)])
            except UnreachableError:
                self.closed_s = self.closed_s or time.monotonic()
            except ServerError as error:
                self.errors.add(error.reply)
                time.sleep(0.002)
            else:
                self.acknowledged.append(number)
                self.writable_s = self.closed_s and time.monotonic()


def kill_unsharded_primary(cluster: UnshardedCluster, replica_index: int) -> Kill:
    """Kills the primary under cross-slot transactions through a replica's standalone port. Restarts it after
    the failover.
    """
    primary, replicas = cluster.wait_for_roles()
    with closing(cluster.plain_client(replicas[replica_index])) as client, ThreadPoolExecutor(1) as pool:
        writer = _Transactions(client)
        running = pool.submit(writer.run)
        try:
            until("some writes", lambda: len(writer.acknowledged) >= 100 or running.done())
            assert not running.done(), running.exception() or "the connection broke before the kill"
            began_s = time.monotonic()
            cluster.kill(primary)
            running.result(_WAIT_S)
        finally:
            writer.is_stopped = True
        first, second = ({*map(int, client.call("SMEMBERS", key))} for key in writer.keys)
    cluster.restart(primary, timeout_s=_WAIT_S)
    lost = {*writer.acknowledged} - (first & second)
    times_s = writer.closed_s - began_s, writer.writable_s - began_s
    return Kill(*times_s, len(writer.acknowledged), len(lost), len(first ^ second), frozenset(writer.errors))


def _measure_unsharded(setup: Setup, rounds: int) -> list[Kill]:
    options = default_durability()
    if setup.acks != AUTO:
        options |= {"cluster-write-acks": setup.acks, "appendonly": "no", "save": ""}
    options["cluster-write-acks-timeout-ms"] = "1000"  # The figures are for the default.
    if setup.tls:
        options["cluster-secret"] = os.urandom(16).hex()
    kills = []
    with server_folder() as folder, UnshardedCluster(folder, tls=setup.tls, **options) as cluster:
        for number in range(rounds):
            kills.append(kill_unsharded_primary(cluster, number % 2))
            _report("Starling, unsharded", kills[-1])
    return kills


def _report(server: str, kill: Kill) -> None:
    times = f"closed after {kill.closed_s:.3f} s, writable after {kill.writable_s:.3f} s"
    print(f"{time.strftime('%X')} {server}: {times}", *kill.errors, sep="; ", flush=True)


def _start(folder: Path, port: int, program: Program, setup: Setup) -> RunningCluster:
    options = {"cluster-node-timeout": str(NODE_TIMEOUT_MS), "repl-diskless-sync-delay": "0"}
    if setup.megabytes:
        options |= {"rdbcompression": "no", "repl-diskless-load": "on-empty-db"}  # For quicker full syncs.
    if program == STARLING:
        options |= {"cluster-fast-failover": "yes", "cluster-write-acks": setup.acks}
        if setup.acks == AUTO:
            options |= default_durability()
        if setup.tls:
            options["cluster-secret"] = os.urandom(16).hex()
    return RunningCluster(
        folder, 3, setup.replicas, tls=setup.tls, command=program.command, port=port, **options
    )


def _fill(cluster: RunningCluster, shard: Shard, megabytes: int) -> None:
    client, value = cluster.client(shard.primary), os.urandom(1 << 20)
    for first in range(0, megabytes, 32):
        numbers = range(first, min(first + 32, megabytes))
        client.call_all([("SET", f"{shard.tag}large:{number}", value) for number in numbers])
        client.call("WAIT", len(shard.ports) - 1, 10_000)


def _begin_save(client: Client) -> None:
    client.call("BGSAVE", "SCHEDULE")
    until("the save", lambda: info(client, "persistence")["rdb_bgsave_in_progress"] == "1")
    time.sleep(0.2)  # Lets the child write some of the file.


def _measure(first_port: int, program: Program, setup: Setup, rounds: int) -> list[Kill]:
    """Starts a cluster and kills its primaries in turn. Each killed node rejoins before the next kill."""
    if setup.unsharded and program == STARLING:
        return _measure_unsharded(setup, rounds)
    kills = []
    with server_folder() as folder, _start(folder, first_port, program, setup) as cluster:
        _fill(cluster, Shard(cluster, TAGS[0]), setup.megabytes)
        for number in range(rounds):
            shard = Shard(cluster, TAGS[0 if setup.megabytes else number % len(TAGS)])
            port = shard.primary
            kills.append(kill := shard.kill_primary(while_saving=bool(setup.megabytes)))
            _report(f"{program.name} at port {port}", kill)
            cluster.restart(port, timeout_s=_WAIT_S)
            cluster.wait_until_ok(_WAIT_S)
    return kills


def compare(setup: Setup, rounds: int, peer_clusters: int) -> bool:
    """Prints the times of `rounds` kills per server. Returns False if Starling tore a transaction, or lost
    a write despite acks.

    Redis and Valkey mostly wait for their node timeout, so each spreads its kills over `peer_clusters`.
    """
    peers = newest_peers() if peer_clusters else {}
    shares = [len(range(first, rounds, peer_clusters)) for first in range(min(rounds, peer_clusters))]
    jobs = [(STARLING, rounds), *((peer, share) for peer in peers for share in shares)]
    kills: dict[Program, list[Kill]] = {program: [] for program, _ in jobs}
    with ProcessPoolExecutor(len(jobs)) as pool:
        # The ports are chosen here, because each process that does so locks one of a few port ranges.
        nodes = 3 * (1 + setup.replicas)
        running = [
            (each, pool.submit(_measure, free_port(nodes), each, setup, share)) for each, share in jobs
        ]
        for program, job in running:
            kills[program] += job.result()
    print(f"{rounds} kills each, {setup}, load average {os.getloadavg()[1]:.1f} on {os.cpu_count()} cores")
    for program, found in kills.items():
        times_s = sorted(kill.writable_s for kill in found)
        print(
            f"{program.name} {peers.get(program, '')}: median {median(times_s):.3f} s, "
            f"90% within {times_s[(9 * len(times_s) - 1) // 10]:.3f} s, worst {times_s[-1]:.3f} s; "
            f"connections closed after {median(kill.closed_s for kill in found):.3f} s (median); "
            f"{sum(kill.lost for kill in found)} of {sum(kill.acknowledged for kill in found)} writes lost"
        )
    if setup.unsharded:
        print(f"{sum(kill.torn for kill in kills[STARLING])} of Starling's transactions were torn")
    return not any(kill.torn or (setup.acks != "0" and kill.lost) for kill in kills[STARLING])
