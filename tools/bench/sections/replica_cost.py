"""Measures a replica's CPU cost per write. A replica falls behind if this exceeds the primary's cost."""

from __future__ import annotations

from contextlib import ExitStack

from starling.tools.bench.harness.load import TIMEOUT_S, Load
from starling.tools.bench.harness.results import Plan, Reading, Rows, run_rounds, side_by_side
from starling.tools.bench.harness.servers import RunningServer, cpu_s, running, start_replica
from starling.tools.lib.client.connection import info

TITLE = "SET, pipeline 16: CPU time on the replica"
ID = "SET, 16 at a time: the replica's work"


def run_replica_cost(plan: Plan) -> Rows:
    """Sends pipelined SETs to a primary, and measures its replica's CPU time per replicated write."""
    load = Load(TITLE, ["SET", "key:__rand_int__", "abc"], plan.seconds, requests=plan.requests, pipeline=16)
    with side_by_side(map(running, plan.programs)) as primaries, ExitStack() as stack:
        replicas = {each.name: start_replica(each, stack) for each in primaries}

        def read(primary: RunningServer) -> list[Reading]:
            replica = replicas[primary.name]
            replica.call("CONFIG", "RESETSTAT")
            before_s = cpu_s(replica)
            load(primary)
            primary.client.call_all([("SET", "last", "abc"), ("WAIT", 1, TIMEOUT_S * 1000)])
            writes = int(info(replica, "stats")["total_commands_processed"])
            return [Reading(TITLE, (cpu_s(replica) - before_s) / writes * 1e6, " us CPU", id=ID)]

        yield from run_rounds(plan, primaries, read)
