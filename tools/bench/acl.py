"""What it costs to check a user's rights to keys: the same requests by the default user, who may do all, and
by one with key patterns, on the same server.
"""

from __future__ import annotations

from contextlib import ExitStack
from functools import partial

from starling.tools.bench.conditions import as_user
from starling.tools.bench.load import KEYS, PIPELINES, Load, fill_strings
from starling.tools.bench.results import TIMES, Plan, Reading, Rows, run_rounds
from starling.tools.bench.servers import RunningServer, running


def run_acl(plan: Plan) -> Rows:
    """How many times as many requests a second the second is served as the first."""
    with ExitStack() as stack:
        servers = [stack.enter_context(running(program)) for program in plan.programs]
        for server in servers:
            fill_strings(server.client, KEYS)
        for command, args in {"SET": ["key:__rand_int__", "abc"], "GET": ["key:__rand_int__"]}.items():
            for suffix, pipeline in PIPELINES.items():
                title = f"{command}, key patterns beside none{suffix}"
                load = Load(title, [command, *args], plan.seconds, pipeline=pipeline)
                yield from run_rounds(plan, servers, partial(_compare, load))


def _compare(load: Load, server: RunningServer) -> list[Reading]:
    with ExitStack() as stack:
        (plain,), (guarded,) = load(server), load(as_user(server, stack))
    return [Reading(plain.title, guarded.value / plain.value, TIMES)]
