"""Measures the CPU cost of calling three Lua scripts: a minimal one, a lock release, and a long loop."""

from __future__ import annotations

from dataclasses import dataclass
from functools import partial

from starling.tools.bench.harness.load import KEYS, Load, fill
from starling.tools.bench.harness.results import Plan, Reading, Rows, run_rounds, side_by_side
from starling.tools.bench.harness.servers import RunningServer, running


@dataclass(frozen=True)
class Script:
    """A Lua script that is called with a random key and one argument."""

    name: str
    text: str
    id: str = ""


SCRIPTS = (
    Script("EVALSHA, one GET", "return redis.call('GET', KEYS[1])"),
    Script(
        "EVALSHA, lock release",
        "if redis.call('GET', KEYS[1]) == ARGV[1] then return redis.call('DEL', KEYS[1]) end return 0",
        "EVALSHA, release of a lock",
    ),
    Script("EVALSHA, 1000 INCRs", "for _ = 1, 1000 do redis.call('INCR', 'n') end return 1"),
)


def run_scripts(plan: Plan) -> Rows:
    """Measures the server's CPU time per script call."""
    with side_by_side(map(running, plan.programs)) as servers:
        for script in SCRIPTS:
            for server in servers:
                name = server.client.text("SCRIPT", "LOAD", script.text)
            args = ("EVALSHA", name, "1", "lock:__rand_int__", "token")
            load = Load(script.name, args, plan.seconds, row_id=script.id, prepare=take_locks)
            yield from run_rounds(plan, servers, partial(_cpu_of, load))


def _cpu_of(load: Load, server: RunningServer) -> list[Reading]:
    return [Reading(each.title, each.cpu_s * 1e6, " us CPU", id=each.id) for each in load(server)]


def take_locks(server: RunningServer, count: int) -> None:  # noqa: ARG001 - a Load hook
    """Creates the keys that the lock-release Lua script deletes. It is called before each redis-benchmark
    run.
    """
    fill(server.client, (("SET", f"lock:{number:012}", "token") for number in range(KEYS)))
