"""The servers that are measured: started on free ports in folders of their own, and gone afterwards."""

from __future__ import annotations

import os
import shutil
import subprocess
import tempfile
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path

from starling.hot_path import VARIABLE
from starling.tools.admin.client import AdminError, Client
from starling.tools.admin.form import cluster_info
from starling.tools.admin.waiting import wait_until
from starling.tools.up.local import HOST, Layout, LocalCluster
from starling.tools.up.ports import free_port
from starling.tools.up.processes import NODE_COMMAND, NodeDir, environment, wait_until_serving

SERVER_CORE, LOAD_CORE = 0, 1
WAIT_TIMEOUT_S = 30.0
_QUIET = ("--save", "", "--appendonly", "no", "--bind", HOST, "--enable-debug-command", "yes")
CLUSTER = ("--cluster-enabled", "yes")


@dataclass(frozen=True)
class Program:
    """A server by its name in the table, and the command that starts it with redis-server's arguments."""

    name: str
    command: tuple[str, ...]


REFERENCE = "redis-server"
STARLING = Program("Starling", NODE_COMMAND)
PURE_PYTHON = Program("interpreted", ("env", f"{VARIABLE}=interpreted", *NODE_COMMAND))


def redis_server() -> Program:
    """The one that is installed here. Raises AdminError."""
    path = shutil.which(REFERENCE)
    if path is None:
        raise AdminError("redis-server is not installed (Debian: apt install redis-server)")
    return Program(REFERENCE, (path,))


@dataclass(frozen=True)
class RunningServer:
    """A running server. `access` are the options by which redis-benchmark gets in."""

    program: Program
    port: int
    client: Client
    pid: int = 0
    access: tuple[str, ...] = ()

    @property
    def name(self) -> str:
        """The program's."""
        return self.program.name


@contextmanager
def on_core(core: int | None) -> Iterator[None]:
    """Keeps what is started meanwhile, with all its threads, on one core, so that server and load do not
    chase each other; where possible."""
    if core is None or not hasattr(os, "sched_setaffinity") or core not in os.sched_getaffinity(0):
        yield
        return
    before = os.sched_getaffinity(0)
    os.sched_setaffinity(0, {core})
    try:
        yield
    finally:
        os.sched_setaffinity(0, before)


@contextmanager
def server_folder() -> Iterator[Path]:
    """A temporary folder for servers. Whatever still runs there in the end is killed: children of servers,
    and one that was being started when Ctrl-C came."""
    with tempfile.TemporaryDirectory(prefix="starling-bench-") as name:
        folder = Path(name).resolve()
        try:
            yield folder
        finally:
            _end_strays(folder)


def _end_strays(folder: Path) -> None:
    import psutil  # the other verbs need not wait for it

    def lives_there(process: psutil.Process) -> bool:
        try:
            return Path(process.cwd()).is_relative_to(folder)
        except (psutil.Error, OSError):
            return False

    found = [process for process in psutil.process_iter() if lives_there(process)]
    for process in found:
        with suppress(psutil.Error):
            process.kill()
    psutil.wait_procs(found, WAIT_TIMEOUT_S)


@contextmanager
def started(
    program: Program, options: Sequence[str] = (), core: int | None = SERVER_CORE
) -> Iterator[tuple[NodeDir, subprocess.Popen[bytes]]]:
    """A server that may not listen yet. It keeps nothing, does not hear our Ctrl-C, and is killed in the
    end."""
    with server_folder() as folder:
        node_dir = NodeDir(folder, free_port())
        args = [*program.command, "--port", str(node_dir.port), "--dir", str(folder), *_QUIET, *options]
        with node_dir.log.open("wb") as log, on_core(core):
            process = subprocess.Popen(
                args,
                cwd=folder,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                env=environment(),
                start_new_session=True,
            )
        try:
            yield node_dir, process
        finally:
            process.kill()
            process.wait()


@contextmanager
def running(program: Program, *options: str, core: int | None = SERVER_CORE) -> Iterator[RunningServer]:
    """A server that answers."""
    with started(program, options, core) as (node_dir, process):
        client = Client((HOST, node_dir.port))
        try:
            wait_until_serving(client, node_dir, lambda: process.poll() is not None)
            yield RunningServer(program, node_dir.port, client, process.pid)
        finally:
            client.close()


def own_all_slots(server: RunningServer) -> None:
    """Makes a cluster of one node."""
    server.client.call("CLUSTER", "ADDSLOTSRANGE", 0, 16383)

    def missing() -> str:
        state = cluster_info(server.client)["cluster_state"]
        return "" if state == "ok" else f"cluster_state:{state}"

    wait_until(f"{server.name} to be a cluster", missing, WAIT_TIMEOUT_S)


def info(client: Client, section: str) -> dict[str, str]:
    """A section of INFO."""
    lines = client.text("INFO", section).splitlines()
    return dict(line.split(":", 1) for line in lines if ":" in line)


def cpu_s(client: Client, *, with_children: bool = False) -> float:
    """The CPU time that a server has used; with that of its children that have ended, if that is wanted."""
    fields = info(client, "cpu")
    names = ["user", "sys", *(["user_children", "sys_children"] if with_children else [])]
    return sum(float(fields[f"used_cpu_{name}"]) for name in names)


def replicate(replica: RunningServer, primary: RunningServer) -> None:
    """Makes a replica and waits until it has all."""
    replica.client.call("REPLICAOF", HOST, primary.port)
    wait_until("the replica to follow", lambda: link_is_down(replica.client), WAIT_TIMEOUT_S)


def link_is_down(replica: Client) -> str:
    """For wait_until: nothing once a replica follows its primary."""
    return "" if info(replica, "replication")["master_link_status"] == "up" else "the link is not up"


@dataclass(frozen=True)
class BenchCluster:
    """A running cluster."""

    program: Program
    local: LocalCluster

    @property
    def name(self) -> str:
        """The program's."""
        return self.program.name


@contextmanager
def cluster(program: Program, replicas: int, node_timeout_ms: int) -> Iterator[BenchCluster]:
    """Three primaries, each with so many replicas."""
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
