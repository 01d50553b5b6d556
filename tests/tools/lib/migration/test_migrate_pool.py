"""Tests that the slots of a key-by-key reshard share their fsyncs and their writes of nodes.conf."""

from __future__ import annotations

import re
import time
from pathlib import Path

import pytest

from starling.testing import Cluster, Options
from starling.tools.lib.client.connection import config, info
from starling.tools.lib.histories.recording import tag_of
from starling.tools.lib.migration.migrate_pool import CONNECTIONS_MAX, connections_for
from starling.tools.lib.nodes.keyspace import database_sizes, in_database
from starling.tools.lib.nodes.slot_usage import Volume
from starling.tools.lib.nodes.topology import view

KEYS = 2500


@pytest.mark.parametrize(
    ("volume", "count"),
    [
        (Volume(), CONNECTIONS_MAX),
        (Volume(10**6, 10**8), CONNECTIONS_MAX),
        (Volume(1000, 10**7), 4),
        (Volume(1, 2**20), 4),
        (Volume(1, 10**8), 1),
    ],
)
def test_the_slot_with_the_largest_batch_limits_the_connections(volume, count):
    assert connections_for([Volume(1, 10), volume], batch=100) == count


@pytest.fixture
def cluster(tmp_path):
    directives = {"appendonly": "yes", "appendfsync": "always", "cluster-databases": 4}
    with Cluster(tmp_path, Options(replicas=0, node_timeout_ms=15_000, directives=directives)) as running:
        yield running


def move_a_large_slot(cluster, prepare, databases=(0,)):
    """Returns the number of connections on which the source has sent keys."""
    source, target = cluster.nodes[:2]
    tag = tag_of(min(view(source.admin)[0].slots))
    fill = "MSET", *(arg for number in range(KEYS) for arg in (f"{tag}{number}", number))
    for database in databases:
        in_database(source.admin, database, [fill])
    prepare(source, target)
    cluster.move_slots(1, source, target, "keys")
    assert not database_sizes(source.admin)
    assert database_sizes(target.admin) == dict.fromkeys(databases, KEYS)
    return int(info(source.admin, "stats")["migrate_cached_sockets"])


@pytest.mark.e2e
def test_several_migrate_commands_run_at_once(cluster):
    assert move_a_large_slot(cluster, lambda *_: None, databases=(1, 3)) > 1


@pytest.mark.e2e
@pytest.mark.parametrize("side", [0, 1], ids=["source", "target"])
def test_a_node_near_maxclients_still_moves_its_keys(cluster, side):
    def limit(*nodes):
        admin = nodes[side].admin
        admin.call("CONFIG", "SET", "maxclients", int(info(admin, "clients")["connected_clients"]) + 4)

    assert move_a_large_slot(cluster, limit) < CONNECTIONS_MAX


@pytest.mark.e2e
def test_a_pipeline_of_setslot_shares_its_write_of_nodes_conf(cluster):
    source, target = cluster.nodes[:2]

    path = Path(config(target.admin, "dir")) / "nodes.conf"

    def version():
        target.admin.call("CLUSTER", "SAVECONFIG")
        return int(re.search(r" version \w+/(\d+)/", path.read_text())[1])

    owner, before = view(source.admin)[0], version()
    slots = sorted(owner.slots)[:256]
    started = time.monotonic()
    target.admin.call_all([("CLUSTER", "SETSLOT", slot, "IMPORTING", owner.id) for slot in slots])
    # Each time slice of 50 ms has its own write, and a busy machine needs more slices.
    slices = (time.monotonic() - started) / 0.05
    assert version() - before <= 6 + slices
