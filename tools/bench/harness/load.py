"""Generates load with redis-benchmark, and measures the CPU time that the server spends on it."""

from __future__ import annotations

import csv
import subprocess
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import KW_ONLY, dataclass, field, replace
from itertools import chain, islice

from starling.cluster.node.os.system import pinned_to
from starling.tools.bench.harness.results import Reading
from starling.tools.bench.harness.servers import LOAD_CORE, RunningServer, cpu_s
from starling.tools.lib.client.connection import Arg, Client
from starling.tools.lib.errors import AdminError

CLIENTS = 50
KEYS = 100_000
"""The number of distinct keys, hash fields and set members that the benchmarks choose from at random."""
PIPELINES = {"": 1, ", pipeline 16": 16}
"""The pipeline depths to benchmark, keyed by the suffix that each adds to a result's title."""
PIPELINE_IDS = {1: "", 16: ", 16 at a time"}
"""The suffix that each pipeline depth adds to a result's ID."""
TIMEOUT_S = 60
PIPELINED_FACTOR = 5
"""A pipelined measurement sends this many times the requests that --requests asks for."""
_SLOWEST_PER_S = 10_000
"""A run of many requests gets more time than TIMEOUT_S: as much as it needs at this rate."""
_GROWTH_MAX = 20
_BATCH_SIZE = 5000


@dataclass(frozen=True)
class _Run:
    """One run of redis-benchmark: the number of requests, the elapsed time, and the server's CPU time."""

    count: int
    seconds: float
    cpu_s: float


@dataclass(frozen=True)
class Load:
    """Benchmarks one command with redis-benchmark, with as many requests as it takes to run for `seconds`.

    That number of requests is found by trial, and remembered for each server, unless `requests` sets it. In
    `args`, `__rand_int__` is replaced by one of `keys` numbers. The `prepare` callback is called before each
    run with the server and the number of requests.
    """

    title: str
    args: Sequence[str]
    seconds: float
    _: KW_ONLY
    row_id: str = ""
    requests: int = 0
    pipeline: int = 1
    clients: int = CLIENTS
    keys: int = KEYS
    prepare: Callable[[RunningServer, int], None] | None = None
    _counts: dict[str, int] = field(default_factory=dict, init=False)

    def at_each_depth(self, requests: int) -> Iterator[Load]:
        """Yields this load unpipelined and pipelined, with `requests` as given by --requests."""
        for suffix, depth in PIPELINES.items():
            row_id = (self.row_id or self.title) + PIPELINE_IDS[depth]
            yield replace(self, title=self.title + suffix, row_id=row_id, requests=requests, pipeline=depth)

    def __call__(self, server: RunningServer) -> list[Reading]:
        """Measures the command's throughput and CPU time per request. Raises AdminError if redis-benchmark
        fails.

        To exclude the cost of connecting, it first times a minimal run in which each client sends one
        pipeline, and subtracts that time. With TLS, the cost of connecting is mostly handshakes. A fixed
        number of requests is sent in one run, which includes that cost.
        """
        smallest = self.clients * self.pipeline
        if requests := self.requests * (PIPELINED_FACTOR if self.pipeline > 1 else 1):
            run = self._run(server, max(requests, smallest))
            return [Reading(self.title, run.count / run.seconds, cpu_s=run.cpu_s / run.count, id=self.row_id)]
        first = self._run(server, smallest)
        wanted = self._counts.get(server.name) or self._calibrate(first.count, first.seconds)
        while True:
            run = self._run(server, first.count + wanted)
            count, seconds = run.count - first.count, run.seconds - first.seconds
            self._counts[server.name] = wanted = self._calibrate(count, seconds)
            if seconds >= self.seconds / 2:
                cpu_s = max(run.cpu_s - first.cpu_s, 0.0)
                return [Reading(self.title, count / seconds, cpu_s=cpu_s / count, id=self.row_id)]

    def _calibrate(self, count: int, seconds: float) -> int:
        """Estimates how many requests make a benchmark run last the configured time, given that `count`
        requests took `seconds`.
        """
        times = self.seconds / max(seconds, 0.001)
        return max(int(count * min(times, _GROWTH_MAX)), self.clients * self.pipeline)

    def _run(self, server: RunningServer, count: int) -> _Run:
        if self.prepare:
            self.prepare(server, count)
        before_s = cpu_s(server.client)
        return _Run(count, self.send(server.port, count, *server.access), cpu_s(server.client) - before_s)

    def send(self, port: int, count: int, *access: str) -> float:
        """Sends `count` requests, and returns the seconds that they took."""
        # If the last pipeline overshoots `-n`, redis-benchmark may end with "All clients disconnected".
        count += -count % self.pipeline
        options = f"-n {count} -P {self.pipeline} -c {self.clients} -r {self.keys} --csv".split()
        return count / float(run_benchmark(["-p", str(port), *access, *options, *self.args])["rps"])


def run_benchmark(args: Sequence[str]) -> dict[str, str]:
    """Runs redis-benchmark for one command and returns its CSV row. Raises AdminError."""
    count = int(args[args.index("-n") + 1]) if "-n" in args else 0
    timeout_s = max(TIMEOUT_S, count // _SLOWEST_PER_S)
    try:
        with pinned_to(LOAD_CORE):
            ended = subprocess.run(
                ["redis-benchmark", *args], capture_output=True, text=True, timeout=timeout_s
            )
    except FileNotFoundError as error:
        raise AdminError("redis-benchmark is not installed (Debian: apt install redis-tools)") from error
    except subprocess.TimeoutExpired as error:
        # redis-benchmark hangs forever if its server goes away.
        raise AdminError(f"redis-benchmark did not finish within {timeout_s} s") from error
    if ended.returncode:
        raise AdminError(f"redis-benchmark failed: {(ended.stderr or ended.stdout).strip()}")
    return read_csv(ended.stdout)


def read_csv(text: str) -> dict[str, str]:
    """Parses the single result row of redis-benchmark's CSV output. Raises AdminError if there is none."""
    start = text.find('"test"')
    rows = list(csv.DictReader(text[start:].splitlines())) if start >= 0 else []
    if len(rows) != 1:
        raise AdminError(f"redis-benchmark printed no results: {text.strip()[-200:]}")
    return rows[0]


def fill(client: Client, requests: Iterable[Sequence[Arg]]) -> None:
    """Sends the requests in large pipelines. Raises AdminError if any of them fails."""
    left = iter(requests)
    while some := list(islice(left, _BATCH_SIZE)):
        client.call_all(some)


def fill_strings(client: Client, count: int, value: str = "abc") -> None:
    """Creates `count` strings, with the names that `key:__rand_int__` expands to."""
    fill(client, (("SET", f"key:{number:012}", value) for number in range(count)))


def fill_by(client: Client, command: Sequence[Arg], groups: Iterable[Sequence[Arg]]) -> None:
    """Fills one collection with a variadic command such as `SADD key`, sending thousands of `groups` (the
    arguments for one element each) per call.
    """
    left = iter(groups)
    while some := list(islice(left, _BATCH_SIZE)):
        client.call(*command, *chain.from_iterable(some))
