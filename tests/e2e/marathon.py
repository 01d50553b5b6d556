"""Long versions of the end-to-end tests, which print their measurements.

Usage: python -m tests.e2e.marathon reshard|interrupts|kills|pause|publish|failover|restarts|kill-times
"""

from __future__ import annotations

import argparse
import os
import random
import re
import sys
import tempfile
import time
from pathlib import Path

from starling.protocol.keyslot import SLOTS
from starling.tools.lib.nodes.write_acks import AUTO
from tests.e2e import kill_times, reshards, scenarios
from tests.e2e.broadcast import PUBLISHERS, broadcast
from tests.e2e.cluster import SERVER_VARIABLE, RunningCluster

GAP_S_MAX = 0.5
"""The longest allowed gap between a client's writes during a rolling restart."""


def reshard(cluster: RunningCluster, keys: int, slots: int) -> bool:
    """Writes `keys` keys, then moves slots to another primary and back under load. Returns whether clients
    saw no error, stale read or lost key.
    """
    client = cluster.redis()
    started_s = time.monotonic()
    for number in range(keys):
        client.set(f"key:{number}", f"value:{number}")
    print(f"{keys} keys written in {time.monotonic() - started_s:.1f} s")
    started_s = time.monotonic()
    stats, lost = scenarios.reshard_there_and_back(cluster, slots)
    print(f"{slots} slots moved there and back in {time.monotonic() - started_s:.1f} s")
    print(f"meanwhile {stats.writes} writes, {stats.reads} reads, longest gap {stats.gap_s * 1000:.0f} ms")
    missing = sum(client.get(f"key:{number}") != b"value:%d" % number for number in range(keys))
    client.close()
    counts = f"errors {len(stats.errors)}, stale reads {len(stats.stale_reads)}"
    print(f"{counts}, lost {len(lost)}, missing {missing}")
    for line in [*stats.errors[:5], *stats.stale_reads[:5]]:
        print(f"  {line}")
    return not (stats.errors or stats.stale_reads or lost or missing)


def interrupts(cluster: RunningCluster, keys: int, slots: int, rounds: int) -> bool:
    """Reshards with `starling reshard` and with redis-cli while a third of the keys expire. Returns whether
    all data survived.

    The first reshard with each tool completes. In the others, the tool, the source node or the target node is
    killed midway.
    """
    seed, passed = int(time.time()), True
    print(f"{keys} keys, {slots} slots, seed {seed}")
    choice, data = random.Random(seed), reshards.Data(cluster, keys, seed)
    runs = [(number, victim) for number in range(rounds) for victim in reshards.VICTIMS]
    for number, victim in [(0, "nobody"), *runs]:
        for tool in reshards.TOOLS:
            started_s = time.monotonic()
            if victim == "nobody":
                found = reshards.reshard(cluster, data, tool, slots)
            else:
                found = reshards.interrupt(cluster, data, tool, victim, slots, choice)
            passed = passed and found.kept_all and (victim != "nobody" or not found.stats.errors)
            counts = f"{len(found.missing)} keys missing, {found.strays} stray keys, {len(found.lost)} of "
            counts += f"{found.stats.writes} writes lost, {len(found.stats.errors)} errors"
            counts += f", longest gap {found.stats.gap_s:.1f} s"
            print(
                f"{number + 1}. {tool}, {victim} killed after {found.stopped_at} slots: {counts}, "
                f"{time.monotonic() - started_s:.0f} s",
                flush=True,
            )
    return passed


def kills(cluster: RunningCluster, rounds: int) -> bool:
    """Kills random primaries under load. Returns whether each failover took at most 3 s and lost only writes
    from the last second before the kill.
    """
    found = scenarios.kill_primaries(cluster, rounds, seed=int(time.time()))
    for number, kill in enumerate(found.kills, 1):
        print(
            f"kill {number}: port {kill.port}, replica {kill.successor_port} after {kill.takeover_s:.2f} s, "
            f"cluster_state:ok everywhere after {kill.healthy_s:.2f} s"
        )
    stats = found.stats
    print(f"{stats.writes} writes, {stats.reads} reads, {len(stats.errors)} errors while primaries were gone")
    print(f"{len(found.lost_s)} acknowledged writes gone, of the last seconds before a kill: {found.lost_s}")
    slowest_s = max(kill.takeover_s for kill in found.kills)
    print(f"slowest takeover {slowest_s:.2f} s")
    return slowest_s <= 3.0 and not found.wrongly_lost


def pause(cluster: RunningCluster, pause_s: float) -> bool:
    """Pauses a primary with SIGSTOP until its replica has taken over, and resumes it. Returns whether the
    nodes' slot ownership stayed consistent.
    """
    found = scenarios.pause_primary(cluster, pause_s)
    print(f"replica served after {found.takeover_s:.2f} s; resumed, the old primary stepped down in", end=" ")
    print(f"{found.step_down_s:.2f} s; {found.rounds} polls of all nodes, violations: {found.violations[:5]}")
    return not found.violations


