"""A cluster of real processes for end-to-end tests. Setting STARLING_E2E_SERVER runs redis-server instead of
Starling, to check that a test also passes on Redis.
"""

from __future__ import annotations

import os
import shutil
import signal
from collections.abc import Iterator, Sequence
from contextlib import closing, contextmanager
from pathlib import Path
from typing import Any, Self

from redis import Redis
from redis.cluster import RedisCluster

from starling.tools.lib.client.connection import Client, info
from starling.tools.lib.client.waiting import wait_until
from starling.tools.lib.errors import AdminError
from starling.tools.lib.health.check import Health, check
from starling.tools.lib.local.cluster import HOST, LocalCluster
from starling.tools.lib.local.layout import Layout
from starling.tools.lib.local.ports import free_port
from starling.tools.lib.local.processes import NODE_COMMAND, NodeDir
from starling.tools.lib.nodes.topology import Cluster, Member, cluster_info, view
from starling.tools.testing.health import fetch_view, health_problems
from tests.support.connecting import USES_TLS, for_redis_py
from tests.support.durability import like_redis
from tests.support.process import CLI, output_of
from tests.support.waiting import until

REDIS_CLI = shutil.which("redis-cli")
NODE_TIMEOUT_MS = 1000
SERVER_VARIABLE = "STARLING_E2E_SERVER"
"""The environment variable that names a program, such as redis-server, to run instead of `starling node`."""

TRANSPORTS = ("tls",) if USES_TLS else ("plain", "tls")
"""The connection types, plaintext and TLS, with which tests marked `plain_and_tls` run. Other tests that use
the `by_tls` fixture run only with the first.
"""


def server_command() -> Sequence[str]:
    """Returns the command that starts a node."""
    other = os.environ.get(SERVER_VARIABLE)
    return [other] if other else NODE_COMMAND


