"""Attaches to a cluster that already runs on this machine, so that faults can be injected into it.

Each node's pid is verified first, so that an unrelated process never gets a signal.
"""

from __future__ import annotations

import os
import shutil
import time
from contextlib import suppress
from pathlib import Path

import psutil

from starling.cluster.server.host import Startup
from starling.tools.lib.client.connection import Access, Address, Client, ServerError, info, show
from starling.tools.lib.errors import AdminError
from starling.tools.lib.live.processes import Process, process_of
from starling.tools.lib.local.processes import start_detached
from starling.tools.lib.nodes import topology
from starling.tools.testing.event_log import EventLog
from starling.tools.testing.node import Node
from starling.tools.testing.running import RunningCluster

_POLL_S = 0.01


class ExternalProcess:
    """A Popen-like handle (poll, wait, send_signal) for a node process that was not started by this
    program.
    """

    returncode = None
    """Always None, because only a process's parent can read its exit code."""

    def __init__(self, process: Process) -> None:
        self._process = process
        self.pid = process.pid

    def poll(self) -> int | None:
        """Returns None while the process is running, and 0 afterwards."""
        is_alive = self._process.is_running() and self._process.status() != psutil.STATUS_ZOMBIE
        return None if is_alive else 0

    def wait(self) -> int:
        """Waits until the process has exited, even if its parent has not reaped it yet."""
        while (code := self.poll()) is None:
            time.sleep(_POLL_S)
        return code

    def send_signal(self, sig: int) -> None:
        """Sends a signal, unless the process has exited: its pid may have been reused."""
        if self.poll() is None:
            self._process.send_signal(sig)


class ExistingNode(Node):
    """A node of an existing cluster. It is restarted with its original command line and directory."""

    def __init__(
        self, address: Address, process: Process, startup: Startup, access: Access, event_log: EventLog
    ) -> None:
        self.host, port = address
        folder = Path(process.cwd())
        super().__init__(folder, self.host, port, startup.arguments, lambda *_: {}, access, event_log)
        self._startup = startup
        self._process = ExternalProcess(process)

    def start(self) -> None:
        """Starts the process without waiting for it to accept connections."""
        log = self._dir.log if self._dir.log.exists() else Path("/dev/null")
        process = start_detached(self._command, self._startup.directory, log, self._startup.environment)
        # The node outlives this process. Without this, Popen would warn that it is still running.
        process.returncode = 0
        self._process = ExternalProcess(Process(process.pid))
        if self._dir.pidfile.exists():  # `starling down` reads it.
            self._dir.pidfile.write_text(f"{process.pid}\n")


class ExistingCluster(RunningCluster):
    """A user's already running cluster into which faults are injected. Unlike a test cluster's, its data must
    survive.
    """

    def undo_faults(self) -> None:
        """Undoes the faults. Before restarting a dead primary, waits for its failover if one is possible.

        A primary restarted too early would keep its role and load stale data from disk. Its replicas would
        then sync from it and lose their newer writes.
        """
        for node in self.nodes:
            if node.is_paused:
                node.resume()  # Its vote may be needed for the failover.
            if node.loss and (node.is_running or not node.loss.had_replicas):
                node.loss = None
        with suppress(AdminError):
            self.wait_failover()
        super().undo_faults()


def _startup_of(client: Client, process: Process) -> Startup:
    """Returns how a node was started. Redis cannot say, but `ps` shows its command line."""
    try:
        _, arguments, _, directory, _, variables = client.call("CONFIG", "STARTUP")
    except ServerError:
        return Startup(tuple(process.cmdline()), process.cwd(), {})
    pairs = (os.fsdecode(variable).split("=", 1) for variable in variables)
    return Startup(tuple(map(os.fsdecode, arguments)), os.fsdecode(directory), dict(pairs))


def find_cluster(where: Address, access: Access) -> RunningCluster:
    """Attaches to the cluster at `where`. Raises AdminError unless all nodes reply and are local
    processes.
    """
    if access.tls is not None:
        raise AdminError("cannot inject faults into a running cluster that uses TLS")
    found = topology.Cluster(where, access)
    try:
        if found.lost:
            raise AdminError(f"a node is unreachable: {next(iter(found.lost.values()))}")
        cluster = ExistingCluster(access)
        for member in sorted(found.members, key=lambda each: each.address):
            client = found.client(member)
            process = process_of(client, int(info(client, "server").get("process_id", 0)))
            if process is None:
                raise AdminError(f"{show(member.address)} is not a local process that can be signalled")
            startup = _startup_of(client, process)
            if not shutil.which(startup.arguments[0]):
                raise AdminError(
                    f"{show(member.address)} does not expose its command line and could not be restarted: "
                    "faults can be injected only into Starling nodes"
                )
            cluster.nodes.append(ExistingNode(member.address, process, startup, access, cluster.event_log))
    except psutil.Error as error:
        raise AdminError(f"{show(where)}: {error}") from error
    finally:
        found.close()
    return cluster
