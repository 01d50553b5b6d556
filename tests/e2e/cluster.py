"""A real cluster of real processes for end-to-end tests: of Starling's nodes, or of redis-server's to prove
the tests.
"""

from __future__ import annotations

import os
import shutil
import signal
import subprocess
import sys
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any

from redis import Redis
from redis.cluster import RedisCluster

from starling.tools.admin.check import Health, check
from starling.tools.admin.client import AdminError, Client
from starling.tools.admin.form import cluster_info, link_is_up, view
from starling.tools.admin.topology import Cluster, Member
from starling.tools.admin.waiting import wait_until
from starling.tools.up.local import HOST, Layout, LocalCluster
from starling.tools.up.ports import free_port
from starling.tools.up.processes import NODE_COMMAND, NodeDir
from tests.support.connecting import USES_TLS, for_redis_py

REDIS_CLI = shutil.which("redis-cli")
NODE_TIMEOUT_MS = 1000
SERVER_VARIABLE = "STARLING_E2E_SERVER"
"""A program to run in place of `starling node`: with redis-server these tests test themselves."""

WAYS = ("tls",) if USES_TLS else ("plain", "tls")
"""How the tests marked `both_ways` run; the others on the fixture `by_tls` run in the first way."""


def server_command() -> Sequence[str]:
    """What starts a node."""
    other = os.environ.get(SERVER_VARIABLE)
    return [other] if other else NODE_COMMAND


class RunningCluster:
    """Primaries and replicas with a short node timeout, in a folder of their own. `tls`: they speak nothing
    else, so whoever connects asks here for how."""

    def __init__(
        self,
        folder: Path,
        primaries: int = 3,
        replicas: int = 1,
        *,
        tls: bool = False,
        command: Sequence[str] | None = None,
        **options: str,
    ) -> None:
        chosen = {"cluster-node-timeout": str(NODE_TIMEOUT_MS), "save": ""} | options
        command = command or server_command()
        if tuple(command) != NODE_COMMAND:
            # redis-server does not know the word that is our clusters' own.
            chosen = {"shutdown-on-sigterm": "default"} | chosen
        port = free_port(primaries * (replicas + 1))
        self.local = LocalCluster(folder, Layout(port, primaries, replicas, chosen, tls), command)
        self.local.up()

    @property
    def port(self) -> int:
        """The first node's."""
        return self.local.layout.port

    @property
    def address(self) -> str:
        """The first node's, as it is typed."""
        return f"{HOST}:{self.port}"

    def stop(self) -> None:
        """Ends all processes, paused ones too."""
        for place in self.local.node_dirs:
            if place.pid() is not None:
                self.signal(place.port, signal.SIGCONT)
        self.local.down()

    def client(self, port: int) -> Client:
        """Our own plain client to one node."""
        return self.local.clients[(HOST, port)]

    def redis(self, **options: Any) -> RedisCluster:
        """redis-py's cluster client as a user makes it."""
        return RedisCluster(host=HOST, port=self.port, **for_redis_py(self.local.tls), **options)

    def redis_to(self, port: int, **options: Any) -> Redis:
        """redis-py's client to one node."""
        return Redis(port=port, **for_redis_py(self.local.tls), **options)

    def redis_cli(self, *words: str, timeout_s: float = 100.0) -> str:
        """What redis-cli prints, which connects as this cluster wants it; its failure is ours."""
        return _printed([*self.command_of("redis-cli"), *words], timeout_s)

    def starling(self, *words: str, timeout_s: float = 100.0) -> str:
        """The same for a `starling` verb."""
        verb, *others = words
        return _printed([*self.command_of("starling", verb), *others], timeout_s)

    def command_of(self, tool: str, *first: str) -> list[str]:
        """How redis-cli, or a `starling` verb, is called to connect to these nodes."""
        program = [str(REDIS_CLI)] if tool == "redis-cli" else [sys.executable, "-m", "starling.tools.cli"]
        return [*program, *first, *(self.local.tls.words() if self.local.tls else [])]

    def place(self, port: int) -> NodeDir:
        """The node at a port."""
        return next(place for place in self.local.node_dirs if place.port == port)

    def signal(self, port: int, number: signal.Signals) -> None:
        """Sends a signal to one node's process."""
        pid = self.place(port).pid()
        assert pid is not None, f"no process at port {port}"
        os.kill(pid, number)

    def kill(self, port: int) -> None:
        """kill -9, and waits until the process is gone."""
        self.signal(port, signal.SIGKILL)
        self.local.processes[port].wait()
        self.client(port).close()

    def terminate(self, port: int) -> None:
        """kill -TERM, and waits until the process has ended by itself."""
        self.signal(port, signal.SIGTERM)
        assert self.local.processes[port].wait() == 0
        self.client(port).close()

    def restart(self, port: int, *, timeout_s: float = 30.0) -> None:
        """Starts a killed node again with what it has on disk."""
        self.local.start(self.place(port))
        self.local.wait_until_serving(self.place(port), timeout_s=timeout_s)

    def primaries(self) -> list[Member]:
        """The primaries that own slots, as the cluster sees it now."""
        cluster = Cluster(self._any_address(), self.local.access)
        found = [member for member in cluster.primaries if member.slots]
        cluster.close()
        return found

    def replica_of(self, primary: Member) -> Member:
        """A replica that follows this primary."""
        cluster = Cluster(primary.address, self.local.access)
        found = cluster.replicas_of(next(one for one in cluster.members if one.id == primary.id))
        cluster.close()
        return found[0]

    def health(self) -> Health:
        """Our own check of the whole cluster."""
        cluster = Cluster(self._any_address(), self.local.access)
        found = check(cluster)
        cluster.close()
        return found

    def _any_address(self) -> tuple[str, int]:
        return next((HOST, place.port) for place in self.local.node_dirs if place.pid() is not None)

    def wait_until_ok(self, timeout_s: float = 30.0) -> None:
        """Waits until every running node says ok, replicas are in step, and the check is clean."""
        wait_until("the cluster to be well", self._unwell, timeout_s)

    def _unwell(self) -> str:
        try:
            return self._ailment()
        except AdminError as error:
            return str(error)  # a node that still loads answers with an error

    def _ailment(self) -> str:
        for place in self.local.node_dirs:
            if place.pid() is None:
                continue
            client = self.client(place.port)
            if cluster_info(client)["cluster_state"] != "ok":
                return f"cluster_state at port {place.port}"
            members = view(client)
            failed = [member for member in members if member.flags & {"fail", "fail?"}]
            if failed:
                return f"port {place.port} sees {failed[0].title} as failed"
            if not members[0].is_primary and not link_is_up(client):
                return f"the replica at port {place.port} is not in step"
        health = self.health()
        return "" if health.is_healthy else "; ".join(health.lines())

    def until(self, what: str, holds: Callable[[], bool], timeout_s: float = 30.0) -> None:
        """Waits until a condition holds."""
        wait_until(what, lambda: "" if holds() else "not yet", timeout_s)


def _printed(command: Sequence[str], timeout_s: float) -> str:
    done = subprocess.run(command, capture_output=True, text=True, timeout=timeout_s, check=False)
    assert done.returncode == 0, f"{' '.join(command)}: {done.stdout}{done.stderr}"
    return done.stdout