def restarts(cluster: RunningCluster, rounds: int) -> bool:
    """Restarts all nodes one at a time under load, `rounds` times."""
    passed = True
    ports = cluster.ports
    for number in range(1, rounds + 1):
        started_s = time.monotonic()
        stats, lost = scenarios.restart(cluster, ports)
        print(f"round {number}: {len(ports)} nodes restarted in {time.monotonic() - started_s:.1f} s")
        print(f"  {stats.writes} writes, {stats.reads} reads, longest gap {stats.gap_s * 1000:.0f} ms")
        print(f"  errors {len(stats.errors)}, stale reads {len(stats.stale_reads)}, lost {len(lost)}")
        for line in [*stats.errors[:5], *stats.stale_reads[:5]]:
            print(f"  {line}")
        passed = passed and not (stats.errors or stats.stale_reads or lost) and stats.gap_s < GAP_S_MAX
    return passed


def publish(cluster: RunningCluster, messages: int) -> bool:
    """Publishes on several nodes at once. Returns whether a subscriber on every node got each message once
    and in order.
    """
    result = broadcast(cluster, messages)
    print(f"{result.messages} messages from {PUBLISHERS} nodes, received on all in {result.took_s:.1f} s")
    print(f"{result.frames_a_node:.3f} frames a message and node; faults: {result.faults}")
    return not result.faults


def failovers(cluster: RunningCluster, rounds: int, acks: str) -> bool:
    """Kills random primaries under write load, and counts the acknowledged writes that are lost."""
    seed = int(time.time())
    found, killed = scenarios.kill_under_writers(cluster, random.Random(seed).choices(range(SLOTS), k=rounds))
    times_s = sorted(kill.takeover_s for kill in killed)
    print(f"{rounds} kills, cluster-write-acks {acks}, seed {seed}")
    print(f"{found.acknowledged} writes acknowledged; {len(found.lost)} lost")
    median_s = times_s[len(times_s) // 2]
    print(f"the replica answered after {median_s:.2f} s (median), {times_s[-1]:.2f} s (worst)")
    return acks == "0" or not found.lost


def main() -> int:
    """Runs the long test that the command line names. Returns 0 if it passed and 1 if it failed."""
    parser = argparse.ArgumentParser(prog="python -m tests.e2e.marathon")
    kinds = ["reshard", "interrupts", "kills", "pause", "publish", "failover", "restarts", "kill-times"]
    parser.add_argument("what", choices=kinds)
    parser.add_argument("--keys", type=int, default=50_000)
    parser.add_argument("--messages", type=int, default=10_000)
    parser.add_argument("--slots", type=int, default=2000)
    parser.add_argument("--rounds", type=int, default=10)
    parser.add_argument("--pause-s", type=float, default=5.0)
    parser.add_argument("--acks", default=AUTO, help="cluster-write-acks; a number also turns the AOF off")
    parser.add_argument("--megabytes", type=int, default=0, help="data that is being saved (kill-times)")
    parser.add_argument("--unsharded", action="store_true", help="through a standalone port (kill-times)")
    parser.add_argument("--peer-clusters", type=int, default=5, help="of Redis and Valkey each (kill-times)")
    parser.add_argument("--redis", action="store_true", help="the same as --server redis-server")
    parser.add_argument("--server", help="run this program in place of `starling node`: redis-server")
    parser.add_argument("--tls", action="store_true", help="use TLS for all connections")
    args = parser.parse_args()
    if args.what == "kill-times":
        if args.unsharded and args.megabytes:
            parser.error("--megabytes cannot be combined with --unsharded")
        setup = kill_times.Setup(args.acks, args.tls, args.megabytes, args.unsharded)
        return 0 if kill_times.compare(setup, args.rounds, args.peer_clusters) else 1
    if args.redis:
        args.server = "redis-server"
    if args.server:
        os.environ[SERVER_VARIABLE], args.acks = args.server, "0"
    with tempfile.TemporaryDirectory() as folder:
        # redis-server rejects this directive, so pass it only when requested.
        options = {"cluster-write-acks": args.acks} if args.acks not in (AUTO, "0") else {}
        replicas = 1
        if args.what == "interrupts":
            # No replicas, so that a killed node is not failed over before it restarts.
            options, replicas = reshards.OPTIONS, 0
        with RunningCluster(
            Path(folder), 3, replicas, tls=args.tls, real_defaults=args.acks == AUTO, **options
        ) as cluster:
            if args.what == "reshard":
                passed = reshard(cluster, args.keys, args.slots)
            elif args.what == "interrupts":
                passed = interrupts(cluster, args.keys, args.slots, args.rounds)
            elif args.what == "kills":
                passed = kills(cluster, args.rounds)
            elif args.what == "publish":
                passed = publish(cluster, args.messages)
            elif args.what == "restarts":
                passed = restarts(cluster, args.rounds)
            elif args.what == "failover":
                passed = failovers(cluster, args.rounds, args.acks)
            else:
                passed = pause(cluster, args.pause_s)
            cluster.wait_until_ok()
            text = cluster.redis_cli("--cluster", "check", cluster.address)
            print("redis-cli --cluster check:", *re.findall(r"\[OK\].*", text), sep="\n  ")
    return 0 if passed else 1


if __name__ == "__main__":
    sys.exit(main())
