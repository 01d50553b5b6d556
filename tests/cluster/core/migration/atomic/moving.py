"""A cluster of cores in which an atomic slot migration has started."""

from __future__ import annotations

from starling.cluster.core.data.migration_commands import MigrationsDurable, StartExport, StartImport
from starling.cluster.core.data.migration_records import Phase
from starling.tools.sim.cores.cluster import CoreCluster
from tests.cluster.core.single_core import node_id

ID, SLOTS = node_id(99), 0b111


def started() -> CoreCluster:
    """Returns a cluster in which n1 is moving SLOTS to n2. The test plays the part of the servers."""
    cluster = CoreCluster()
    cluster.load(3, 3)
    cluster.run(1500)
    cluster.run_admin("n1", StartExport(ID, SLOTS, cluster.id("n2")))
    cluster.run_admin("n2", StartImport(ID, SLOTS, cluster.id("n1")))
    return cluster


def make_durable(cluster: CoreCluster, name: str) -> None:
    cluster.run_admin(name, MigrationsDurable(cluster.core(name).slot_map.migrations_version))
    cluster.run(50)


def phases(cluster: CoreCluster) -> list[Phase | None]:
    records = (cluster.core(name).slot_map.migrations.get(ID) for name in ("n1", "n2"))
    return [record and record.phase for record in records]
