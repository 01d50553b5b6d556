"""Attaches to a cluster that already runs on this machine, so that faults can be injected into it.

Each node's pid is verified first, so that an unrelated process never gets a signal.
"""

from __future__ import annotations

import math
import os
import shutil
import signal
import time
from contextlib import closing, suppress
from pathlib import Path
from threading import RLock, Thread

import psutil

from starling.cluster.server.host import Startup
from starling.tools.lib.client.connection import Access, Address, Client, ServerError, info, show
from starling.tools.lib.client.waiting import wait_until
from starling.tools.lib.errors import AdminError
from starling.tools.lib.live.processes import Process, process_of
from starling.tools.lib.local import fork_server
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
        with suppress(psutil.NoSuchProcess):
            if self._process.is_running() and self._process.status() != psutil.STATUS_ZOMBIE:
                return None
        return 0

    def wait(self) -> int:
        """Waits until the process has exited, even if its parent has not reaped it yet."""
        while (code := self.poll()) is None:
            time.sleep(_POLL_S)
        return code

    def send_signal(self, sig: int) -> None:
        """Sends a signal, unless the process has exited: its pid may have been reused."""
        with suppress(psutil.NoSuchProcess):
            self._process.send_signal(sig)


class ExistingNode(Node):
    """A node of an existing cluster. It is restarted with the command line and directory of its latest
    process, which someone else may have started, for example with `starling up`.
    """

    def __init__(
        self, address: Address, process: Process, startup: Startup, access: Access, event_log: EventLog
    ) -> None:
        self.host, port = address
        folder = Path(process.cwd())
        super().__init__(folder, self.host, port, startup.arguments, lambda *_: {}, access, event_log)
        self._startup = startup
        self._process = ExternalProcess(process)
        self._last_signal: signal.Signals | None = None
        """Our last signal to the node, until a new process serves or someone else has started one."""
        self._lock = RLock()

    @property
    def is_stopped_by_others(self) -> bool:
        """Whether the node is dead or paused, but not through this object."""
        ours = signal.SIGSTOP if self.is_paused else signal.SIGKILL
        return not self.is_running and self._last_signal != ours

    def _latest(self) -> fork_server.Process | None:
        with self._lock, suppress(psutil.NoSuchProcess):
            if self._process and self._process.poll() is not None and (pid := self._find_pid()):
                self._process, self._last_signal = ExternalProcess(process := Process(pid)), None
                Thread(target=self._read_startup, args=(process,), daemon=True).start()
        return self._process

    def _find_pid(self) -> int | None:
        """The pidfile names a node before it listens. The search for one without a pidfile is slow."""
        return self._dir.pid() or (self._dir.listener() if self._is_port_open(self.port) else None)

    def _read_startup(self, process: Process) -> None:
        """Asks a new process how it was started, so that a restart does not bring back older settings."""

        def missing() -> str:
            try:
                if ExternalProcess(process).poll() is None:
                    startup = _startup_of(client, process)
                    self._startup = startup if shutil.which(startup.arguments[0]) else self._startup
            except (AdminError, psutil.Error) as error:
                return str(error)
            return ""

        with closing(Client(self.admin.address, self._access)) as client:
            wait_until("the node's command line", missing, math.inf)

    def _send(self, number: signal.Signals) -> fork_server.Process | None:
        with self._lock:
            process = super()._send(number)
            self._last_signal = number
        return process

    def start(self) -> None:
        """Starts the process without waiting for it to accept connections, unless someone else just has.

        Raises AdminError if the program cannot be run.
        """
        with self._lock:
            if self._is_alive():
                return
            startup = self._startup
            try:
                process = start_detached(
                    startup.arguments, startup.directory, self._dir.log, startup.environment
                )
            except OSError as error:
                raise AdminError(f"the node at port {self.port} did not start: {error}") from error
            # The node outlives this process. Without this, Popen would warn that it is still running.
            process.returncode = 0
            self._process = ExternalProcess(Process(process.pid))
            if self._dir.pidfile.exists() and self._dir.pid() is None:  # `starling down` reads it.
                self._dir.pidfile.write_text(f"{process.pid}\n")

    def wait_until_serving(self) -> None:
        super().wait_until_serving()
        self._last_signal = None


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

    def release(self) -> list[Node]:
        """Undoes only the faults that were injected through this object.

        The nodes that someone else has stopped, as with `starling down`, stay so. They are removed from
        `nodes` and returned. The cluster may not become healthy without them, so that is then not awaited.
        """
        left: list[Node] = [
            node for node in self.nodes if isinstance(node, ExistingNode) and node.is_stopped_by_others
        ]
        if not left:
            self.heal()
            return []
        self.nodes = [node for node in self.nodes if node not in left]
        for node in left:
            node.loss = None
            node.admin.close()
        self.undo_faults()
        return left


def _startup_of(client: Client, process: Process) -> Startup:
    """Returns how a node was started. Redis cannot say, but `ps` shows its command line."""
    try:
        _, arguments, _, directory, _, variables = client.call("CONFIG", "STARTUP")
    except ServerError:
        return Startup(tuple(process.cmdline()), process.cwd(), {})
    pairs = (os.fsdecode(variable).split("=", 1) for variable in variables)
    return Startup(tuple(map(os.fsdecode, arguments)), os.fsdecode(directory), dict(pairs))


def find_cluster(where: Address, access: Access) -> ExistingCluster:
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
