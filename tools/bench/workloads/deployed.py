"""Measures the recommended deployment: a primary and two replicas with AOFs, and no pipelining.

`deployed:MODE:WORKLOAD:CLIENTS` has four rows: `rate`, `p99`, and the CPU time per request of all three nodes
(`cpu`) and of the primary (`primary-cpu`). The last one limits nodes that have cores of their own.
`deployed:aof-size` is the growth of the primary's AOF per write, and `deployed:standalone-aof-size` the same
outside cluster mode.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterator, Sequence
from contextlib import ExitStack
from dataclasses import dataclass
from itertools import groupby, product
from pathlib import Path
from statistics import mean
from typing import NamedTuple

from hiredis import pack_command

from starling.cluster.node.os.system import pin_process, pinned_to, usable_cores
from starling.protocol.resp.primitives import encode_command
from starling.tools.bench.harness.deployments import deployment
from starling.tools.bench.harness.results import PER_SECOND, Plan, Rows, row_of
from starling.tools.bench.harness.servers import (
    LOAD_CORE,
    SERVER_CORE,
    Program,
    RunningServer,
    cpu_s,
    rewrite_aofs,
    running,
    start_replica,
)
from starling.tools.bench.workloads.cases import Batches, Case
from starling.tools.bench.workloads.connections import TIMEOUT_S, Chunk, RejectedError
from starling.tools.bench.workloads.cpu import prepared
from starling.tools.bench.workloads.datasets import Dataset, Request
from starling.tools.bench.workloads.mixes import MIXES
from starling.tools.bench.workloads.targets import DEFAULT_NODE_TIMEOUT_MS, Target, load
from starling.tools.bench.workloads.unpipelined import Operation, play

CLIENTS = (1, 8, 50)
FIGURES = {"rate": PER_SECOND, "p99": " ms", "cpu": " us CPU", "primary-cpu": " us CPU"}
RELAYED = "relayed-"
AOF_SIZE = "deployed:aof-size"
STANDALONE_AOF_SIZE = "deployed:standalone-aof-size"
_AOF_WRITES = 10_000
_DURATION_FACTOR = 5
"""A round lasts this many times as long as a command is measured."""
_WARM_UP_OPERATIONS = 200
_STRINGS = Dataset("string", 10_000, value_bytes=(100, 100))
_SET = Case("set", data=_STRINGS, mix=((1, "SET $key $new"),))
_GET = Case("get", data=_STRINGS, mix=((1, "GET $key"),))
_CASES = (_SET, _GET, *MIXES)
_WAIT = encode_command([b"WAIT", b"2", b"0"])


@dataclass(frozen=True)
class Mode:
    """The durability settings, and the port that the clients use."""

    name: str
    cases: Sequence[Case] = _CASES
    has_acks: bool = False
    """Starling has `cluster-write-acks 1`, which awaits both replicas. The peers get WAIT 2."""
    appendfsync: str = "everysec"
    is_relayed: bool = False
    """Starling's clients connect to a replica. The peers have no relay, so theirs stay at the primary."""


MODES = (
    Mode("async"),
    Mode("acks", has_acks=True),
    Mode("always", appendfsync="always"),
    Mode("always-acks", (_SET,), has_acks=True, appendfsync="always"),
    Mode(f"{RELAYED}async", (_SET, _GET), is_relayed=True),
    Mode(f"{RELAYED}acks", (_SET, _GET), has_acks=True, is_relayed=True),
)


class _Setting(NamedTuple):
    case: Case
    mode: Mode
    clients: int

    def row_ids(self) -> list[str]:
        workload = self.case.id.removeprefix("mix:")
        return [f"deployed:{self.mode.name}:{workload}:{self.clients}:{figure}" for figure in FIGURES]


_SETTINGS = [
    _Setting(case, mode, count) for case, mode, count in product(_CASES, MODES, CLIENTS) if case in mode.cases
]