class RunningCluster:
    """A cluster as `starling up` runs it, with a short node timeout. The end of a `with` block stops it.

    With `tls`, the nodes accept only TLS, so create clients with the methods of this class.
    """

    def __init__(
        self,
        folder: Path,
        primaries: int = 3,
        replicas: int = 1,
        *,
        tls: bool = False,
        command: Sequence[str] | None = None,
        port: int = 0,
        real_defaults: bool = False,
        **options: str,
    ) -> None:
        command = command or server_command()
        durability = {} if real_defaults else {"save": "", **like_redis(command)}
        chosen = {"cluster-node-timeout": str(NODE_TIMEOUT_MS)} | durability | options
        if tuple(command) != NODE_COMMAND:
            # redis-server does not know `shutdown-on-sigterm failover`, which `starling up` sets.
            chosen = {"shutdown-on-sigterm": "default"} | chosen
        port = port or free_port(primaries * (replicas + 1))
        self.local = LocalCluster(folder, Layout(port, primaries, replicas, chosen, tls), command)
        self.local.up()

    @property
    def port(self) -> int:
        """The port of the first node."""
        return self.local.layout.port

    @property
    def address(self) -> str:
        """The first node's address as host:port."""
        return f"{HOST}:{self.port}"

    @property
    def ports(self) -> Sequence[int]:
        return self.local.layout.ports

    def running_ports(self) -> list[int]:
        return [node_dir.port for node_dir in self.local.node_dirs if node_dir.pid()]

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()

    def stop(self) -> None:
        self.local.down()

    def client(self, port: int) -> Client:
        """Returns the cached connection, of the kind that the `starling` subcommands use, to the node at this
        port.
        """
        return self.local.clients[(HOST, port)]

    def redis(self, **options: Any) -> RedisCluster:
        """Returns a new redis-py cluster client."""
        return RedisCluster(host=HOST, port=self.port, **for_redis_py(self.local.tls), **options)

    def redis_to(self, port: int, **options: Any) -> Redis:
        """Returns a new redis-py client for one node."""
        return Redis(port=port, **for_redis_py(self.local.tls), **options)

    def redis_cli(self, *args: str, **options: Any) -> str:
        """Runs redis-cli with this cluster's TLS options, asserts success and returns its output."""
        return output_of(*self.command_of("redis-cli"), *args, **options)

    def starling(self, *args: str, **options: Any) -> str:
        """Runs a `starling` subcommand with this cluster's TLS options, asserts success and returns its
        output.
        """
        subcommand, *others = args
        return output_of(*self.command_of("starling", *subcommand.split()), *others, **options)

    def command_of(self, tool: str, *first: str) -> list[str]:
        """Returns the command line of redis-cli or a `starling` subcommand, with this cluster's TLS
        options.
        """
        program = [str(REDIS_CLI)] if tool == "redis-cli" else CLI
        return [*program, *first, *(self.local.tls.cli_args() if self.local.tls else [])]

    def node_dir(self, port: int) -> NodeDir:
        """Returns the directory of the node at this port."""
        return next(node_dir for node_dir in self.local.node_dirs if node_dir.port == port)

    def signal(self, port: int, number: signal.Signals) -> None:
        """Sends a signal to one node's process."""
        pid = self.node_dir(port).pid()
        assert pid is not None, f"no process at port {port}"
        os.kill(pid, number)

    @contextmanager
    def paused(self, port: int) -> Iterator[None]:
        self.signal(port, signal.SIGSTOP)
        try:
            yield
        finally:
            self.signal(port, signal.SIGCONT)

    def kill(self, *ports: int) -> None:
        """Sends SIGKILL to each node in turn, and waits until its process has exited."""
        for port in ports:
            self.signal(port, signal.SIGKILL)
            self.local.processes[port].wait()
            self.client(port).close()

    def terminate(self, *ports: int) -> None:
        """Sends SIGTERM to each node in turn, and waits until it has exited cleanly."""
        for port in ports:
            self.signal(port, signal.SIGTERM)
            assert self.local.processes[port].wait() == 0
            self.client(port).close()

    def restart(self, *ports: int, timeout_s: float = 30.0) -> None:
        """Restarts each stopped node in turn from its files, and waits until it serves."""
        for port in ports:
            self.local.start(self.node_dir(port))
            self.local.wait_until_serving(self.node_dir(port), timeout_s=timeout_s)

    def log(self, port: int) -> str:
        return self.node_dir(port).log.read_text()

    def myself(self, port: int) -> Member:
        return view(self.client(port))[0]

    def total(self, counter: str) -> int:
        """Adds up a field of CLUSTER INFO over all nodes. A message type is missing until it is used."""
        return sum(int(cluster_info(self.client(port)).get(counter, 0)) for port in self.ports)

    def save(self, port: int) -> None:
        """Sends SAVE once the node has reaped the child of an earlier full sync."""
        client = self.client(port)
        until("the end of BGSAVE", lambda: info(client, "persistence")["rdb_bgsave_in_progress"] == "0")
        client.call("SAVE")

    def primaries(self) -> list[Member]:
        """Returns the primaries that currently own slots."""
        with self._topology() as cluster:
            return [member for member in cluster.primaries if member.slots]

    def replica_of(self, primary: Member) -> Member:
        """Returns one replica of this primary."""
        with self._topology(primary.address[1]) as cluster:
            return cluster.replicas_of(next(one for one in cluster.members if one.id == primary.id))[0]

    def health(self) -> Health:
        """Returns the result of `starling check`."""
        with self._topology() as cluster:
            return check(cluster)

    def _topology(self, port: int = 0) -> closing[Cluster]:
        return closing(Cluster((HOST, port or self.running_ports()[0]), self.local.access))

    def wait_for_state_ok(self) -> None:
        """Waits only for cluster_state:ok on the running nodes, so slots may be open and nodes dead."""
        clients = [self.client(port) for port in self.running_ports()]
        until("cluster_state:ok", lambda: all(cluster_info(one)["cluster_state"] == "ok" for one in clients))

    def wait_until_ok(self, timeout_s: float = 30.0) -> None:
        """Waits until every running node reports ok, all replicas are in sync and `starling check` passes."""
        wait_until("the cluster to become healthy", self._problem, timeout_s)

    def _problem(self) -> str:
        try:
            views = [fetch_view(self.client(port)) for port in self.running_ports()]
            failed = [one for each in views for one in each.members.values() if one.flags & {"fail", "fail?"}]
            if problem := f"{failed[0].title} has failed" if failed else health_problems(views):
                return problem
            health = self.health()
        except AdminError as error:
            return str(error)  # A node that is still loading replies with an error.
        return "" if health.is_healthy else "; ".join(health.lines())
