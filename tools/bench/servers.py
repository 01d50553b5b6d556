"""Starts the servers under test on free ports in temporary directories, and cleans them up afterwards."""

from __future__ import annotations

import shutil
import subprocess
import tempfile
from collections.abc import Iterator, Sequence
from contextlib import closing, contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path

from starling.cluster.node.os.system import pinned_to
from starling.hot_path import VARIABLE
from starling.tools.admin.client import AdminError, Client, info
from starling.tools.admin.common.waiting import wait_until
from starling.tools.admin.members.form import cluster_info
from starling.tools.up.layout import Layout
from starling.tools.up.local import HOST, LocalCluster
from starling.tools.up.ports import free_port
from starling.tools.up.processes import NODE_COMMAND, NodeDir, start_detached, wait_until_serving

SERVER_CORE, LOAD_CORE = 0, 1
WAIT_TIMEOUT_S = 30.0
_BASE_OPTIONS = ("--save", "", "--appendonly", "no", "--bind", HOST, "--enable-debug-command", "yes")
CLUSTER = ("--cluster-enabled", "yes")


@dataclass(frozen=True)
class Program:
    """A server program: its name in the results, and a command that accepts redis-server's arguments."""

    name: str
    command: tuple[str, ...]

    @property
    def is_starling(self) -> bool:
        return self.name in BUILDS


REFERENCE = "redis-server"
STARLING = Program("Starling", NODE_COMMAND)
PURE_PYTHON = Program("interpreted", ("env", f"{VARIABLE}=interpreted", *NODE_COMMAND))
BASELINE = "baseline"
BUILDS = (STARLING.name, PURE_PYTHON.name, BASELINE)
"""The names of Starling's builds. Every other server is a peer."""


def redis_server() -> Program:
    """Returns the redis-server that is on PATH. Raises AdminError if there is none."""
    path = shutil.which(REFERENCE)
    if path is None:
        raise AdminError("redis-server is not installed (Debian: apt install redis-server)")
    return Program(REFERENCE, (path,))


@dataclass(frozen=True)
class RunningServer:
    """A running server. `access` holds the extra options that redis-benchmark needs to connect to it."""

    program: Program
    port: int
    client: Client
    pid: int = 0
    access: tuple[str, ...] = ()

    @property
    def name(self) -> str:
        """The name under which this server's results are recorded."""
        return self.program.name


@contextmanager
def server_folder() -> Iterator[Path]:
    """Yields a temporary directory for servers, and finally kills every process that still runs in it.

    That catches the servers' children, and a server that was being started when Ctrl-C arrived.
    """
    with tempfile.TemporaryDirectory(prefix="starling-bench-") as name:
        folder = Path(name).resolve()
        try:
            yield folder
        finally:
            _kill_processes_in(folder)


def _kill_processes_in(folder: Path) -> None:
    import psutil  # Imported here so that the other subcommands do not pay for loading it.

    def runs_there(process: psutil.Process) -> bool:
        try:
            return Path(process.cwd()).is_relative_to(folder)
        except (psutil.Error, OSError):
            return False

    found = [process for process in psutil.process_iter() if runs_there(process)]
    for process in found:
        with suppress(psutil.Error):
            process.kill()
    psutil.wait_procs(found, WAIT_TIMEOUT_S)


@contextmanager
def started(
    program: Program, options: Sequence[str] = (), core: int | None = SERVER_CORE, port: int = 0
) -> Iterator[tuple[NodeDir, subprocess.Popen[bytes]]]:
    """Starts a server without persistence, and kills it when the block ends.

    The server may not be listening yet when the block begins. It does not receive our Ctrl-C.
    """
    with server_folder() as folder:
        node_dir = NodeDir(folder, port or free_port())
        args = [*program.command, "--port", str(node_dir.port), "--dir", str(folder)]
        args += [*_BASE_OPTIONS, *options]
        # Pinning keeps the server and the load generator from competing for the same core.
        with pinned_to(core):
            process = start_detached(args, folder, node_dir.log)
        try:
            yield node_dir, process
        finally:
            process.kill()
            process.wait()


@contextmanager
def running(
    program: Program, *options: str, core: int | None = SERVER_CORE, port: int = 0
) -> Iterator[RunningServer]:
    """Starts a server and waits until it answers PING."""
    with (
        started(program, options, core, port) as (node_dir, process),
        closing(Client((HOST, node_dir.port))) as client,
    ):
        wait_until_serving(client, node_dir, lambda: process.poll() is not None)
        yield RunningServer(program, node_dir.port, client, process.pid)


def own_all_slots(server: RunningServer) -> None:
    """Turns the server into a one-node cluster that owns all slots."""
    server.client.call("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
    wait_for_cluster(server)


def wait_for_cluster(server: RunningServer) -> None:
    """Waits until a cluster node serves requests."""

    def missing() -> str:
        state = cluster_info(server.client)["cluster_state"]
        return "" if state == "ok" else f"cluster_state:{state}"

    wait_until(f"{server.name} to be a cluster", missing, WAIT_TIMEOUT_S)


def cpu_s(client: Client, *, with_children: bool = False) -> float:
    """Returns the CPU seconds that a server has used, optionally including its exited child processes."""
    fields = info(client, "cpu")
    names = ["user", "sys", *(["user_children", "sys_children"] if with_children else [])]
    return sum(float(fields[f"used_cpu_{name}"]) for name in names)


def replicate(replica: RunningServer, primary: RunningServer) -> None:
    """Makes one server a replica of another, and waits for the full sync to finish."""
    replica.client.call("REPLICAOF", HOST, primary.port)
    wait_until("the replica to sync", lambda: link_is_down(replica.client), WAIT_TIMEOUT_S)


def link_is_down(replica: Client) -> str:
    """A condition for wait_until(): returns "" once the replica's link to its primary is up."""
    return "" if info(replica, "replication")["master_link_status"] == "up" else "the link is not up"


@dataclass(frozen=True)
class BenchCluster:
    """A running cluster for a benchmark, whose nodes are either all Starling or all redis-server."""

    program: Program
    local: LocalCluster

    @property
    def name(self) -> str:
        """The name under which this cluster's results are recorded."""
        return self.program.name


@contextmanager
def cluster(program: Program, replicas: int, node_timeout_ms: int) -> Iterator[BenchCluster]:
    """Runs a cluster of three primaries with `replicas` replicas each."""
    options = {
        "save": "",
        "cluster-node-timeout": str(node_timeout_ms),
        "shutdown-on-sigterm": "default",
        "repl-diskless-sync-delay": "0",
    }
    with server_folder() as folder:
        layout = Layout(free_port(3 * (replicas + 1)), 3, replicas, options)
        local = LocalCluster(folder, layout, program.command)
        try:
            local.up()
            yield BenchCluster(program, local)
        finally:
            local.down()
