"""Measures memory per key as the operating system sees it, rather than as the server reports it."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from functools import partial
from pathlib import Path

from starling.tools.admin.client import Client
from starling.tools.bench.load import TIMEOUT_S, fill
from starling.tools.bench.results import Plan, Reading, Rows, run_rounds
from starling.tools.bench.servers import Program, running

_FIVE = range(5)


def pss_bytes(pid: int) -> int:
    """Returns the proportional set size of a process and its children, which counts shared pages once."""
    family = [pid, *map(int, Path(f"/proc/{pid}/task/{pid}/children").read_text().split())]
    kib = 0
    for member in family:
        try:
            text = Path(f"/proc/{member}/smaps_rollup").read_text()
        except OSError:
            continue  # The child has just exited.
        kib += sum(int(line.split()[1]) for line in text.splitlines() if line.startswith("Pss:"))
    return kib * 1024


def _strings(value_bytes: int, client: Client, keys: int) -> None:
    client.call("DEBUG", "POPULATE", keys, "key", value_bytes, timeout_s=TIMEOUT_S)


def _hashes(client: Client, keys: int) -> None:
    pairs = [arg for at in _FIVE for arg in (f"field:{at}", "value")]
    fill(client, (("HSET", f"key:{number}", *pairs) for number in range(keys)))


def _sorted_sets(client: Client, keys: int) -> None:
    pairs = [arg for at in _FIVE for arg in (str(at), f"member:{at}")]
    fill(client, (("ZADD", f"key:{number}", *pairs) for number in range(keys)))


CONTENTS: dict[str, Callable[[Client, int], None]] = {
    "string of 3 bytes": partial(_strings, 3),
    "string of 100 bytes": partial(_strings, 100),
    "hash of 5 fields": _hashes,
    "sorted set of 5 members": _sorted_sets,
}


def run_memory(plan: Plan) -> Rows:
    """Measures the memory per key of each data type, on a fresh server. Each is measured only once, because
    the result barely varies.
    """
    for title, make in CONTENTS.items():

        def read(
            program: Program, title: str = title, make: Callable[[Client, int], None] = make
        ) -> list[Reading]:
            with running(program) as server:
                before = pss_bytes(server.pid)
                make(server.client, plan.keys)
                return [Reading(title, (pss_bytes(server.pid) - before) / plan.keys, " bytes")]

        yield from run_rounds(replace(plan, rounds=1), plan.programs, read)
