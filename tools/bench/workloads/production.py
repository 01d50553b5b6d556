"""Runs the application mixes under the settings of production nodes, one at a time and all together.

It also measures what a node does besides serving clients: loading an RDB file, and applying the replication
stream.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import ExitStack, closing
from dataclasses import dataclass, replace
from functools import partial

from starling.cluster.node.os.system import pinned_to
from starling.tools.bench.harness.results import Plan, Reading, Rows, run_rounds
from starling.tools.bench.harness.servers import LOAD_CORE, WAIT_TIMEOUT_S, aof_rewrite, cpu_s, start_replica
from starling.tools.bench.sections.conditions import open_tls_port
from starling.tools.bench.workloads.cases import PIPELINE, Batches, Case
from starling.tools.bench.workloads.connections import TIMEOUT_S, Connection
from starling.tools.bench.workloads.cpu import UNIT, Player, measure
from starling.tools.bench.workloads.datasets import Dataset
from starling.tools.bench.workloads.mixes import MIXES
from starling.tools.bench.workloads.targets import (
    CONNECTIONS,
    Target,
    encoded,
    fresh_targets,
    load,
    send_to_all,
)
from starling.tools.lib.client.waiting import wait_until

_MIX_SHARE = 0.25
"""Each mix runs for this share of its usual time, because it runs under so many conditions."""
_USER = (b"app", b"secret")
_RULES = (
    "~u:* ~user:* ~session:* ~cache:* ~app:* ~{* "
    "+@read +@write +@connection +@transaction +@scripting -@dangerous"
)
_STRINGS = Dataset("string", 10_000, value_bytes=(16, 300))
_SET = Case("set", "SET $key $new EX 600", data=_STRINGS, alters=True)
_GET = Case("get", "GET $key", data=_STRINGS, depth=1)


@dataclass(frozen=True)
class Condition:
    """A configuration of the server and its clients."""

    name: str
    config: tuple[str, ...] = ()
    """The arguments of CONFIG SET."""
    rules: str = ""
    """The ACL rules of the clients' user. Without any, they are the default user."""
    tls: bool = False
    replica: bool = False
    slot_stats: bool = False
    value_factor: int = 1
    """Values are this many times as long, in as many times fewer keys."""
    connections: int = CONNECTIONS
    lifetime: int = 0
    """The number of pipelines after which a client reconnects, or 0 for never."""
    depth: int = PIPELINE
    commands: tuple[Case, ...] = ()
    """Single commands that are measured besides the mixes."""

    def row_id(self, workload: str) -> str:
        return f"production:{self.name}:{workload}"

    def cases(self) -> list[Case]:
        """Returns the rows of this condition."""
        mixes = [replace(mix, data=self._scaled(mix.data), depth=self.depth) for mix in MIXES]
        if self is _LARGE_VALUES:  # The other mixes store only numbers.
            mixes = [mix for mix in mixes if _has_values(mix.data)]
        cases = [*mixes, *self.commands]
        return [replace(case, id=self.row_id(case.id.removeprefix("mix:"))) for case in cases]

    def _scaled(self, data: Dataset) -> Dataset:
        if not _has_values(data):
            return data
        shortest, longest = (size * self.value_factor for size in data.value_bytes)
        return replace(data, keys=data.keys // self.value_factor, value_bytes=(shortest, longest))


def _has_values(data: Dataset) -> bool:
    return data.kind != "zset" and not data.integers


_AOF = ("appendonly", "yes", "auto-aof-rewrite-percentage", "0")
_MAXMEMORY = ("maxmemory", "1gb", "maxmemory-policy", "allkeys-lru")
_NOTIFICATIONS = ("notify-keyspace-events", "KEA")
_LARGE_VALUES = Condition("large-values", value_factor=16)
ALL_SETTINGS = Condition(
    "all",
    (*_AOF, *_MAXMEMORY, *_NOTIFICATIONS),
    _RULES,
    tls=True,
    replica=True,
    slot_stats=True,
    value_factor=_LARGE_VALUES.value_factor,
    connections=200,
    lifetime=200,
)
CONDITIONS = (
    Condition("acl", rules=_RULES, commands=(_SET,)),
    Condition("tls", tls=True, commands=(_GET,)),
    Condition("aof", _AOF),
    Condition("replica", replica=True),
    Condition("maxmemory", _MAXMEMORY),
    Condition("notifications", _NOTIFICATIONS, commands=(_SET,)),
    Condition("slot-stats", slot_stats=True),
    _LARGE_VALUES,
    Condition("many-connections", connections=ALL_SETTINGS.connections, depth=1),
    Condition("short-connections", lifetime=1, depth=1, commands=(_GET,)),
    ALL_SETTINGS,
)


def production_ids() -> list[str]:
    return [*(case.id for condition in CONDITIONS for case in condition.cases()), *_OTHER_ROWS]


def run_production(plan: Plan) -> Rows:
    """Measures the selected rows. Each condition gets new servers."""
    jobs: list[Callable[[Sequence[Target], ExitStack], Rows]] = [
        partial(_run_condition, plan, condition)
        for condition in CONDITIONS
        if any(plan.selects(case.id) for case in condition.cases())
    ]
    jobs += [partial(run, plan, row_id) for row_id, run in _OTHER_ROWS.items() if plan.selects(row_id)]
    with closing(fresh_targets(plan.programs, len(jobs))) as started:
        for job, targets in zip(jobs, started, strict=True):
            with ExitStack() as stack:
                yield from job(targets, stack)


def _run_condition(plan: Plan, condition: Condition, targets: Sequence[Target], stack: ExitStack) -> Rows:
    for target in targets:
        apply(condition, target, stack)
    shorter = replace(plan, seconds=plan.seconds * _MIX_SHARE)
    for case in condition.cases():
        if plan.selects(case.id):
            yield measure(shorter if case.mix else plan, case, load(targets, case.data))


def apply(condition: Condition, target: Target, stack: ExitStack) -> None:
    """Configures an empty server, and opens the connections for its timed requests."""
    server = target.server
    if condition.config:
        server.client.call("CONFIG", "SET", *condition.config)
        wait_until("the first AOF to be written", partial(aof_rewrite, server.client), WAIT_TIMEOUT_S)
    if condition.slot_stats:
        # In Redis, "yes" also counts memory, which the others do not.
        metrics = "cpu net" if target.name == "Redis" else "yes"
        server.client.call("CONFIG", "SET", "cluster-slot-stats-enabled", metrics)
    if condition.rules:
        server.client.call("ACL", "SETUSER", _USER[0], "on", b">" + _USER[1], *condition.rules.split())
    if condition.replica:
        start_replica(server, stack)
    port, context = server.port, None
    if condition.tls:
        port, files = open_tls_port(server, stack)
        context = files.context()
        # Otherwise the system's OpenSSL config would choose the curve, and with it the cost of a handshake.
        context.set_ecdh_curve("prime256v1")
    greeting = [(b"AUTH", *_USER)] if condition.rules else []
    target.timed_connections = [
        stack.enter_context(closing(Connection(port, context, greeting, condition.lifetime, age)))
        for age in range(condition.connections)
    ]


def _run_rdb_load(plan: Plan, row_id: str, targets: Sequence[Target], stack: ExitStack) -> Rows:  # noqa: ARG001 - a row
    """Each server loads its own file, which has strings with TTLs, small hashes and one large sorted set."""
    strings = Dataset("string", plan.keys // 4, value_bytes=(16, 300), key_ttl=True)
    collections = {
        b"hash:": Dataset("hash", plan.keys // 40, 8),
        b"zset:": Dataset("zset", 1, plan.keys // 20),
    }
    targets = load(targets, strings)
    for prefix, data in collections.items():
        targets = send_to_all(targets, encoded(replace(data, prefix=prefix)))
    for target in targets:
        target.client.call("SAVE", timeout_s=TIMEOUT_S)

    def read(target: Target) -> list[Reading]:
        target.client.call("FLUSHALL", "SYNC", timeout_s=TIMEOUT_S)
        before_s = cpu_s(target.client)
        target.client.call("DEBUG", "RELOAD", "NOSAVE", timeout_s=TIMEOUT_S)
        spent_s = (cpu_s(target.client) - before_s) / target.client.call("DBSIZE")
        return [Reading(row_id, spent_s * 1e6, UNIT, spent_s, row_id)]

    yield from run_rounds(plan, targets, read)


def _run_replica_apply(plan: Plan, row_id: str, targets: Sequence[Target], stack: ExitStack) -> Rows:
    """Measures the CPU time per SET on a replica that has an AOF."""
    replicas = {each.name: start_replica(each.server, stack, "--appendonly", "yes") for each in targets}
    writes = plan.requests or round(plan.seconds * 1e6)
    batches = Batches(_SET, {}).make(writes)

    def catch_up(target: Target) -> float:
        target.client.call_all([("SET", "last", "write"), ("WAIT", 1, TIMEOUT_S * 1000)])
        return cpu_s(replicas[target.name])

    def read(target: Target) -> list[Reading]:
        before_s = catch_up(target)
        with pinned_to(LOAD_CORE):
            Player(target, None).play(batches)
        spent_s = (catch_up(target) - before_s) / writes
        return [Reading(row_id, spent_s * 1e6, UNIT, spent_s, row_id)]

    yield from run_rounds(plan, load(targets, _SET.data), read)


_OTHER_ROWS = {"production:rdb-load": _run_rdb_load, "production:replica-apply": _run_replica_apply}