class _Shard:
    """The three nodes of one program."""

    def __init__(self, program: Program, stack: ExitStack, *, has_acks: bool) -> None:
        self.program = program
        self._machines = stack.enter_context(
            deployment(program, DEFAULT_NODE_TIMEOUT_MS, is_durable=has_acks)
        )
        self.admins = [each.nodes[0].admin for each in self._machines]
        self.primary = Target(RunningServer(program, self._machines[0].port, self.admins[0]), stack)
        # A fork would slow down whichever program is measured next.
        self.configure("save", "", "auto-aof-rewrite-percentage", "0")
        spare = sorted(usable_cores() - {SERVER_CORE, LOAD_CORE}) or [LOAD_CORE]
        for machine, core in zip(self._machines, (SERVER_CORE, spare[0], spare[-1]), strict=True):
            pin_process(machine.nodes[0].pid, core)

    def configure(self, *settings: str) -> None:
        for admin in self.admins:
            admin.call("CONFIG", "SET", *settings)

    def read(self, setting: _Setting, operations: Sequence[Operation]) -> tuple[float, ...]:
        """Returns the FIGURES."""
        machine = self._machines[setting.mode.is_relayed and self.program.is_starling]
        before_s = self.catch_up()
        seconds, waits_s = play(machine.port, setting.clients, operations)
        count = len(waits_s)
        spent_us = [(end - start) / count * 1e6 for start, end in zip(before_s, self.catch_up(), strict=True)]
        return count / seconds, sorted(waits_s)[count * 99 // 100] * 1e3, sum(spent_us), spent_us[0]

    def catch_up(self) -> list[float]:
        """Waits until the replicas have applied every write, and returns the CPU seconds of each node."""
        if self.admins[0].call_all([("SET", "last", "write"), ("WAIT", 2, TIMEOUT_S * 1000)])[1] != 2:
            raise RejectedError(f"{self.program.name} has lost a replica")
        return list(map(cpu_s, self.admins))


def deployed_ids() -> list[str]:
    return [*(row_id for setting in _SETTINGS for row_id in setting.row_ids()), AOF_SIZE, STANDALONE_AOF_SIZE]


def run_deployed(plan: Plan) -> Rows:
    """Measures the selected rows, first without write acks and then on new servers with them."""
    selected = [each for each in _SETTINGS if any(map(plan.selects, each.row_ids()))]
    for has_acks in sorted({each.mode.has_acks for each in selected}):
        with ExitStack() as stack:
            shards = [_Shard(program, stack, has_acks=has_acks) for program in plan.programs]
            settings = [each for each in selected if each.mode.has_acks == has_acks]
            for case, group in groupby(settings, lambda each: each.case):
                yield from _run_case(plan, case, list(group), shards)
    for row_id in filter(plan.selects, (AOF_SIZE, STANDALONE_AOF_SIZE)):
        count = plan.requests or _AOF_WRITES
        sizes = {
            each.name: _aof_bytes_per_write(each, count, is_deployed=row_id == AOF_SIZE)
            for each in plan.programs
        }
        yield row_of(row_id, " bytes", sizes)


def _aof_bytes_per_write(program: Program, count: int, *, is_deployed: bool) -> float:
    """Sends writes of 41 bytes from one client, so that each is appended to the AOF on its own."""
    writes = [(b"SET", b"key:%08d" % number, b"abc") for number in range(count)]
    with ExitStack() as stack:
        if is_deployed:
            server = _Shard(program, stack, has_acks=False).primary.server
        else:
            options = "--appendonly", "yes", "--auto-aof-rewrite-percentage", "0"
            server = stack.enter_context(running(program, *options))
            for _ in range(2):
                start_replica(server, stack, *options)
        before = _aof_bytes(server)
        play(server.port, 1, [list(round_trips(writes, set()))])
        return (_aof_bytes(server) - before) / count


def _aof_bytes(server: RunningServer) -> int:
    # During a slow fsync, a server keeps writes in its buffer.
    server.client.call_all([("SET", "last", "write"), ("WAITAOF", 1, 0, 0)])
    folder = Path(server.client.call("CONFIG", "GET", "dir")[1].decode())
    return sum(path.stat().st_size for path in folder.glob("appendonlydir/*"))


def _run_case(plan: Plan, case: Case, settings: Sequence[_Setting], shards: Sequence[_Shard]) -> Rows:
    for shard in shards:
        shard.configure("appendfsync", "everysec")
    if len(load([each.primary for each in shards], case.data)) < len(shards):
        raise RejectedError(f"a server has rejected the data of {case.id}")
    for shard in shards:
        shard.catch_up()
    # This bounds the size of the files, and leaves no unsynced data that would delay a timed fsync.
    rewrite_aofs(*(admin for each in shards for admin in each.admins))
    batches = Batches(case, {})
    with pinned_to(LOAD_CORE), ExitStack() as stack:
        for shard in shards:
            stack.enter_context(prepared(case, shard.primary))
        for setting in settings:
            yield from _measure(plan, setting, batches, deque(shards))


def _measure(plan: Plan, setting: _Setting, batches: Batches, shards: deque[_Shard]) -> Rows:
    for shard in shards:
        shard.configure("appendfsync", setting.mode.appendfsync)
    names = shards[0].admins[0].call("ACL", "CAT", "write")
    writes = {name.upper() for name in names} | {b"EVALSHA", b"EXEC"}

    def one_round(operations: Sequence[Sequence[Request]]) -> dict[str, tuple[float, ...]]:
        ours = theirs = [list(round_trips(each, set())) for each in operations]
        if setting.mode.has_acks:
            theirs = [list(round_trips(each, writes)) for each in operations]
        shards.rotate()
        return {
            each.program.name: each.read(setting, ours if each.program.is_starling else theirs)
            for each in shards
        }

    warm_up = list(batches.mixed(_WARM_UP_OPERATIONS))
    operation_s = mean(1 / rate for rate, *_ in one_round(warm_up).values()) * mean(map(len, warm_up))
    count = plan.requests or max(round(plan.seconds * _DURATION_FACTOR / operation_s), _WARM_UP_OPERATIONS)
    rounds = [one_round(list(batches.mixed(count))) for _ in range(plan.rounds)]
    for at, (row_id, unit) in enumerate(zip(setting.row_ids(), FIGURES.values(), strict=True)):
        if plan.selects(row_id):
            yield row_of(row_id, unit, *({name: each[name][at] for name in each} for each in rounds))


def round_trips(requests: Sequence[Request], awaited: set[bytes]) -> Iterator[Chunk]:
    """Encodes one round trip per request. Outside a transaction, the `awaited` commands are sent together
    with a WAIT, which is the fastest way for the peers.
    """
    is_queued = False
    for request in requests:
        is_queued = request[0] == b"MULTI" or (is_queued and request[0] != b"EXEC")
        data = pack_command(request)  # type: ignore[arg-type]  # wrong in the stub
        yield Chunk(data + _WAIT, 2) if request[0] in awaited and not is_queued else Chunk(data, 1)
