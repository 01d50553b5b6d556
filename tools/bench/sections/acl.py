"""Measures the cost of ACL key permission checks.

It sends the same requests to the same server as the unrestricted default user and as a user with key
patterns.
"""

from __future__ import annotations

from contextlib import ExitStack
from functools import partial

from starling.tools.bench.harness.load import KEYS, Load, fill_strings
from starling.tools.bench.harness.results import TIMES, Plan, Reading, Rows, run_rounds, side_by_side
from starling.tools.bench.harness.servers import RunningServer, running
from starling.tools.bench.sections.conditions import as_user


def run_acl(plan: Plan) -> Rows:
    """Measures the SET and GET throughput of an ACL user with key patterns, relative to the default
    user's.
    """
    with side_by_side(map(running, plan.programs)) as servers:
        for server in servers:
            fill_strings(server.client, KEYS)
        for command, args in {"SET": ["key:__rand_int__", "abc"], "GET": ["key:__rand_int__"]}.items():
            title, row_id = f"{command}, ACL key patterns vs. none", f"{command}, key patterns beside none"
            whole = Load(title, [command, *args], plan.seconds, row_id=row_id)
            for load in whole.at_each_depth(plan.requests):
                yield from run_rounds(plan, servers, partial(_compare, load))


def _compare(load: Load, server: RunningServer) -> list[Reading]:
    with ExitStack() as stack:
        (plain,), (restricted,) = load(server), load(as_user(server, stack))
    return [Reading(plain.title, restricted.value / plain.value, TIMES, id=plain.id)]
