"""Measures loading an incremental AOF. All servers load the same files, which Starling has written."""

from __future__ import annotations

import shutil
import time
from contextlib import ExitStack
from functools import partial
from pathlib import Path

from starling.tools.bench.harness.load import TIMEOUT_S, Load
from starling.tools.bench.harness.results import Plan, Reading, Rows, run_rounds
from starling.tools.bench.harness.servers import (
    CLUSTER,
    LOAD_CORE,
    STARLING,
    Program,
    RunningServer,
    cpu_s,
    form_cluster,
    running,
)
from starling.tools.lib.client.connection import config
from starling.tools.lib.errors import AdminError

_AOF = ("--appendonly", "yes", "--auto-aof-rewrite-percentage", "0")
_SET = ("SET", "key:__rand_int__", "x" * 100)


def run_replay(plan: Plan) -> Rows:
    """A cluster node with a replica annotates its AOF after each pipeline, here every four commands."""
    for title, options, depth in (("AOF replay", (), 100), ("AOF replay, cluster node", CLUSTER, 4)):
        with ExitStack() as stack:
            source = stack.enter_context(running(STARLING, *_AOF, *options))
            if options:
                form_cluster(
                    source, replicas=[stack.enter_context(running(STARLING, *options, core=LOAD_CORE))]
                )
            Load(title, _SET, 0, pipeline=depth, clients=1, keys=10**9).send(source.port, plan.keys)
            yield from run_rounds(plan, plan.programs, partial(_replay, title, source, options))


def _replay(title: str, source: RunningServer, options: tuple[str, ...], program: Program) -> list[Reading]:
    with running(program, *_AOF, *options) as server:
        if options:
            form_cluster(server)
        shutil.copytree(_aof_folder(source), _aof_folder(server), dirs_exist_ok=True)
        before_s, began_s = cpu_s(server.client), time.monotonic()
        server.client.call("DEBUG", "LOADAOF", timeout_s=TIMEOUT_S)
        reading = Reading(title, time.monotonic() - began_s, " s", cpu_s(server.client) - before_s)
        if server.client.call("DBSIZE") != source.client.call("DBSIZE"):
            raise AdminError(f"{program.name} has not loaded all keys")
    return [reading]


def _aof_folder(server: RunningServer) -> Path:
    return Path(str(config(server.client, "dir")), "appendonlydir")
