"""Counts the instructions of one client's unpipelined requests to a primary with two replicas.

The rows are `instructions:SETUP:COMMAND:ROLE:FIGURE`. They show changes that are far below a timing's noise.
"""

from __future__ import annotations

import secrets
import time
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, closing
from dataclasses import dataclass
from functools import partial
from pathlib import Path

import psutil

from starling.tools.bench.harness.callgrind import TIMEOUT_S, Callgrind
from starling.tools.bench.harness.results import Plan, Rows, row_of
from starling.tools.bench.harness.servers import Program, aof_rewrite, error_of, server_folder, started
from starling.tools.lib.client.connection import Access, Arg, Client, UnreachableError, info
from starling.tools.lib.client.waiting import wait_until
from starling.tools.lib.errors import AdminError
from starling.tools.lib.local.cluster import HOST
from starling.tools.lib.local.ports import free_port
from starling.tools.testing.node import Node

_FIGURES = {"executed": " instr", "code-misses": " misses", "data-misses": " misses"}
_ROLES = {"set": ("primary", "replica"), "get": ("primary",)}
_REQUESTS, _KEYS = 2000, 100
_POLL_S = 0.0002
_PEER_DIRECTIVES = ("append", "maxmemory", "save", "stop-writes")
"""The peers get the directives that begin like this. As with Sentinel, they run outside cluster mode."""
_LONG_TIMEOUTS = ("cluster-node-timeout", 60_000, "cluster-write-acks-timeout-ms", 60_000)
"""While callgrind counts, a node is so slow that it would drop out of the in-sync set."""


@dataclass(frozen=True)
class Setup:
    """The directives of the three nodes, apart from addresses, paths and secrets."""

    name: str
    directives: Mapping[str, str]
    commands: Sequence[str] = tuple(_ROLES)
    figures: Sequence[str] = ("executed",)
    """With simulated caches, a cluster node would need most of a core for its gossip."""

    @property
    def is_shipped(self) -> bool:
        """Whether it stands for deploy/NAME.conf, which an installed package lacks."""
        return "cluster-name" in self.directives

    def directives_of(self, program: Program) -> dict[str, str]:
        """Returns those directives that apply to the program."""
        prefixes = "" if program.is_starling else _PEER_DIRECTIVES
        return {name: value for name, value in self.directives.items() if name.startswith(prefixes)}

    def units(self, command: str) -> dict[str, str]:
        """Returns the unit of each of a command's rows, by ID."""
        prefix = f"instructions:{self.name}:{command}"
        return {
            f"{prefix}:{role}:{name}": _FIGURES[name] for role in _ROLES[command] for name in self.figures
        }


_SHIPPED = {
    "cluster-enabled": "yes",
    "cluster-unsharded": "yes",  # A baseline of release 2.0 refuses `cluster-shards 1`.
    "cluster-node-timeout": "5000",
    "maxmemory": "2gb",
    "maxmemory-clients": "640mb",
    "cluster-link-sendbuf-limit": "320mb",
    "activedefrag": "yes",
}
_CACHE = {
    "cluster-name": "cache",
    "standalone-split-transactions": "yes",
    "shutdown-on-sigterm": "failover force",
    "cluster-require-full-coverage": "no",
    "maxmemory-policy": "allkeys-lru",
    "cluster-write-acks": "0",
    "appendonly": "no",
    "save": "3600 1",
    "stop-writes-on-bgsave-error": "no",
}
_DURABLE = {
    "cluster-name": "durable",
    "cluster-replicas": "2",
    "shutdown-on-sigterm": "failover",
    "maxmemory-policy": "noeviction",
    "cluster-write-acks": "1",
    "appendonly": "yes",
    "appendfsync": "always",
    "save": "",
}
CACHE_CONF = Setup("cache", _SHIPPED | _CACHE)
SETUPS = (
    Setup("aof", {"appendonly": "yes"}, ("set",), tuple(_FIGURES)),
    CACHE_CONF,
    Setup("durable", _SHIPPED | _DURABLE),
)


def directives(setup: Setup, program: Program, first: int, port: int, secret: Path) -> dict[str, str]:
    """Returns the directives of one of three nodes from port `first` on."""
    if setup.is_shipped and program.is_starling:
        ports = {"standalone-port": port + 3, "sentinel-port": port + 6, "metrics-port": port + 9}
        return {
            **setup.directives,
            "cluster-seeds": " ".join(f"{HOST}:{first + index}" for index in range(3)),
            **{name: str(each) for name, each in ports.items()},
            **dict.fromkeys(("requirepass-file", "masterauth-file", "cluster-secret-file"), str(secret)),
        }
    found = setup.directives_of(program)
    if setup.is_shipped:
        found |= dict.fromkeys(("requirepass", "masterauth"), secret.read_text())
    return found if port == first else found | {"replicaof": f"{HOST} {first}"}


