"""Kills the resharding tool, the source or the target during atomic migrations, while clients write.

Each test runs one round, or as many as STARLING_MIGRATION_KILLS says. Nobody runs `starling fix`.
"""

from __future__ import annotations

import os
import random
import subprocess

import pytest

from starling.protocol.keyslot import key_slot
from starling.testing import Cluster
from starling.tools.lib.client.connection import show
from starling.tools.lib.client.waiting import wait_until
from starling.tools.lib.local.processes import environment
from starling.tools.lib.nodes.migrations import Dialect, list_migrations, running_migrations
from starling.tools.lib.nodes.topology import own_view
from tests.e2e.load import Load
from tests.support.process import CLI

pytestmark = pytest.mark.e2e

ROUNDS = int(os.environ.get("STARLING_MIGRATION_KILLS", "1"))
KEYS = [f"key:{number}" for number in range(3000)]
SLOTS = 1200
SLOTS_AT_ONCE = 200
TIMEOUT_S = 120


def value(key):
    return key.encode() * 20


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    """Two replicas per shard, so that a promoted one can acknowledge writes. The bandwidth limit makes each
    migration last long enough for a kill to hit it.
    """
    folder = tmp_path_factory.mktemp("kills")
    directives = {"appendonly": True, "cluster_slot_migration_max_bandwidth": "100kb"}
    with Cluster(folder, node_timeout_ms=2000, **directives) as running:
        for node in running.nodes[:3]:
            slots = own_view(node.admin).slots
            node.admin.call_all([("SET", key, value(key)) for key in KEYS if key_slot(key.encode()) in slots])
        yield running


def reshard_and_kill(cluster, victim, choice):
    """Kills the victim during a randomly chosen migration of a reshard. Returns the tool's exit code and
    output.
    """
    views = {node: own_view(node.admin) for node in cluster.nodes}
    target, _, source = sorted(
        (node for node in views if views[node].slots), key=lambda n: len(views[n].slots)
    )
    arguments = [show(source.admin.address), "--from", views[source].id, "--to", views[target].id]
    arguments += [f"--slots={SLOTS}", f"--slots-at-once={SLOTS_AT_ONCE}", "--method=atomic", "--yes"]
    command = [*CLI, "reshard", *arguments]
    earlier = {each.id for each in list_migrations(source.admin, Dialect.STARLING)}
    wanted, share = choice.randint(1, 3), choice.choice((0.0, choice.random(), 1.0))

    def too_early():
        new = [each for each in list_migrations(source.admin, Dialect.STARLING) if each.id not in earlier]
        has_come = len(new) > wanted or (
            len(new) == wanted and new[0].sent_bytes >= share * new[0].total_bytes
        )
        return "" if has_come or tool.poll() is not None else f"{len(new)} migrations"

    with subprocess.Popen(
        command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, env=environment()
    ) as tool:
        try:
            wait_until("the moment to kill", too_early, TIMEOUT_S)
            node = {"source": source, "target": target}.get(victim)
            (node or tool).kill()
            if node is not None:
                if choice.random() < 0.5:
                    cluster.wait_failover(TIMEOUT_S)
                node.restart()
            output, _ = tool.communicate(timeout=TIMEOUT_S)
        finally:
            tool.kill()
    return tool.returncode, output.decode()


def still_migrating(cluster):
    return ", ".join(str(node) for node in cluster.nodes if running_migrations(node.admin))


@pytest.mark.parametrize("number", range(ROUNDS))
@pytest.mark.parametrize("victim", ["tool", "source", "target"])
def test_a_kill_loses_nothing_and_leaves_no_slot_open(cluster, victim, number):
    cluster.heal()  # Without this, wait_failover() would also wait for the victims of earlier rounds.
    with Load(lambda: cluster.client(socket_timeout=2.0), keys=200) as load:
        load.wait_for_writes(50)
        code, output = reshard_and_kill(cluster, victim, random.Random(f"{victim} {number}"))
        wait_until("the migrations to end", lambda: still_migrating(cluster), TIMEOUT_S)
        cluster.wait_ok(TIMEOUT_S)
        load.wait_for_writes(50)
    assert victim == "tool" or code == 0, output
    assert not cluster.has_open_slots()
    assert (load.lost(), load.stats.stale_reads) == ({}, [])
    with cluster.client() as client:
        assert client.mget_nonatomic(KEYS) == list(map(value, KEYS))
        client.delete(*load.histories)

    def miscounted():
        keys = sum(node.admin.call("DBSIZE") for node in cluster.nodes)
        return "" if keys == 3 * len(KEYS) else f"{keys} keys"

    wait_until("each key to be on exactly three nodes", miscounted, TIMEOUT_S)
