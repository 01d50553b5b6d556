"""Measures two jobs in a cluster that is managed by hand: replacing a hung primary, and rebalancing."""

from __future__ import annotations

import os
import random
import signal
import time
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from functools import partial
from statistics import median

from starling.tools.bench.harness.results import Plan, Reading, Rows, alternate, row_of, run_rounds
from starling.tools.bench.harness.servers import CLUSTER, WAIT_TIMEOUT_S, Program, aof_rewrite, cpu_s, started
from starling.tools.bench.sections.failover import seconds_until_write
from starling.tools.bench.sections.slots import redis_cli_cluster
from starling.tools.lib.client.connection import show
from starling.tools.lib.client.waiting import wait_until
from starling.tools.lib.errors import AdminError
from starling.tools.lib.members.form import form
from starling.tools.lib.migration.plan import Assignment
from starling.tools.lib.nodes.slots import even_shares
from starling.tools.lib.nodes.topology import own_view
from starling.tools.testing.health import fetch_view, health_problems
from starling.tools.testing.node import Node

NODES = 20
SHARES = even_shares(5)
"""The first and last slot of each primary."""
NODE_TIMEOUT_MS = 3000
_REBALANCE_TIMEOUT_S = 900


def run_hangs(plan: Plan) -> Rows:
    """Pools the hangs of all rounds, because the median round would hide the worst one."""
    rounds = alternate(plan, plan.programs, lambda program: list(hangs_s(program)))
    pooled = {name: [seconds for each in rounds for seconds in each[name]] for name in rounds[0]}
    title = f"SIGSTOP to first write, node timeout {NODE_TIMEOUT_MS} ms"
    yield row_of(f"{title}: median", " s", {name: median(times) for name, times in pooled.items()})
    yield row_of(f"{title}: worst", " s", {name: max(times) for name, times in pooled.items()})


def hangs_s(program: Program) -> Iterator[float]:
    """Stops each primary of a new cluster in turn, and yields the time until its replica accepts a write."""
    with _cluster(program, len(SHARES)) as nodes:
        for primary, replica in zip(nodes[: len(SHARES)], nodes[len(SHARES) :], strict=False):
            slots = own_view(primary.admin).slots
            # The wait for a healthy cluster ends on a gossip message, so it would fix the phase of the pings.
            time.sleep(random.uniform(0, NODE_TIMEOUT_MS / 2000))
            yield seconds_until_write(partial(os.kill, primary.pid, signal.SIGSTOP), replica.admin, slots)
            os.kill(primary.pid, signal.SIGCONT)
            _wait_until_settled(nodes)


def run_rebalance(plan: Plan) -> Rows:
    yield from run_rounds(plan, plan.programs, read_rebalance)


def read_rebalance(program: Program) -> list[Reading]:
    """Empties the first primary of a new cluster. The CPU time includes what the nodes do after redis-cli
    has exited, so that deferred work counts.
    """
    # If the emptied shard may join another, Valkey can fail the last SETSLOT with NOREPLICAS.
    options = ("--appendonly", "yes", "--cluster-allow-replica-migration", "no")
    with _cluster(program, NODES - len(SHARES), *options) as nodes:
        _wait_until_settled(nodes)
        clients = [node.admin for node in nodes]
        source = own_view(clients[0])
        args = ["rebalance", show(source.address), "--cluster-weight", f"{source.id}=0"]
        before_s, began_s = cpu_s(*clients, with_children=True), time.monotonic()
        redis_cli_cluster(*args, timeout_s=_REBALANCE_TIMEOUT_S)
        seconds = time.monotonic() - began_s
        _wait_until_settled(nodes)
        spent_s = cpu_s(*clients, with_children=True) - before_s
        if left := own_view(clients[0]).slots:
            raise AdminError(f"the rebalance left {len(left)} slots on the source of {program.name}")
    return [
        Reading("rebalance: time per slot", seconds * 1000 / len(source.slots), " ms", spent_s),
        Reading("rebalance: CPU of all nodes per slot", spent_s * 1000 / len(source.slots), " ms"),
    ]


@contextmanager
def _cluster(program: Program, replicas: int, *extra: str) -> Iterator[list[Node]]:
    """Yields the primaries, then the replicas, which are assigned to them in turn, then the empty nodes."""
    options = [*CLUSTER, "--cluster-node-timeout", str(NODE_TIMEOUT_MS), "--repl-diskless-sync-delay", "0"]
    with ExitStack() as stack:
        nodes = [stack.enter_context(started(program, [*options, *extra], None)) for _ in range(NODES)]
        for node in nodes:
            node.wait_until_serving()
        clients = {node.admin.address: node.admin for node in nodes}
        roles = [*map(Assignment, clients, SHARES, strict=False)]
        for index, address in enumerate([*clients][len(SHARES) :]):
            primary = roles[index % len(SHARES)].address if index < replicas else None
            roles.append(Assignment(address, primary=primary))
        form(roles, clients)
        yield nodes


def _wait_until_settled(nodes: Sequence[Node]) -> None:
    """Waits until all nodes agree on roles and slots, no slot is open, and syncs and rewrites have ended."""

    def problem() -> str:
        views = [fetch_view(node.admin) for node in nodes]
        if any(view.me.migrating or view.me.importing for view in views):
            return "a slot is still open"
        return health_problems(views) or max(aof_rewrite(node.admin) for node in nodes)

    wait_until("the cluster to settle", problem, WAIT_TIMEOUT_S)
