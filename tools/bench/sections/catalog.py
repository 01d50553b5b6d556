"""The groups of benchmarks (sections) that `starling bench` runs, indexed by the names that `--only`
accepts.
"""

from __future__ import annotations

from functools import partial

from starling.tools.bench.harness.results import Plan, Rows
from starling.tools.bench.harness.run import Section
from starling.tools.bench.sections.acl import run_acl
from starling.tools.bench.sections.archive import run_archive
from starling.tools.bench.sections.atomic_migration import run_atomic_migration
from starling.tools.bench.sections.commands import run_commands
from starling.tools.bench.sections.conditions import (
    CLIENT_SETUPS,
    DURABILITY,
    SECURITY,
    SERVER_SETUPS,
    VALUES,
    run_conditions,
)
from starling.tools.bench.sections.failover import run_failover
from starling.tools.bench.sections.latency import run_latency
from starling.tools.bench.sections.manual_cluster import run_hangs, run_rebalance
from starling.tools.bench.sections.memory import run_memory
from starling.tools.bench.sections.old_archive import run_old_archive
from starling.tools.bench.sections.outages import run_outages
from starling.tools.bench.sections.relay import run_relay
from starling.tools.bench.sections.replay import run_replay
from starling.tools.bench.sections.replica_cost import run_replica_cost
from starling.tools.bench.sections.restarts import run_restarts
from starling.tools.bench.sections.routing import run_routing
from starling.tools.bench.sections.scripts import run_scripts
from starling.tools.bench.sections.slots import run_durable_reshard, run_six_nodes, run_slots
from starling.tools.bench.sections.snapshots import run_snapshots
from starling.tools.bench.sections.startup import run_startup
from starling.tools.bench.sections.write_acks import run_write_acks


def _run_durability(plan: Plan) -> Rows:
    yield from run_conditions(plan, DURABILITY)
    yield from run_replica_cost(plan)
    yield from run_write_acks(plan)


def _run_security(plan: Plan) -> Rows:
    yield from run_conditions(plan, SECURITY)
    yield from run_acl(plan)


SECTIONS = {
    "requests": Section("Commands", run_commands, 135),
    "values": Section("Larger values", partial(run_conditions, conditions=VALUES), 45),
    "clients": Section("Protocol and client count", partial(run_conditions, conditions=CLIENT_SETUPS), 90),
    "servers": Section("Eviction and cluster mode", partial(run_conditions, conditions=SERVER_SETUPS), 50),
    "guarded": Section("ACL and TLS", _run_security, 80),
    "kept": Section("AOF and replication", _run_durability, 50),
    "scripts": Section("Scripts", run_scripts, 40),
    "latency": Section("Latency at half load", run_latency, 75),
    "memory": Section("Memory per key", run_memory, 60),
    "snapshots": Section("Snapshots and full sync", run_snapshots, 90),
    "slots": Section("Slot migration", run_slots, 50),
    "atomic": Section("Atomic slot migration, against the newest Redis", run_atomic_migration, 60),
    "failover": Section("Failover", run_failover, 55),
    "start": Section("Startup", run_startup, 20),
    "replay": Section("Replaying an incremental AOF", run_replay, 120, is_optional=True),
    "relay": Section("The relay of standalone-port", run_relay, 300, is_optional=True),
    "restarts": Section("Restarts, against Redis with Sentinel", run_restarts, 120, is_optional=True),
    "routing": Section("One address against twemproxy, per CPU second", run_routing, 600, is_optional=True),
    "outages": Section("Outages, against Redis with Sentinel", run_outages, 2400, is_optional=True),
    "hangs": Section("A hung primary among 20 nodes", run_hangs, 600, is_optional=True),
    "rebalance": Section("redis-cli's rebalance on 20 nodes", run_rebalance, 900, is_optional=True),
    "reshard": Section(
        "starling reshard with fsync on every write", run_durable_reshard, 300, is_optional=True
    ),
    "six-nodes": Section("Six nodes with the defaults", run_six_nodes, 600, is_optional=True),
    "archive": Section("The archive", run_archive, 600, is_optional=True),
    "old-archive": Section("An archive of a week", run_old_archive, 300, is_optional=True),
}
PUBLISHED = ("routing", "hangs", "rebalance", "reshard", "six-nodes")
"""The optional sections that the page shows in full, and that `--write` therefore runs by default."""
