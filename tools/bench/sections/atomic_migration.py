"""Measures the CPU time of an atomic slot migration, and how long it makes requests wait.

The reference is the newest installed Redis, because Redis 7.0 cannot migrate slots atomically.
"""

from __future__ import annotations

import math
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from itertools import count, islice
from threading import Event

import psutil

from starling.protocol.keyslot import key_slot
from starling.tools.bench.harness.load import fill
from starling.tools.bench.harness.peers import with_newest_redis
from starling.tools.bench.harness.results import Plan, Reading, Rows, run_rounds
from starling.tools.bench.harness.servers import (
    CLUSTER,
    WAIT_TIMEOUT_S,
    Program,
    RunningServer,
    cpu_s,
    form_cluster,
    running,
)
from starling.tools.lib.client.connection import Client, ServerError, info, parse_address
from starling.tools.lib.client.waiting import wait_until
from starling.tools.lib.errors import AdminError
from starling.tools.lib.local.cluster import HOST
from starling.tools.lib.nodes.migrations import (
    Dialect,
    Outcome,
    common_dialect,
    find_migration,
    start_migration,
)
from starling.tools.lib.nodes.topology import cluster_info

SLOTS = 4096
KEYS = 250_000
_VALUE = "x" * 100
_REQUEST_EVERY_S = 0.001
_SETTLE_S = 0.25
_NOISE_BYTES = 100_000
_MOVING_KEY, _STAYING_KEY = "b", "c"
"""Keys in slots 3300 and 7365. The source owns both, and only the first one moves."""


def run_atomic_migration(plan: Plan) -> Rows:
    """Moves SLOTS slots with KEYS keys between two primaries: once without clients for the CPU time, and
    once under writes for the waits. Raises AdminError without Redis 8.4 or newer.
    """
    programs, version = with_newest_redis(plan.programs, (8, 4))
    names = (f"key:{number}".encode() for number in count())
    keys = list(islice((name for name in names if key_slot(name) < SLOTS), KEYS))

    def read(program: Program) -> list[Reading]:
        with _two_primaries(program, keys) as (source, target):
            spent_s = _cpu_of_migration(source, target)
        with _two_primaries(program, keys) as (source, target):
            moving_ms, staying_ms = _longest_waits_ms(source, target)
        title = f"CPU for {SLOTS:,} slots with {KEYS:,} keys (Redis {version})"
        return [
            Reading(title, spent_s, " s", spent_s, "atomic migration, CPU"),
            Reading("longest write to a moving slot", moving_ms, " ms"),
            Reading("longest write to another slot of the source", staying_ms, " ms"),
        ]

    yield from run_rounds(plan, programs, read)


@contextmanager
def _two_primaries(program: Program, keys: list[bytes]) -> Iterator[tuple[RunningServer, RunningServer]]:
    with running(program, *CLUSTER, core=None) as source, running(program, *CLUSTER, core=None) as target:
        form_cluster(source, target)
        fill(source.client, (("SET", key, _VALUE) for key in keys))
        yield source, target


def _migrate(source: RunningServer, target: RunningServer) -> None:
    """Migrates the slots, and waits until the source has freed their keys and its child has exited."""
    dialect = common_dialect(source.client, target.client)
    if dialect is None:
        raise AdminError(f"{source.name} cannot migrate slots atomically")
    migration_id = start_migration(target.client, dialect, range(SLOTS), "")

    def unfinished() -> str:
        status = find_migration(target.client, dialect, migration_id)
        if status is None or status.outcome not in (Outcome.RUNNING, Outcome.COMPLETED):
            raise AdminError(f"the migration failed on {source.name}: {status and status.error}")
        return status.state if status.is_running else _clean_up_left(source, dialect)

    wait_until("the migration", unfinished, WAIT_TIMEOUT_S)
    _wait_for_lazy_freeing(source)


def _wait_for_lazy_freeing(source: RunningServer) -> None:
    """Waits until the source's memory stops shrinking, since Starling has no counter of keys left to free."""
    before_bytes = math.inf
    while (used_bytes := int(info(source.client, "memory")["used_memory"])) < before_bytes - _NOISE_BYTES:
        before_bytes = used_bytes
        time.sleep(_SETTLE_S)


def _clean_up_left(source: RunningServer, dialect: Dialect) -> str:
    fields = cluster_info(source.client)
    is_trimming = fields["cluster_slot_migration_active_trim_running"] == "1"
    # Starling hides the keys at once, but deletes them only after a majority has confirmed the new owner.
    is_trimming |= (
        dialect is Dialect.STARLING and fields["cluster_slot_migration_stats_active_trim_completed"] == "0"
    )
    if is_trimming or source.client.call("DBSIZE") > 1:
        return "the source still has the keys"
    if int(info(source.client, "memory")["lazyfree_pending_objects"]):
        return "the source is freeing the keys"
    return "the source has a child process" if psutil.Process(source.pid).children() else ""


def _cpu_of_migration(source: RunningServer, target: RunningServer) -> float:
    before_s = cpu_s(source.client, target.client, with_children=True)
    _migrate(source, target)
    return cpu_s(source.client, target.client, with_children=True) - before_s


def _longest_waits_ms(source: RunningServer, target: RunningServer) -> list[float]:
    done = Event()
    with ThreadPoolExecutor() as pool:
        writers = [pool.submit(_longest_write_ms, source, key, done) for key in (_MOVING_KEY, _STAYING_KEY)]
        try:
            _migrate(source, target)
        finally:
            done.set()
        return [writer.result() for writer in writers]


def _longest_write_ms(source: RunningServer, key: str, done: Event) -> float:
    """Writes a key until `done` is set, and returns the longest write, including its redirects."""
    longest_s = 0.0
    with closing(Client((HOST, source.port))) as client:
        while not longest_s or not done.wait(_REQUEST_EVERY_S):
            began_s = time.perf_counter()
            while isinstance(reply := client.pipeline([("SET", key, "x")])[0], ServerError):
                if reply.code != "MOVED" or time.perf_counter() - began_s > WAIT_TIMEOUT_S:
                    raise reply
                client.close()
                client.address = parse_address(reply.reply.split()[2])
            longest_s = max(longest_s, time.perf_counter() - began_s)
    return longest_s * 1000
