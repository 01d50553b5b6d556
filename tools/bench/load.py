"""Load on one server by redis-benchmark, with the CPU time that the server spends on it."""

from __future__ import annotations

import csv
import subprocess
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from itertools import chain, islice

from starling.tools.admin.client import AdminError, Arg, Client
from starling.tools.bench.results import Reading
from starling.tools.bench.servers import LOAD_CORE, RunningServer, cpu_s, on_core

CLIENTS = 50
KEYS = 100_000
"""How many different keys, fields and members there are."""
PIPELINES = {"": 1, ", 16 at a time": 16}
"""What a title ends with, and how many requests a client sends before it waits."""
TIMEOUT_S = 60
_GROWTH_MAX = 20
_BATCH_SIZE = 5000


def no_preparation(server: RunningServer, count: int) -> None:
    """Needs nothing before a run."""


@dataclass(frozen=True)
class _Run:
    """So many requests; with the server's CPU time."""

    count: int
    seconds: float
    cpu_s: float


class Load:
    """Requests of one kind, as many as it takes to last for `seconds`. How many that are is remembered for
    each server.

    In `args`, `__rand_int__` becomes one of `keys` numbers. `prepare` is given the server and the number of
    requests before each run.
    """

    def __init__(
        self,
        title: str,
        args: Sequence[str],
        seconds: float,
        *,
        pipeline: int = 1,
        clients: int = CLIENTS,
        keys: int = KEYS,
        prepare: Callable[[RunningServer, int], None] = no_preparation,
    ) -> None:
        self._title = title
        self._words = args
        self._seconds = seconds
        self._smallest = clients * pipeline
        self._options = ["-P", str(pipeline), "-c", str(clients), "-r", str(keys), "--csv"]
        self._prepare = prepare
        self._counts: dict[str, int] = {}

    def __call__(self, server: RunningServer) -> list[Reading]:
        """One measurement. The shortest run, of one request or pipeline a client, is subtracted: by TLS, most
        of it is handshakes. Raises AdminError when redis-benchmark fails."""
        first = self._run(server, self._smallest)
        wanted = self._counts.get(server.name) or self._longer(first.count, first.seconds)
        while True:
            run = self._run(server, first.count + wanted)
            count, seconds = run.count - first.count, run.seconds - first.seconds
            self._counts[server.name] = wanted = self._longer(count, seconds)
            if seconds >= self._seconds / 2:
                cpu_s = max(run.cpu_s - first.cpu_s, 0.0)
                return [Reading(self._title, count / seconds, cpu_s=cpu_s / count)]

    def _longer(self, count: int, seconds: float) -> int:
        """How many requests last as long as they should, when so many have lasted for `seconds`."""
        times = self._seconds / max(seconds, 0.001)
        return max(int(count * min(times, _GROWTH_MAX)), self._smallest)

    def _run(self, server: RunningServer, count: int) -> _Run:
        self._prepare(server, count)
        before_s = cpu_s(server.client)
        args = ["-p", str(server.port), *server.access, "-n", str(count), *self._options, *self._words]
        row = run_benchmark(args)
        return _Run(count, count / float(row["rps"]), cpu_s(server.client) - before_s)


def run_benchmark(args: Sequence[str]) -> dict[str, str]:
    """The one row that redis-benchmark gives for one kind of requests. Raises AdminError."""
    try:
        with on_core(LOAD_CORE):
            ended = subprocess.run(
                ["redis-benchmark", *args], capture_output=True, text=True, timeout=TIMEOUT_S
            )
    except FileNotFoundError as error:
        raise AdminError("redis-benchmark is not installed (Debian: apt install redis-tools)") from error
    except subprocess.TimeoutExpired as error:
        # It waits for ever when its server goes away.
        raise AdminError(f"redis-benchmark has not ended within {TIMEOUT_S} s") from error
    if ended.returncode:
        raise AdminError(f"redis-benchmark failed: {(ended.stderr or ended.stdout).strip()}")
    return read_csv(ended.stdout)


def read_csv(text: str) -> dict[str, str]:
    """The one row that a run of one test gives. Raises AdminError."""
    start = text.find('"test"')
    rows = list(csv.DictReader(text[start:].splitlines())) if start >= 0 else []
    if len(rows) != 1:
        raise AdminError(f"redis-benchmark gave no figures: {text.strip()[-200:]}")
    return rows[0]


def fill(client: Client, requests: Iterable[Sequence[Arg]]) -> None:
    """Sends requests, thousands at a time. Raises AdminError where one is refused."""
    left = iter(requests)
    while some := list(islice(left, _BATCH_SIZE)):
        client.call_all(some)


def fill_strings(client: Client, count: int, value: str = "abc") -> None:
    """So many strings, under the names that a load's `key:__rand_int__` becomes."""
    fill(client, (("SET", f"key:{number:012}", value) for number in range(count)))


def fill_by(client: Client, command: Sequence[Arg], groups: Iterable[Sequence[Arg]]) -> None:
    """Sends a command for one key, with thousands of groups of words behind it."""
    left = iter(groups)
    while some := list(islice(left, _BATCH_SIZE)):
        client.call(*command, *chain.from_iterable(some))
