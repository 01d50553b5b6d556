"""Measures memory per key as the operating system sees it, rather than as the server reports it."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace
from functools import partial

import psutil

from starling.cluster.node.os.system import proportional_bytes
from starling.tools.bench.harness.load import TIMEOUT_S, fill
from starling.tools.bench.harness.results import Plan, Reading, Rows, run_rounds
from starling.tools.bench.harness.servers import Program, running
from starling.tools.lib.client.connection import Client

_FIVE = range(5)


def pss_bytes(pid: int) -> int:
    """Returns the proportional set size of a process and its children, which counts shared pages once.
    Where the system does not report it, the resident set size is used.
    """
    process, total = psutil.Process(pid), 0
    for member in (process, *process.children()):
        with suppress(psutil.NoSuchProcess):
            total += proportional_bytes(member.pid) or member.memory_info().rss
    return total


def _strings(value_bytes: int, client: Client, keys: int) -> None:
    client.call("DEBUG", "POPULATE", keys, "key", value_bytes, timeout_s=TIMEOUT_S)


def _collections(command: str, pairs: list[tuple[str, str]], client: Client, keys: int) -> None:
    args = [arg for pair in pairs for arg in pair]
    fill(client, ((command, f"key:{number}", *args) for number in range(keys)))


CONTENTS: dict[str, Callable[[Client, int], None]] = {
    "string of 3 bytes": partial(_strings, 3),
    "string of 100 bytes": partial(_strings, 100),
    "hash of 5 fields": partial(_collections, "HSET", [(f"field:{at}", "value") for at in _FIVE]),
    "sorted set of 5 members": partial(_collections, "ZADD", [(str(at), f"member:{at}") for at in _FIVE]),
}


def run_memory(plan: Plan) -> Rows:
    """Measures the memory per key of each data type, on a fresh server. Each is measured only once, because
    the result barely varies.
    """
    for title in CONTENTS:
        yield from run_rounds(replace(plan, rounds=1), plan.programs, partial(_read, title, plan.keys))


def _read(title: str, keys: int, program: Program) -> list[Reading]:
    with running(program) as server:
        before = pss_bytes(server.pid)
        CONTENTS[title](server.client, keys)
        return [Reading(title, (pss_bytes(server.pid) - before) / keys, " bytes")]
