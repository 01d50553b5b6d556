"""A cluster of real processes for end-to-end tests. Setting STARLING_E2E_SERVER runs redis-server instead of
Starling, to check that a test also passes on Redis.
"""

from __future__ import annotations

import os
import shutil
import signal
import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path
from typing import Any

from redis import Redis
from redis.cluster import RedisCluster

from starling.tools.admin.checks.check import Health, check
from starling.tools.admin.client import AdminError, Client, info
from starling.tools.admin.common.waiting import wait_until
from starling.tools.admin.members.form import cluster_info, link_is_up, view
from starling.tools.admin.nodes.topology import Cluster, Member
from starling.tools.up.layout import Layout
from starling.tools.up.local import HOST, LocalCluster
from starling.tools.up.ports import free_port
from starling.tools.up.processes import NODE_COMMAND, NodeDir
from tests.support.connecting import USES_TLS, for_redis_py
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
    """A running cluster with a short node timeout, in its own folder.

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
        **options: str,
    ) -> None:
        chosen = {"cluster-node-timeout": str(NODE_TIMEOUT_MS), "save": ""} | options
        command = command or server_command()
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

    def stop(self) -> None:
        """Stops all processes, including paused ones."""
        for node_dir in self.local.node_dirs:
            if node_dir.pid() is not None:
                self.signal(node_dir.port, signal.SIGCONT)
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

    def redis_cli(self, *args: str, timeout_s: float = 100.0) -> str:
        """Runs redis-cli with this cluster's TLS options, asserts success and returns its output."""
        return _output_of([*self.command_of("redis-cli"), *args], timeout_s)

    def starling(self, *args: str, timeout_s: float = 100.0) -> str:
        """Runs a `starling` subcommand with this cluster's TLS options, asserts success and returns its
        output.
        """
        subcommand, *others = args
        return _output_of([*self.command_of("starling", *subcommand.split()), *others], timeout_s)

    def command_of(self, tool: str, *first: str) -> list[str]:
        """Returns the command line of redis-cli or a `starling` subcommand, with this cluster's TLS
        options.
        """
        program = [str(REDIS_CLI)] if tool == "redis-cli" else [sys.executable, "-m", "starling.tools.cli"]
        return [*program, *first, *(self.local.tls.cli_args() if self.local.tls else [])]

    def node_dir(self, port: int) -> NodeDir:
        """Returns the directory of the node at this port."""
        return next(node_dir for node_dir in self.local.node_dirs if node_dir.port == port)

    def signal(self, port: int, number: signal.Signals) -> None:
        """Sends a signal to one node's process."""
        pid = self.node_dir(port).pid()
        assert pid is not None, f"no process at port {port}"
        os.kill(pid, number)

    def kill(self, port: int) -> None:
        """Sends SIGKILL to a node and waits until its process has exited."""
        self.signal(port, signal.SIGKILL)
        self.local.processes[port].wait()
        self.client(port).close()

    def terminate(self, port: int) -> None:
        """Sends SIGTERM to a node and waits until it has exited cleanly."""
        self.signal(port, signal.SIGTERM)
        assert self.local.processes[port].wait() == 0
        self.client(port).close()

    def restart(self, port: int, *, timeout_s: float = 30.0) -> None:
        """Restarts a stopped node from its files and waits until it serves."""
        self.local.start(self.node_dir(port))
        self.local.wait_until_serving(self.node_dir(port), timeout_s=timeout_s)

    def save(self, port: int) -> None:
        """Sends SAVE once the node has reaped the child of an earlier full sync."""
        client = self.client(port)
        until("the end of BGSAVE", lambda: info(client, "persistence")["rdb_bgsave_in_progress"] == "0")
        client.call("SAVE")

    def primaries(self) -> list[Member]:
        """Returns the primaries that currently own slots."""
        cluster = Cluster(self._any_address(), self.local.access)
        found = [member for member in cluster.primaries if member.slots]
        cluster.close()
        return found

    def replica_of(self, primary: Member) -> Member:
        """Returns one replica of this primary."""
        cluster = Cluster(primary.address, self.local.access)
        found = cluster.replicas_of(next(one for one in cluster.members if one.id == primary.id))
        cluster.close()
        return found[0]

    def health(self) -> Health:
        """Returns the result of `starling check`."""
        cluster = Cluster(self._any_address(), self.local.access)
        found = check(cluster)
        cluster.close()
        return found

    def _any_address(self) -> tuple[str, int]:
        return next((HOST, node_dir.port) for node_dir in self.local.node_dirs if node_dir.pid() is not None)

    def wait_until_ok(self, timeout_s: float = 30.0) -> None:
        """Waits until every running node reports ok, all replicas are in sync and `starling check` passes."""
        wait_until("the cluster to become healthy", self._problem_or_error, timeout_s)

    def _problem_or_error(self) -> str:
        try:
            return self._problem()
        except AdminError as error:
            return str(error)  # A node that is still loading replies with an error.

    def _problem(self) -> str:
        for node_dir in self.local.node_dirs:
            if node_dir.pid() is None:
                continue
            client = self.client(node_dir.port)
            if cluster_info(client)["cluster_state"] != "ok":
                return f"cluster_state at port {node_dir.port}"
            members = view(client)
            failed = [member for member in members if member.flags & {"fail", "fail?"}]
            if failed:
                return f"port {node_dir.port} sees {failed[0].title} as failed"
            if not members[0].is_primary and not link_is_up(client):
                return f"the replica at port {node_dir.port} is not in sync"
        health = self.health()
        return "" if health.is_healthy else "; ".join(health.lines())


def _output_of(command: Sequence[str], timeout_s: float) -> str:
    done = subprocess.run(command, capture_output=True, text=True, timeout=timeout_s, check=False)
    assert done.returncode == 0, f"{' '.join(command)}: {done.stdout}{done.stderr}"
    return done.stdout
