"""Tests reshard and rebalance against real clusters of each server that migrates slots atomically."""

from __future__ import annotations

import signal
import subprocess
import sys

import pytest

from starling.protocol.keyslot import key_slot
from starling.testing import Cluster
from starling.tools.cli import main
from starling.tools.lib.client.connection import info, show
from starling.tools.lib.local.processes import environment
from starling.tools.lib.nodes.migrations import running_migrations
from starling.tools.lib.nodes.topology import view
from tests.support.peers import NEWEST, peer_program
from tests.support.waiting import until

pytestmark = [pytest.mark.e2e, pytest.mark.xdist_group("testing")]

KEYS = [key for key in map(str, range(20_000)) if key_slot(key.encode()) < 200]


@pytest.fixture(scope="module", params=["starling", *NEWEST])
def cluster(request, tmp_path_factory):
    server = "" if request.param == "starling" else peer_program(request.param)
    # With replica migration, a drained primary turns into a replica in the middle of a rebalance.
    options = {"replicas": 0, "node_timeout_ms": 15_000, "cluster_allow_replica_migration": True}
    with Cluster(tmp_path_factory.mktemp("atomic"), server=server, primaries=5, **options) as running:
        running.nodes[0].admin.call_all([("SET", key, key * 200) for key in KEYS])
        yield running


def address(node):
    return show(node.admin.address)


def migrate_calls(cluster):
    return [
        info(node.admin, "commandstats").get("cmdstat_migrate", "").partition(",")[0]
        for node in cluster.nodes
    ]


def assert_keys_are_kept(cluster):
    cluster.wait_ok()
    assert not cluster.has_open_slots()
    with cluster.client() as client:
        assert client.mget_nonatomic(KEYS) == [key.encode() * 200 for key in KEYS]


def test_ctrl_c_cancels_the_migration(cluster):
    source, target = cluster.primary_of(KEYS[0]), cluster.nodes[2]
    before = view(source.admin)[0].slots
    # Starling obeys --max-bandwidth within a migration. The others need a setting for a slow snapshot.
    is_peer = bool(cluster.options.server)
    if is_peer:
        source.admin.call("CONFIG", "SET", "rdb-key-save-delay", 10**6)
    arguments = [address(source), "--from", address(source), "--to", address(target), "--slots=200", "-y"]
    arguments += [] if is_peer else ["--max-bandwidth=1kb"]
    with subprocess.Popen(
        [sys.executable, "-m", "starling.tools.cli", "reshard", *arguments],
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        env=environment(),
        preexec_fn=lambda: signal.signal(signal.SIGINT, signal.SIG_DFL),
    ) as tool:
        try:
            until("the migration", lambda: running_migrations(source.admin) or tool.poll() is not None)
            assert tool.poll() is None, tool.communicate()[0]
            assert main(["check", address(source)]) == 0
            tool.send_signal(signal.SIGINT)
            output, _ = tool.communicate(timeout=60)
        finally:
            tool.kill()
            if is_peer:
                source.admin.call("CONFIG", "SET", "rdb-key-save-delay", 0)
    assert (tool.returncode, b"stopped. 0 of 200 slots have moved" in output) == (130, True), output
    for node in (source, target):
        until("the cancellation", lambda node=node: not running_migrations(node.admin))
    assert view(source.admin)[0].slots == before
    assert_keys_are_kept(cluster)


@pytest.mark.parametrize("method", ["auto", "keys"])
@pytest.mark.ci_cases(4)
def test_two_primaries_are_drained_under_load(cluster, method):
    cluster.wait_ok()
    drained = [node for node in cluster.nodes if view(node.admin)[0].slots][:2]
    if method == "keys":
        # Few slots keep the slow method short.
        kept = [node for node in cluster.nodes if view(node.admin)[0].slots][2]
        for node in drained:
            cluster.move_slots(len(view(node.admin)[0].slots) - 70, node, kept)
        cluster.wait_ok()
    weights = [f"--weight={address(node)}=0" for node in drained]
    calls = migrate_calls(cluster)
    with cluster.writes(0.005) as writes:
        assert main(["rebalance", address(drained[0]), *weights, f"--method={method}", "-y"]) == 0
    assert writes.lost == []
    assert (migrate_calls(cluster) == calls) == (method == "auto")
    assert [view(node.admin)[0].slots for node in drained] == [set(), set()]
    assert_keys_are_kept(cluster)
