"""Runs a primary and two replicas that clients find through Sentinel: Redis with three Sentinels, or an
unsharded Starling cluster with sentinel-port.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import ExitStack, closing, contextmanager
from dataclasses import dataclass, replace

from starling.tools.bench.harness.servers import WAIT_TIMEOUT_S, Program, started, unsharded_options
from starling.tools.lib.client.connection import Client, info
from starling.tools.lib.client.waiting import wait_until
from starling.tools.lib.errors import AdminError
from starling.tools.lib.local.cluster import HOST
from starling.tools.lib.local.ports import free_port
from starling.tools.testing.node import Node

_NAME = "mymaster"
_IGNORING_SIGXFSZ = ("sh", "-c", 'trap "" XFSZ; exec "$@"', "sh")
"""Makes a write beyond the file size limit fail, as on a full disk, instead of killing the process."""
_AS_SENTINEL = ("sh", "-c", 'exec "$@" --sentinel', "sh")


@dataclass
class Machine:
    """A server and its Sentinel. The server's process comes first in `nodes`."""

    port: int
    sentinel_port: int
    nodes: list[Node]

    def primary_port(self) -> int:
        """Asks this machine's Sentinel for the primary. Returns 0 if it knows none."""
        with closing(Client((HOST, self.sentinel_port))) as sentinel:
            address = sentinel.call("SENTINEL", "GET-MASTER-ADDR-BY-NAME", _NAME)
        return int(address[1]) if address else 0


@contextmanager
def deployment(
    program: Program, timeout_ms: int, *overrides: str, is_durable: bool
) -> Iterator[list[Machine]]:
    """Yields three machines, the primary's first, once they are ready for a failover. They have AOFs, unless
    `overrides` turns them off.
    """
    first = free_port(9)
    server = replace(program, command=(*_IGNORING_SIGXFSZ, *program.command))
    sentinel = replace(program, command=(*_AS_SENTINEL, *program.command))
    options = ["--appendonly", "yes", "--appendfsync", "always" if is_durable else "everysec"]
    options += ["--save", "3600 1 300 100 60 10000", "--repl-diskless-sync-delay", "0", *overrides]
    machines = []
    with ExitStack() as stack:
        for cluster_port in range(first, first + 3):
            port, sentinel_port = cluster_port + 3, cluster_port + 6
            # Roles belong in the config file, in which Sentinel saves their changes.
            config = [f"busy-reply-threshold {timeout_ms}"]
            if not program.is_starling:
                config += [] if cluster_port == first else [f"replicaof {HOST} {first + 3}"]
                nodes = [
                    started(server, options, None, port, config),
                    started(sentinel, (), None, sentinel_port, _sentinel_config(first + 3, timeout_ms)),
                ]
            else:
                config += [f"sentinel-port {sentinel_port}", f"cluster-node-timeout {timeout_ms}"]
                own = [*unsharded_options(first, cluster_port), "--cluster-write-acks", str(int(is_durable))]
                nodes = [started(server, options + own, None, cluster_port, config)]
            machines.append(Machine(port, sentinel_port, [stack.enter_context(each) for each in nodes]))
        yield when_ready(machines, WAIT_TIMEOUT_S * 2)


def when_ready(machines: Sequence[Machine], timeout_s: float) -> list[Machine]:
    """Waits until every server has the data in its AOF, and returns the machines with the primary's first."""
    wait_until("the replicas and Sentinels", lambda: _missing(machines), timeout_s)
    primary_port = machines[0].primary_port()
    return sorted(machines, key=lambda each: each.port != primary_port)


def _sentinel_config(first: int, timeout_ms: int) -> list[str]:
    return [
        f"sentinel monitor {_NAME} {HOST} {first} 2",
        f"sentinel down-after-milliseconds {_NAME} {timeout_ms}",
        # With the default, a split vote would cost six minutes.
        f"sentinel failover-timeout {_NAME} {timeout_ms}",
        # Sentinel would otherwise look for replicas only every ten seconds.
        *(f"sentinel known-replica {_NAME} {HOST} {first + index}" for index in (1, 2)),
    ]


def _missing(machines: Sequence[Machine]) -> str:
    try:
        for machine in machines:
            with closing(Client((HOST, machine.sentinel_port))) as sentinel:
                summary = str(info(sentinel, "sentinel").get("master0"))
            if "slaves=2,sentinels=3" not in summary:
                return f"the Sentinel at port {machine.sentinel_port} reports {summary}"
        with closing(Client((HOST, machines[0].primary_port()))) as primary:
            primary.call("SET", "before", "fault")
            if info(primary, "persistence")["aof_enabled"] == "0":
                return "" if primary.call("WAIT", 2, 2000) == 2 else "a replica is not in sync"
            _, saved = primary.call("WAITAOF", 1, 2, 2000)
    except AdminError as error:
        return str(error)
    return "" if saved == 2 else "a replica has no AOF yet"
