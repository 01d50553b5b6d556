"""Looks for leaks: `python -m tests.e2e.soak [--minutes 30]`. CI does not run it.

An unsharded cluster of three nodes serves a cache whose value sizes drift. Clients come and go on every node,
and the primary keeps changing. No node is restarted, since that would hide its leaks.

The run has six equal periods with the same work. The first is the warm-up. The test passes if each node's
resident memory and open descriptors are no higher in the later periods than in the second.
"""

from __future__ import annotations

import argparse
import random
import socket
import time
from collections import Counter
from contextlib import closing
from statistics import median

import psutil

from starling.testing import Cluster
from starling.tools.bench.workloads.aging import TYPES, Phase, fill
from starling.tools.bench.workloads.connections import Connection, exchange, pipelines
from starling.tools.lib.client.connection import info
from starling.tools.testing.node import Node
from tests.support.waiting import until

PERIODS = 6
SIZES = ((2, 3, 5), (10, 20, 30), (100, 200, 600), (5, 10, 50))
"""The numbers of elements that new values drift through while one node is the primary."""
BATCH_BYTES = 200_000
MEMORY_GROWTH_MAX, DESCRIPTOR_GROWTH_MAX = 0.05, 4
ABANDONED = (b"", b"*2\r\n$3\r\nGET", b"SUBSCRIBE news\r\n", b"BLPOP none 0\r\n", b"WATCH a\r\nMULTI\r\n")
"""What clients send before they disconnect without reading."""


class Soak:
    def __init__(self, cluster: Cluster, cores: float) -> None:
        self.cluster, self.cores = cluster, cores
        self.processes = [psutil.Process(int(info(node.admin)["process_id"])) for node in cluster.nodes]
        self.random = random.Random(0)
        self.fills = [[fill(name, sizes, BATCH_BYTES) for name in TYPES] for sizes in SIZES]
        self.counts: Counter[str] = Counter()
        self.began_s, self.began_cpu_s = time.monotonic(), self.cpu_s()

    def cpu_s(self) -> float:
        return time.process_time() + sum(sum(each.cpu_times()[:4]) for each in self.processes)

    def period(self, until_s: float) -> list[tuple[float, float]]:
        """Makes each node the primary in turn. Returns each one's median megabytes and descriptors."""
        self.hang_primary()
        began_s, nodes, samples = time.monotonic(), self.cluster.nodes, []
        for at, node in enumerate(nodes):
            self.promote(node)
            for step, fills in enumerate(self.fills, 1):
                step_until_s = began_s + (until_s - began_s) * (at + step / len(SIZES)) / len(nodes)
                while True:
                    self.visit(self.random.choice(nodes), self.random.choice(fills))
                    due_s = self.began_s + (self.cpu_s() - self.began_cpu_s) / self.cores
                    time.sleep(min(max(due_s - time.monotonic(), 0.01), 1))
                    if time.monotonic() > step_until_s:
                        break
                samples.append([(each.memory_info().rss / 1e6, each.num_fds()) for each in self.processes])
        return [tuple(map(median, zip(*of_node, strict=True))) for of_node in zip(*samples, strict=True)]

    def visit(self, node: Node, phase: Phase) -> None:
        """Writes new keys on a new connection, and reads, expires and deletes some recent ones."""
        first = self.counts["keys"]
        groups = list(Phase(phase.templates, range(first, first + len(phase.numbers))).requests())
        for _ in range(len(groups) // 10 + 1):
            a, b, c = (b"key:%d" % (first - self.random.randrange(5000)) for _ in range(3))
            groups.append([(b"DUMP", a), (b"EXPIRE", b, 2), (b"UNLINK", c)])
        with socket.create_connection(("127.0.0.1", node.standalone_port)) as abandoned:
            abandoned.sendall(self.random.choice(ABANDONED))
            with closing(Connection(node.standalone_port)) as connection:
                requests = sum(map(len, exchange([connection], list(pipelines([*groups, [(b"INFO",)]])))))
        self.counts.update(keys=len(phase.numbers), requests=requests, connections=2)

    def hang_primary(self) -> None:
        primary = self.cluster.primary()
        primary.pause()
        self.cluster.wait_failover()
        primary.resume()
        self.cluster.wait_ok()
        self.counts["failovers"] += 1

    def promote(self, node: Node) -> None:
        if self.cluster.primary() is not node:
            node.admin.call("CLUSTER", "FAILOVER")
            until("the manual failover", lambda: node.admin.call("ROLE")[0] == b"master")
            self.cluster.wait_ok()
            self.counts["failovers"] += 1


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.e2e.soak", description=__doc__)
    parser.add_argument("--minutes", type=float, default=30)
    parser.add_argument("--cores", type=float, default=0.24, help="CPU limit of nodes and load together")
    parser.add_argument("--maxmemory", default="50mb")
    args = parser.parse_args()
    directives = {"maxmemory": args.maxmemory, "maxmemory-policy": "allkeys-lru"}
    directives |= {"activedefrag": "yes", "active-defrag-ignore-bytes": "4mb"}
    with Cluster(unsharded=True, write_acks=0, node_timeout_ms=3000, directives=directives) as cluster:
        soak, periods = Soak(cluster, args.cores), []
        for number in range(1, PERIODS + 1):
            periods.append(soak.period(soak.began_s + args.minutes * 60 * number / PERIODS))
            figures = "; ".join(
                f"{mb:.1f} MB, {descriptors:.0f} descriptors" for mb, descriptors in periods[-1]
            )
            print(f"{(time.monotonic() - soak.began_s) / 60:4.1f} min: {figures}", flush=True)
        for field in ("evicted_keys", "active_defrag_hits", "sync_full"):
            soak.counts[field] = sum(int(info(node.admin, "stats")[field]) for node in cluster.nodes)
        cores = (soak.cpu_s() - soak.began_cpu_s) / (time.monotonic() - soak.began_s)
    print(*(f"{count:,} {name}" for name, count in soak.counts.items()), f"{cores:.2f} cores", sep=", ")
    pairs = [pair for later in periods[2:] for pair in zip(periods[1], later, strict=True)]
    memory = max(after[0] / before[0] - 1 for before, after in pairs)
    descriptors = max(after[1] - before[1] for before, after in pairs)
    is_flat = memory <= MEMORY_GROWTH_MAX and descriptors <= DESCRIPTOR_GROWTH_MAX
    print(
        f"{'flat' if is_flat else 'NOT FLAT'}: at most {memory:+.1%} memory, {descriptors:+.0f} descriptors"
    )
    return 0 if is_flat else 1


if __name__ == "__main__":
    raise SystemExit(main())
