"""Starts the servers under test on free ports in temporary directories, and cleans them up afterwards."""

from __future__ import annotations

import shutil
import tempfile
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass
from functools import partial
from pathlib import Path

import psutil

from starling.cluster.node.os.system import pinned_to
from starling.hot_path import VARIABLE
from starling.tools.lib.client.connection import NO_AUTH, Arg, Client, as_dict, info
from starling.tools.lib.client.waiting import wait_until
from starling.tools.lib.errors import AdminError
from starling.tools.lib.local.cluster import HOST, LocalCluster
from starling.tools.lib.local.layout import Layout
from starling.tools.lib.local.node_dir import NodeDir
from starling.tools.lib.local.ports import free_port
from starling.tools.lib.local.processes import NODE_COMMAND
from starling.tools.lib.members.form import form, link_is_up
from starling.tools.lib.migration.plan import Assignment
from starling.tools.lib.nodes.slots import even_shares
from starling.tools.testing.event_log import EventLog
from starling.tools.testing.health import fetch_view
from starling.tools.testing.node import Node

SERVER_CORE, LOAD_CORE = 0, 1
WAIT_TIMEOUT_S = 30.0
_DEFAULTS = {
    "cluster-enabled": "no",
    "save": "",
    "appendonly": "no",
    "appendfsync": "everysec",
    "bind": HOST,
    "enable-debug-command": "yes",
}
_UNFORKED = (NODE_COMMAND[0], "-P", *NODE_COMMAND[1:])
"""Replaces NODE_COMMAND, whose nodes would be forked from a helper, and share its memory and its cores."""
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


def _asynchronous(program: Program) -> dict[str, str]:
    """Returns the directives with which Starling replicates as the peers do."""
    return {"cluster-write-acks": "0"} if program.is_starling else {}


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
    def runs_there(process: psutil.Process) -> bool:
        try:
            return Path(process.cwd()).is_relative_to(folder)
        except psutil.Error, OSError:
            return False

    found = [process for process in psutil.process_iter() if runs_there(process)]
    for process in found:
        with suppress(psutil.Error):
            process.kill()
    psutil.wait_procs(found, WAIT_TIMEOUT_S)


@contextmanager
def started(
    program: Program,
    options: Sequence[str] = (),
    core: int | None = SERVER_CORE,
    port: int = 0,
    config: Sequence[str] = (),
) -> Iterator[Node]:
    """Starts a server without persistence, and kills it when the block ends. `options` are pairs of --NAME
    and VALUE, and `config` has the lines of a config file. The server may not be listening yet.
    """
    command = _UNFORKED if program.command == NODE_COMMAND else program.command
    with server_folder() as folder:
        if config:
            NodeDir(folder, port).add_config(*config)
        defaults = _DEFAULTS | _asynchronous(program)
        node = Node(folder, HOST, port or free_port(), command, lambda *_: defaults, NO_AUTH, EventLog())
        node.settings = {name.removeprefix("--"): value for name, value in as_dict([*options]).items()}
        try:
            # Pinning keeps the server and the load generator from competing for the same core.
            with pinned_to(core):
                node.start()
            yield node
        finally:
            node.end()


@contextmanager
def running(
    program: Program, *options: str, core: int | None = SERVER_CORE, port: int = 0
) -> Iterator[RunningServer]:
    """Starts a server and waits until it answers PING."""
    with started(program, options, core, port) as node:
        node.wait_until_serving()
        yield RunningServer(program, node.port, node.admin, node.pid)


def unsharded_options(first: int, port: int) -> list[str]:
    """Returns the options of one of three nodes from port `first` on. Its standalone-port is `port` + 3."""
    seeds = " ".join(f"{HOST}:{first + index}" for index in range(3))
    options = [*CLUSTER, "--cluster-unsharded", "yes", "--cluster-seeds", seeds, "--cluster-settle-ms", "0"]
    return [*options, "--protected-mode", "no", "--standalone-port", str(port + 3)]


def form_cluster(*primaries: RunningServer, replicas: Sequence[RunningServer] = ()) -> None:
    """Shares the slots evenly, gives the first primary the replicas, and waits for a healthy cluster."""
    clients = {each.client.address: each.client for each in (*primaries, *replicas)}
    roles = [*map(Assignment, clients, even_shares(len(primaries)), strict=False)]
    form(roles + [Assignment(each.client.address, primary=roles[0].address) for each in replicas], clients)


def wait_until_ready(client: Client) -> None:
    """Waits until a cluster node serves requests and, if it is a replica, is in sync."""
    wait_until("a node to be ready", lambda: fetch_view(client).problem, WAIT_TIMEOUT_S)


def error_of(client: Client, *request: Arg) -> str:
    """A condition for wait_until(): returns "" once the request succeeds."""
    try:
        client.call(*request)
    except AdminError as error:
        return str(error)
    return ""


def cpu_s(*clients: Client, with_children: bool = False) -> float:
    """Returns the CPU seconds that the servers have used, optionally including exited child processes."""
    reports = [info(client, "cpu") for client in clients]
    names = ["user", "sys", *(["user_children", "sys_children"] if with_children else [])]
    return sum(float(fields[f"used_cpu_{name}"]) for fields in reports for name in names)


def aof_rewrite(client: Client) -> str:
    """A condition for wait_until(): returns "" unless an AOF rewrite is running or scheduled."""
    fields = info(client, "persistence")
    return "" if fields["aof_rewrite_in_progress"] == fields["aof_rewrite_scheduled"] == "0" else "a rewrite"


def rewrite_aofs(*clients: Client) -> None:
    """Rewrites the servers' AOFs, and waits until all have finished."""
    for client in clients:
        wait_until("an AOF rewrite to start", partial(error_of, client, "BGREWRITEAOF"), WAIT_TIMEOUT_S)
    for client in clients:
        wait_until("an AOF rewrite to end", partial(aof_rewrite, client), 10 * WAIT_TIMEOUT_S)


def start_replica(server: RunningServer, stack: ExitStack, *options: str) -> Client:
    """Starts a replica of the server on the load generator's core, and waits until it is in sync."""
    replica = stack.enter_context(running(server.program, *options, core=LOAD_CORE)).client
    server.client.call("CONFIG", "SET", "repl-diskless-sync-delay", 0)
    replica.call("REPLICAOF", HOST, server.port)
    wait_until("the replica", lambda: "" if link_is_up(replica) else "the link is not up", WAIT_TIMEOUT_S)
    return replica


@dataclass(frozen=True)
class BenchCluster:
    """A running cluster for a benchmark, whose nodes are either all Starling or all redis-server."""

    name: str
    local: LocalCluster


@contextmanager
def cluster(
    program: Program, replicas: int, node_timeout_ms: int, **directives: str
) -> Iterator[BenchCluster]:
    """Runs a cluster of three primaries with `replicas` replicas each, as `starling up` does. A test
    cluster would distort the times, because its nodes talk through a proxy.
    """
    options = {
        **_asynchronous(program),
        "save": "",
        "cluster-node-timeout": str(node_timeout_ms),
        "shutdown-on-sigterm": "default",
        "repl-diskless-sync-delay": "0",
        **directives,
    }
    with server_folder() as folder:
        layout = Layout(free_port(3 * (replicas + 1)), 3, replicas, options)
        local = LocalCluster(folder, layout, program.command)
        try:
            local.up()
            yield BenchCluster(program.name, local)
        finally:
            local.down()
