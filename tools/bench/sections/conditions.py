"""Benchmarks SET and GET with different client and server configurations, called conditions.

The conditions are larger values, RESP3, fewer and more clients, full memory, an AOF, a replica, an ACL user
with key patterns, TLS, and cluster mode. In cluster mode, DEL is measured too, as an example of a multi-key
command.
"""

from __future__ import annotations

import tempfile
from collections.abc import Callable
from contextlib import ExitStack
from dataclasses import dataclass, replace
from pathlib import Path

from starling.tools.bench.harness.load import CLIENTS, KEYS, Load, fill_strings
from starling.tools.bench.harness.results import Plan, Rows, run_rounds
from starling.tools.bench.harness.servers import CLUSTER, RunningServer, form_cluster, running, start_replica
from starling.tools.lib.client.connection import info
from starling.tools.lib.local.ports import free_port
from starling.tools.lib.local.tls import TlsFiles, tls_files

_DATA_BYTES = 10_000_000
_USER = ("bench", "secret")
_RULES = ("on", f">{_USER[1]}", "~key:*", "%R~other:*", "&*", "+@all")

Setup = Callable[[RunningServer, ExitStack], RunningServer]
"""A function that configures a running server before a benchmark, for example to use TLS or a replica.
Anything that it starts is cleaned up by the ExitStack.
"""


def _no_setup(server: RunningServer, stack: ExitStack) -> RunningServer:  # noqa: ARG001 - a Setup
    return server


def _in_resp3(server: RunningServer, stack: ExitStack) -> RunningServer:  # noqa: ARG001 - a Setup
    return replace(server, access=("-3",))


def _with_replica(server: RunningServer, stack: ExitStack) -> RunningServer:
    start_replica(server, stack)
    return server


def _with_little_memory(server: RunningServer, stack: ExitStack) -> RunningServer:  # noqa: ARG001 - a Setup
    """Sets maxmemory so that about half of the benchmark's keys fit, which forces eviction."""
    limit = int(info(server.client, "memory")["used_memory"]) + _DATA_BYTES // 2
    server.client.call("CONFIG", "SET", "maxmemory", limit, "maxmemory-policy", "allkeys-lru")
    return server


def as_user(server: RunningServer, stack: ExitStack) -> RunningServer:  # noqa: ARG001 - a Setup
    """Creates an ACL user with key patterns, and returns the server with that user's credentials."""
    server.client.call("ACL", "SETUSER", _USER[0], *_RULES)
    return replace(server, access=("--user", _USER[0], "-a", _USER[1]))


def open_tls_port(server: RunningServer, stack: ExitStack) -> tuple[int, TlsFiles]:
    """Makes the server accept TLS too. Returns the port and the certificates."""
    files = tls_files(Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="starling-bench-"))))
    port = free_port()
    settings = files.options(port)
    wanted = [name for name in settings if name.endswith("-file")] + ["tls-port"]
    server.client.call("CONFIG", "SET", *(arg for name in wanted for arg in (name, settings[name])))
    return port, files


def _with_tls(server: RunningServer, stack: ExitStack) -> RunningServer:
    port, files = open_tls_port(server, stack)
    return replace(server, access=("-p", str(port), *files.cli_args()))


def _in_a_cluster(server: RunningServer, stack: ExitStack) -> RunningServer:  # noqa: ARG001 - a Setup
    form_cluster(server)
    return server


@dataclass(frozen=True)
class Condition:
    """One configuration to benchmark. The defaults are 50 clients, 3-byte values and no persistence."""

    label: str
    setup: Setup = _no_setup
    options: tuple[str, ...] = ()
    """Extra command line arguments for the server."""
    commands: tuple[str, ...] = ("SET", "GET")
    clients: int = CLIENTS
    value_bytes: int = 3
    id: str = ""
    """What takes the label's place in JSON output, if that differs."""


VALUES = (Condition("100 bytes", value_bytes=100), Condition("10,000 bytes", value_bytes=10_000))
CLIENT_SETUPS = (
    Condition("RESP3", _in_resp3),
    Condition("1 client", clients=1),
    Condition("1000 clients", clients=1000),
)
SERVER_SETUPS = (
    Condition("at maxmemory", _with_little_memory, value_bytes=100, id="memory full"),
    Condition("in cluster mode", _in_a_cluster, CLUSTER, ("SET", "GET", "DEL")),
)
DURABILITY = (
    Condition("appendfsync everysec", options=("--appendonly", "yes"), commands=("SET",)),
    Condition("one replica", _with_replica, commands=("SET",)),
)
SECURITY = (
    Condition("ACL key patterns", as_user, id="by a user with key patterns"),
    Condition("TLS", _with_tls, id="by TLS"),
)


def run_conditions(plan: Plan, conditions: tuple[Condition, ...]) -> Rows:
    """Benchmarks each configuration in `conditions` on freshly started servers, and yields the result
    rows.
    """
    for condition in conditions:
        with ExitStack() as stack:
            yield from _run(plan, condition, stack)


def _run(plan: Plan, condition: Condition, stack: ExitStack) -> Rows:
    value = "x" * condition.value_bytes
    keys = min(KEYS, _DATA_BYTES // condition.value_bytes)
    servers = []
    for program in plan.programs:
        server = stack.enter_context(running(program, *condition.options))
        servers.append(condition.setup(server, stack))
        fill_strings(server.client, keys, value)
    for command in condition.commands:
        args = [command, "key:__rand_int__", *([value] if command == "SET" else [])]
        title, row_id = f"{command}, {condition.label}", f"{command}, {condition.id or condition.label}"
        whole = Load(title, args, plan.seconds, row_id=row_id, clients=condition.clients, keys=keys)
        for load in whole.at_each_depth(plan.requests):
            yield from run_rounds(plan, servers, load)
