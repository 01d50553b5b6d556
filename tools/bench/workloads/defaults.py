"""Measures one cluster node as users run it: with Starling's default write acks, and with its default AOF."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import ExitStack, closing
from dataclasses import replace
from functools import partial
from itertools import groupby

from starling.tools.bench.harness.results import Plan, Rows
from starling.tools.bench.harness.servers import Program, rewrite_aofs
from starling.tools.bench.workloads.cases import Case
from starling.tools.bench.workloads.commands import COMMANDS, SCRIPTS
from starling.tools.bench.workloads.connections import Connection
from starling.tools.bench.workloads.cpu import run_cases
from starling.tools.bench.workloads.datasets import Dataset
from starling.tools.bench.workloads.targets import Target
from starling.tools.lib.client.connection import info

DURABLE, NO_DISK = "durable", "no-disk"
_CONFIGS = {
    DURABLE: ("--appendonly", "yes", "--appendfsync", "always", "--auto-aof-rewrite-percentage", "0"),
    NO_DISK: (),
}
_CONNECTIONS = 50
_KEYS = 100_000
_AOF_BYTES_MAX = 1 << 30
"""A larger AOF is rewritten between two rows. During one, the fork would disturb the measurement."""

_STRINGS = Dataset("string", _KEYS, value_bytes=(16, 100))
_HASHES = Dataset("hash", _KEYS, 4)
COMMON = [
    Case("get", "GET $key", data=_STRINGS),
    Case("set", "SET $key $new", data=_STRINGS),
    Case("set:ex", "SET $key $new EX $ttl", data=_STRINGS),
    Case("incr", "INCR $key", data=Dataset("string", _KEYS, integers=True)),
    Case("hgetall", "HGETALL $key", data=_HASHES),
    Case("hset", "HSET $key $member $new", data=_HASHES),
    Case("lpush", "LPUSH $key $new", "LPOP $key", data=Dataset("list", _KEYS, 4)),
    Case("sadd", "SADD $key $fresh", "SREM $key $fresh", data=Dataset("set", _KEYS, 4)),
    Case("zadd", "ZADD $key $n $fresh", "ZREM $key $fresh", data=Dataset("zset", _KEYS, 4)),
]
"""The nine commands that most applications spend their time on."""


def common_cases() -> list[Case]:
    return [replace(case, id=f"common:{mode}:{case.id}") for mode in _CONFIGS for case in (*COMMON, *SCRIPTS)]


def durable_cases() -> list[Case]:
    return [replace(case, id=f"{DURABLE}:{case.id}") for case in COMMANDS]


def run_common(plan: Plan) -> Rows:
    for mode, cases in groupby(common_cases(), lambda case: case.id.split(":")[1]):
        yield from _run(plan, mode, list(cases), _CONNECTIONS)


def run_commands(plan: Plan) -> Rows:
    yield from _run(plan, NO_DISK, COMMANDS, 0)


def run_durable(plan: Plan) -> Rows:
    yield from _run(plan, DURABLE, durable_cases(), 0)


def _options(mode: str, program: Program) -> tuple[str, ...]:
    return (*_CONFIGS[mode], *(("--cluster-write-acks", "auto") if program.is_starling else ()))


def _run(plan: Plan, mode: str, cases: Sequence[Case], connections: int) -> Rows:
    def prepare(target: Target, stack: ExitStack) -> None:
        if connections and target.timed_connections is target.connections:
            ports = [target.server.port] * connections
            target.timed_connections = [stack.enter_context(closing(Connection(each))) for each in ports]
        if _has_large_aof(target):
            rewrite_aofs(target.client)

    yield from run_cases(plan, cases, partial(_options, mode), prepare)


def _has_large_aof(target: Target) -> bool:
    return int(info(target.client, "persistence").get("aof_current_size", 0)) > _AOF_BYTES_MAX
