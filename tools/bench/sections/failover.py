"""Measures how long a slot rejects writes after its primary is killed."""

from __future__ import annotations

import signal
import time
from collections.abc import Callable
from dataclasses import replace
from itertools import count

from starling.protocol.keyslot import key_slot
from starling.tools.bench.harness.results import Plan, Reading, Rows, run_rounds, side_by_side
from starling.tools.bench.harness.servers import WAIT_TIMEOUT_S, BenchCluster, cluster, wait_until_ready
from starling.tools.lib.client.connection import Client, ServerError
from starling.tools.lib.errors import AdminError
from starling.tools.lib.local.cluster import HOST
from starling.tools.lib.nodes.topology import Cluster

NODE_TIMEOUT_MS = 1000
ROUNDS_MAX = 3
"""The most failovers that can be measured: the cluster has three primaries, and each is killed only once."""
_POLL_S = 0.005


def run_failover(plan: Plan) -> Rows:
    """Measures the time from killing a primary until its replica accepts a write, for each server program."""
    with side_by_side(cluster(each, 1, NODE_TIMEOUT_MS) for each in plan.programs) as clusters:
        yield from run_rounds(replace(plan, rounds=min(plan.rounds, ROUNDS_MAX)), clusters, read)


def read(nodes: BenchCluster) -> list[Reading]:
    """Kills the first primary that has not been killed yet, and times how long its replica takes to accept a
    write.
    """
    node_dir = next(node_dir for node_dir in nodes.local.node_dirs if node_dir.pid() is not None)
    topology = Cluster((HOST, node_dir.port))
    primary = topology.find(f"{HOST}:{node_dir.port}")
    replica = topology.client(topology.replicas_of(primary)[0])
    wait_until_ready(replica)
    process = nodes.local.processes[node_dir.port]
    seconds = seconds_until_write(lambda: process.send_signal(signal.SIGKILL), replica, primary.slots)
    topology.close()
    title = f"SIGKILL to first accepted write, node timeout {NODE_TIMEOUT_MS} ms"
    row_id = f"from a kill to the next write, node-timeout {NODE_TIMEOUT_MS} ms"
    return [Reading(title, seconds, " s", id=row_id)]


def seconds_until_write(fault: Callable[[], None], client: Client, slots: frozenset[int]) -> float:
    """Injects the fault, and returns the time until the client's node accepts a write to one of the slots."""
    key = next(key for key in map(str, count()) if key_slot(key.encode()) in slots)
    fault()
    began_s = time.monotonic()
    while True:
        try:
            client.call("SET", key, "value")
        except ServerError as error:
            if time.monotonic() > began_s + WAIT_TIMEOUT_S:
                raise AdminError(f"no write after {WAIT_TIMEOUT_S:.0f} s: {error}") from error
        else:
            return time.monotonic() - began_s
        time.sleep(_POLL_S)