class _CountedShard:
    """Three nodes, with the primary first in `nodes`, and their client."""

    def __init__(self, setup: Setup, program: Program, folder: Path, stack: ExitStack) -> None:
        first, secret = free_port(12), folder / "secret"
        secret.write_text(secrets.token_hex())
        access = Access((secret.read_text(),) if setup.is_shipped else ())
        self.nodes: list[Node] = []
        for port in range(first, first + 3):
            own = directives(setup, program, first, port, secret)
            # Under Valgrind, ordinary commands would be logged as slow.
            options = ["--slowlog-log-slower-than", "10000000", "--repl-diskless-sync-delay", "0"]
            options += [part for name, value in own.items() for part in (f"--{name}", value)]
            node = stack.enter_context(started(program, options, None, port))
            node.admin = Client((HOST, port), access, timeout_s=TIMEOUT_S)
            self.nodes.append(node)
        wait_until("the replicas", self._missing, TIMEOUT_S)
        self.nodes.sort(key=lambda node: info(node.admin, "replication")["role"] != "master")
        self._processes = [psutil.Process(node.pid) for node in self.nodes]
        port = self.nodes[0].port + (3 if "standalone-port" in own else 0)
        self._client = stack.enter_context(closing(Client((HOST, port), access, timeout_s=TIMEOUT_S)))
        wait_until("a write", partial(error_of, self._client, "SET", "first", "write"), TIMEOUT_S)
        needs_wait = setup.directives.get("cluster-write-acks") == "1" and not program.is_starling
        self._wait: list[Sequence[Arg]] = [("WAIT", 2, 0)] if needs_wait else []
        for node in self.nodes:
            # One run of the cron costs as much as twenty requests, and Valgrind makes its pace uneven.
            node.admin.call_all([("CONFIG", "SET", "repl-timeout", 86_400), ("DEBUG", "PAUSE-CRON", 1)])
            if program.is_starling:
                node.admin.call("CONFIG", "SET", *_LONG_TIMEOUTS)

    def _missing(self) -> str:
        for node in self.nodes:
            if not node.is_running:
                node.wait_until_serving()  # It raises an error that quotes the log.
        try:
            reports = str([info(node.admin, "replication") for node in self.nodes])
        except UnreachableError as error:
            return str(error)
        if reports.count("'master_link_status': 'up'") < 2 or reports.count("state=online") < 2:
            return "a replica is not in sync"
        return max(aof_rewrite(node.admin) for node in self.nodes)

    def history(self) -> tuple[str, ...]:
        """Returns a value that changes with a failover, or when a replica loses its link."""
        fields = info(self.nodes[0].admin, "default")
        return tuple(fields[name] for name in ("role", "connected_slaves", "sync_full", "sync_partial_ok"))

    def send(self, command: str, requests: int) -> None:
        """Sends each request once all nodes sleep. A replica that lagged would save work by batching."""
        for number in range(requests):
            key = f"key:{number % _KEYS:012}"
            self._client.call_all(
                [("SET", key, f"{number:0100}"), *self._wait] if command == "set" else [("GET", key)]
            )
            deadline_s = time.monotonic() + TIMEOUT_S
            for process in self._processes:
                while process.status() in (psutil.STATUS_RUNNING, psutil.STATUS_DISK_SLEEP):
                    if time.monotonic() > deadline_s:
                        raise AdminError(f"a node is still busy {TIMEOUT_S:.0f} s after a request")
                    time.sleep(_POLL_S)


def instruction_ids() -> list[str]:
    return [row_id for setup in SETUPS for command in setup.commands for row_id in setup.units(command)]


def run_instructions(plan: Plan) -> Rows:
    """Measures one program after the other, since counts do not drift as timings do."""
    if plan.profiles is not None:
        plan.profiles.mkdir(parents=True, exist_ok=True)
    for setup in SETUPS:
        commands = [each for each in setup.commands if any(map(plan.selects, setup.units(each)))]
        rounds: dict[str, list[dict[str, float]]] = defaultdict(lambda: [{} for _ in range(plan.rounds)])
        for program in plan.programs if commands else ():
            with ExitStack() as stack:
                for row_id, at, value in _read(plan, setup, commands, program, stack):
                    rounds[row_id][at][program.name] = value
        for units in map(setup.units, commands):
            yield from (row_of(each, units[each], *rounds[each]) for each in units if plan.selects(each))


def _read(
    plan: Plan, setup: Setup, commands: Sequence[str], program: Program, stack: ExitStack
) -> Iterator[tuple[str, int, float]]:
    """Yields each row's ID, the round and the value."""
    folder = stack.enter_context(server_folder())
    callgrind = Callgrind(folder)
    shard = _CountedShard(setup, callgrind.wrap(program, with_caches=len(setup.figures) > 1), folder, stack)
    shard.send("set", _KEYS)
    history = shard.history()
    callgrind.instrument({"primary": shard.nodes[0].pid, "replica": shard.nodes[1].pid})
    for command in commands:
        prefix = (plan.profiles or folder) / f"{program.name.lower()}-{setup.name}-{command}"
        shard.send(command, _KEYS)
        for at in range(plan.rounds):
            counts = callgrind.count(partial(shard.send, command), plan.requests or _REQUESTS, prefix)
            values = [value for role in _ROLES[command] for value in counts[role][: len(setup.figures)]]
            yield from ((each, at, value) for each, value in zip(setup.units(command), values, strict=True))
    if shard.history() != history:
        raise AdminError(f"{program.name} has lost a replica, probably because the machine is too busy")
