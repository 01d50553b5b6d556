"""For how long a slot takes no writes when its primary is killed."""

from __future__ import annotations

import signal
import time
from contextlib import ExitStack
from dataclasses import replace
from itertools import count

from starling.protocol.keyslot import key_slot
from starling.tools.admin.client import AdminError, Client, ServerError
from starling.tools.admin.form import cluster_info
from starling.tools.admin.topology import Cluster
from starling.tools.admin.waiting import wait_until
from starling.tools.bench.results import Plan, Reading, Rows, run_rounds
from starling.tools.bench.servers import WAIT_TIMEOUT_S, BenchCluster, cluster, link_is_down
from starling.tools.up.local import HOST

NODE_TIMEOUT_MS = 1000
ROUNDS_MAX = 3
"""The cluster has three primaries, and each is killed once."""
_POLL_S = 0.005


def run_failover(plan: Plan) -> Rows:
    """Clusters with a replica for each primary."""
    with ExitStack() as stack:
        clusters = [stack.enter_context(cluster(each, 1, NODE_TIMEOUT_MS)) for each in plan.programs]
        yield from run_rounds(replace(plan, rounds=min(plan.rounds, ROUNDS_MAX)), clusters, read)


def read(nodes: BenchCluster) -> list[Reading]:
    """Kills the next of the first primaries and writes to its replica until that takes it."""
    node_dir = next(node_dir for node_dir in nodes.local.node_dirs if node_dir.pid() is not None)
    known = Cluster((HOST, node_dir.port))
    primary = known.find(f"{HOST}:{node_dir.port}")
    replica = known.client(known.replicas_of(primary)[0])
    key = next(key for key in map(str, count()) if key_slot(key.encode()) in primary.slots)
    wait_until("the replica to be ready", lambda: _problem(replica), WAIT_TIMEOUT_S)
    nodes.local.processes[node_dir.port].send_signal(signal.SIGKILL)
    began_s = time.monotonic()
    _write(replica, key)
    seconds = time.monotonic() - began_s
    known.close()
    return [Reading(f"from a kill to the next write, node-timeout {NODE_TIMEOUT_MS} ms", seconds, " s")]


def _problem(replica: Client) -> str:
    state = cluster_info(replica)["cluster_state"]
    return link_is_down(replica) or ("" if state == "ok" else f"cluster_state:{state}")


def _write(client: Client, key: str) -> None:
    deadline_s = time.monotonic() + WAIT_TIMEOUT_S
    while True:
        try:
            client.call("SET", key, "value")
        except ServerError as error:
            if time.monotonic() > deadline_s:
                raise AdminError(f"no write after {WAIT_TIMEOUT_S:.0f} s: {error}") from error
        else:
            return
        time.sleep(_POLL_S)
