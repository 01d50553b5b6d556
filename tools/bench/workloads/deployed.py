"""Measures the recommended deployment: a primary and two replicas with AOFs, and no pipelining.

`deployed:MODE:WORKLOAD:CLIENTS` has five rows: `rate`, `p99`, and the CPU time per request of all three nodes
(`cpu`), of the primary (`primary-cpu`) and of the clients (`client-cpu`). The primary's limits nodes that
have cores of their own. With the default durability, `set:8` also has the READER_FIGURES.
`deployed:aof-size` is the growth of the primary's AOF per write, and `deployed:standalone-aof-size` the same
outside cluster mode.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterator, Sequence
from contextlib import ExitStack
from dataclasses import dataclass
from enum import Enum, auto
from itertools import groupby, product
from pathlib import Path
from statistics import mean
from typing import NamedTuple

from hiredis import pack_command

from starling.cluster.node.os.system import pin_process, pinned_to, usable_cores
from starling.protocol.resp.primitives import encode_command
from starling.tools.bench.harness.deployments import deployment
from starling.tools.bench.harness.results import PER_SECOND, TIMES, Plan, Rows, row_of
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
from starling.tools.bench.harness.slow_disk import with_slow_disks
from starling.tools.bench.workloads.cases import Batches, Case
from starling.tools.bench.workloads.connections import TIMEOUT_S, Chunk, RejectedError
from starling.tools.bench.workloads.cpu import prepared
from starling.tools.bench.workloads.datasets import Dataset, Request
from starling.tools.bench.workloads.instructions import CACHE_CONF
from starling.tools.bench.workloads.mixes import MIXES
from starling.tools.bench.workloads.targets import DEFAULT_NODE_TIMEOUT_MS, Target, load
from starling.tools.bench.workloads.unpipelined import Operation, play

CLIENTS = (1, 8, 50)
FIGURES = {"rate": PER_SECOND, "p99": " ms"} | dict.fromkeys(("cpu", "primary-cpu", "client-cpu"), " us CPU")
READER_FIGURES = dict.fromkeys(("writes", "reads", "idle-reads"), PER_SECOND) | {"read-share": TIMES}
"""The rates of the writers, of one reader beside them and alone, and `reads` / `idle-reads`."""
RELAYED, CLUSTER_PORT, SLOW_DISK = "relayed-", "cluster-port-", "slow-disk"
AOF_SIZE = "deployed:aof-size"
STANDALONE_AOF_SIZE = "deployed:standalone-aof-size"
_AOF_WRITES = 10_000
_DURATION_FACTOR = 5
"""A round lasts this many times as long as a command is measured."""
_WARM_UP_OPERATIONS = 200
_WRITERS = 8
_IDLE_READS = 2000
_STRINGS = Dataset("string", 10_000, value_bytes=(100, 100))
_SET = Case("set", data=_STRINGS, mix=((1, "SET $key $new"),))
_GET = Case("get", data=_STRINGS, mix=((1, "GET $key"),))
_CASES = (_SET, _GET, *MIXES)
_WAIT = encode_command([b"WAIT", b"2", b"0"])
_SET_AND_WAIT_BYTES = len(b"+OK\r\n:2\r\n")
_READ = Chunk(encode_command([b"GET", b"last"]), 1)
"""Reads a key that only catch_up() writes."""


class Servers(Enum):
    """How the three nodes are started."""

    ASYNC = auto()
    ACKS = auto()
    """Starling has `cluster-write-acks 1`, which awaits both replicas."""
    DEFAULTS = auto()
    """Starling has its default durability."""
    SLOW_DISK = auto()
    """As DEFAULTS, but each fsync takes 1 ms."""
    CACHE = auto()
    """They have the settings of deploy/cache.conf."""

    @property
    def has_defaults(self) -> bool:
        return self in (Servers.DEFAULTS, Servers.SLOW_DISK)

    @property
    def has_acks(self) -> bool:
        """Whether a write waits for the replicas. The peers then get WAIT 2."""
        return self is Servers.ACKS or self.has_defaults


@dataclass(frozen=True)
class Mode:
    """The durability settings, and the port that the clients use.

    Starling's clients connect to the primary's standalone-port, unless the name begins with RELAYED (that of
    a replica) or CLUSTER_PORT. The peers have only one port and no relay, so theirs stay at the primary.
    """

    name: str
    servers: Servers
    appendfsync: str
    cases: Sequence[Case] = _CASES


MODES = (
    Mode("async", Servers.ASYNC, "everysec"),
    Mode("acks", Servers.ACKS, "everysec"),
    Mode("always", Servers.ASYNC, "always"),
    Mode("always-acks", Servers.DEFAULTS, "always"),
    Mode(SLOW_DISK, Servers.SLOW_DISK, "always", (_SET,)),
    Mode("cache-conf", Servers.CACHE, "always"),  # The file has no AOF, and leaves this at its default.
    Mode(f"{CLUSTER_PORT}always-acks", Servers.DEFAULTS, "always", (_SET,)),
    Mode(f"{CLUSTER_PORT}{SLOW_DISK}", Servers.SLOW_DISK, "always", (_SET,)),
    Mode(f"{RELAYED}async", Servers.ASYNC, "everysec", (_SET, _GET)),
    Mode(f"{RELAYED}acks", Servers.ACKS, "everysec", (_SET, _GET)),
)


class _Setting(NamedTuple):
    case: Case
    mode: Mode
    clients: int
    has_reader: bool = False

    def units(self) -> dict[str, str]:
        """Returns the unit of each row, by ID."""
        prefix = f"deployed:{self.mode.name}:{self.case.id.removeprefix('mix:')}:{self.clients}"
        figures = READER_FIGURES if self.has_reader else FIGURES
        return {f"{prefix}:{figure}": unit for figure, unit in figures.items()}


_SETTINGS = [
    _Setting(case, mode, count, has_reader)
    for case, mode, has_reader, count in product(_CASES, MODES, (False, True), CLIENTS)
    if case in mode.cases
    and (not has_reader or (mode.servers.has_defaults and case is _SET and count == _WRITERS))
]


class _Shard:
    """The three nodes of one program."""

    def __init__(self, program: Program, stack: ExitStack, servers: Servers) -> None:
        self.program = program
        directives = CACHE_CONF.directives_of(program) if servers is Servers.CACHE else {}
        options = [part for name, value in directives.items() for part in (f"--{name}", value)]
        self._machines = stack.enter_context(
            deployment(program, DEFAULT_NODE_TIMEOUT_MS, *options, is_durable=servers.has_acks)
        )
        self.admins = [each.nodes[0].admin for each in self._machines]
        self.primary = Target(RunningServer(program, self._machines[0].port, self.admins[0]), stack)
        # A fork would slow down whichever program is measured next.
        self.configure("save", "", "auto-aof-rewrite-percentage", "0")
        if servers.has_defaults and program.is_starling:
            self.configure("cluster-write-acks", "auto")
        spare = sorted(usable_cores() - {SERVER_CORE, LOAD_CORE}) or [LOAD_CORE]
        for machine, core in zip(self._machines, (SERVER_CORE, spare[0], spare[-1]), strict=True):
            pin_process(machine.nodes[0].pid, core)

    def configure(self, *settings: str) -> None:
        for admin in self.admins:
            admin.call("CONFIG", "SET", *settings)

    def read(self, setting: _Setting, operations: Sequence[Operation]) -> tuple[float, ...]:
        """Returns the FIGURES, or the READER_FIGURES."""
        port, before_s = self._port(setting.mode), self.catch_up()
        # A peer sends the two replies separately, and a second read would make its clients more expensive.
        has_wait = setting.mode.servers.has_acks and not self.program.is_starling
        reply_bytes = _SET_AND_WAIT_BYTES if has_wait and setting.case is _SET else 1
        if setting.has_reader:
            idle = _IDLE_READS / play(port, 1, [[_READ] * _IDLE_READS]).seconds
            seconds, _, waits_s, reads = play(port, setting.clients, operations, _READ, reply_bytes)
            return len(waits_s) / seconds, reads / seconds, idle, reads / seconds / idle
        seconds, clients_s, waits_s, _ = play(port, setting.clients, operations, None, reply_bytes)
        count = len(waits_s)
        spent_s = [end - start for start, end in zip(before_s, self.catch_up(), strict=True)]
        costs_us = (each / count * 1e6 for each in (sum(spent_s), spent_s[0], clients_s))
        return count / seconds, sorted(waits_s)[count * 99 // 100] * 1e3, *costs_us

    def _port(self, mode: Mode) -> int:
        machine = self._machines[mode.name.startswith(RELAYED) and self.program.is_starling]
        return machine.nodes[0].port if mode.name.startswith(CLUSTER_PORT) else machine.port

    def catch_up(self) -> list[float]:
        """Waits until the replicas have applied every write, and returns the CPU seconds of each node."""
        if self.admins[0].call_all([("SET", "last", "write"), ("WAIT", 2, TIMEOUT_S * 1000)])[1] != 2:
            raise RejectedError(f"{self.program.name} has lost a replica")
        return list(map(cpu_s, self.admins))


def deployed_ids() -> list[str]:
    return [*(row_id for setting in _SETTINGS for row_id in setting.units()), AOF_SIZE, STANDALONE_AOF_SIZE]


def run_deployed(plan: Plan) -> Rows:
    """Measures the selected rows. Those of the slow disk come last, because they need a C compiler."""
    selected = [each for each in _SETTINGS if any(map(plan.selects, each.units()))]
    groups = {servers: [each for each in selected if each.mode.servers is servers] for servers in Servers}
    slow = groups.pop(Servers.SLOW_DISK)
    for settings in filter(None, groups.values()):
        yield from _run_on_new_servers(plan, plan.programs, settings)
    for row_id in filter(plan.selects, (AOF_SIZE, STANDALONE_AOF_SIZE)):
        count = plan.requests or _AOF_WRITES
        sizes = {
            each.name: _aof_bytes_per_write(each, count, is_deployed=row_id == AOF_SIZE)
            for each in plan.programs
        }
        yield row_of(row_id, " bytes", sizes)
    if slow:
        with with_slow_disks(plan.programs) as programs:
            yield from _run_on_new_servers(plan, programs, slow)


def _run_on_new_servers(plan: Plan, programs: Sequence[Program], settings: Sequence[_Setting]) -> Rows:
    with ExitStack() as stack:
        shards = [_Shard(program, stack, settings[0].mode.servers) for program in programs]
        for case, group in groupby(settings, lambda each: each.case):
            yield from _run_case(plan, case, list(group), shards)


def _aof_bytes_per_write(program: Program, count: int, *, is_deployed: bool) -> float:
    """Sends writes of 41 bytes from one client, so that each is appended to the AOF on its own."""
    writes = [(b"SET", b"key:%08d" % number, b"abc") for number in range(count)]
    with ExitStack() as stack:
        if is_deployed:
            server = _Shard(program, stack, Servers.ASYNC).primary.server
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
        if setting.mode.servers.has_acks:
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
    for at, (row_id, unit) in enumerate(setting.units().items()):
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
