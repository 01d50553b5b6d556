"""The newest restore point is right after the disasters for which operators keep an archive."""

from __future__ import annotations

import signal
import subprocess
import time
from contextlib import contextmanager

import pytest

from starling.protocol.keyslot import key_slot
from starling.testing import Server
from starling.tools.cli import main
from starling.tools.lib.archives.catalog import open_catalog, show_time
from starling.tools.lib.archives.points import choose_shares, stale_slots
from starling.tools.lib.errors import AdminError
from starling.tools.lib.storage.locations import Folder
from tests.e2e.cluster import RunningCluster
from tests.support.process import CLI
from tests.support.waiting import until

pytestmark = [pytest.mark.e2e, pytest.mark.slow]

OLD = {b"old:%d" % number: b"%d" % number for number in range(30_000)}


@contextmanager
def running(*arguments):
    with subprocess.Popen([*CLI, *arguments]) as process:
        try:
            yield process
        finally:
            process.kill()


@contextmanager
def archived(folder, interval, **options):
    """Yields three primaries with the old keys, and their archive once it has a point."""
    archive = folder / "archive"
    with RunningCluster(folder / "cluster", replicas=0, **options) as cluster:
        for each in cluster.primaries():
            requests = [("SET", *pair) for pair in OLD.items() if key_slot(pair[0]) in each.slots]
            cluster.client(each.address[1]).call_all(requests)
        with running("archive", "run", cluster.address, archive, "--interval", interval):
            next_point(archive)
            yield cluster, archive


def next_point(archive, is_wanted=None):
    """Waits for a later point than now without stale slots, or for one whose stale slots are wanted. That
    one may be dated just before the fault, and have no successor for a minute.
    """
    start_ms = time.time() * 1000

    def found():
        point = open_catalog(Folder(archive)).point_at(None)
        stale = stale_slots(choose_shares(point.shards))
        return (is_wanted(stale) if is_wanted else point.time_ms > start_ms and not stale) and point

    return until("a restore point", found, pause_s=0.05, despite=(AdminError, FileNotFoundError))


def restored(archive, *options):
    with Server() as server:
        assert main(["restore", f"127.0.0.1:{server.port}", str(archive), "--yes", *options]) == 0
        keys = (client := server.client()).keys("old:*")
        return dict(zip(keys, client.mget(keys), strict=True))


@contextmanager
def resharding(cluster, archive, method):
    """Yields the source and the target, once slots have moved that the newest point gives to the source."""
    source, target, _ = cluster.primaries()
    options = f"--from {source.id} --to {target.id} --slots 5000 --slots-at-once 2 --method {method} --yes"

    def await_moves():
        count = len(cluster.myself(target.address[1]).slots)
        until("moved slots", lambda: len(cluster.myself(target.address[1]).slots) >= count + 6)

    with running("reshard", cluster.address, *options.split()):
        await_moves()
        next_point(archive)
        await_moves()
        yield source, target


@pytest.mark.parametrize("method", ["keys", "atomic"])
@pytest.mark.ci_cases(1)
def test_no_key_is_missing_after_all_nodes_are_killed_during_a_reshard(tmp_path, method):
    with archived(tmp_path, "2s") as (cluster, archive), resharding(cluster, archive, method):
        for port in cluster.ports:
            cluster.signal(port, signal.SIGKILL)
        next_point(archive, lambda stale: len(stale) == 16384)
    assert restored(archive) == OLD


@pytest.mark.parametrize("method", ["keys", "atomic"])
@pytest.mark.release
def test_no_key_is_missing_while_the_source_and_the_target_of_a_reshard_stall(tmp_path, method):
    with (
        archived(tmp_path, "2s", **{"cluster-node-timeout": "60000"}) as (cluster, archive),
        resharding(cluster, archive, method) as (source, target),
        cluster.paused(source.address[1]),
        cluster.paused(target.address[1]),
    ):
        point = next_point(archive, lambda stale: stale == {*source.slots, *target.slots})
    assert restored(archive, "--at", show_time(point.time_ms)) == OLD


def test_the_keys_of_a_forgotten_shard_do_not_return_after_addslots(tmp_path):
    with archived(tmp_path, "200ms") as (cluster, archive):
        # ADDSLOTS takes no new epoch, so the dead shard's claim stays the higher one.
        owner, other, dead = sorted(cluster.primaries(), key=lambda each: each.epoch)
        cluster.kill(dead.address[1])
        before = next_point(archive, bool)
        for each in (owner, other):
            cluster.client(each.address[1]).call("CLUSTER", "FORGET", dead.id)
        (client := cluster.client(owner.address[1])).call("CLUSTER", "ADDSLOTS", *dead.slots)
        cluster.wait_for_state_ok()
        kept = {key: value for key, value in OLD.items() if key_slot(key) not in dead.slots}
        rewritten = min(OLD.keys() - kept.keys())
        client.call("SET", rewritten, "new")
        next_point(archive)
    assert restored(archive) == kept | {rewritten: b"new"}
    assert restored(archive, "--at", show_time(before.time_ms)) == OLD


def test_the_only_survivor_of_a_cluster_gets_the_slots_of_the_forgotten_shards(tmp_path):
    with archived(tmp_path, "200ms") as (cluster, archive):
        owner, *dead = sorted(cluster.primaries(), key=lambda each: each.epoch)
        client = cluster.client(owner.address[1])
        for each in dead:
            cluster.kill(each.address[1])
        next_point(archive, lambda stale: stale == {slot for each in dead for slot in each.slots})
        client.call_all([("CLUSTER", "FORGET", each.id) for each in dead])
        client.call("CLUSTER", "ADDSLOTS", *dead[0].slots, *dead[1].slots)
        next_point(archive)
    assert restored(archive) == {key: value for key, value in OLD.items() if key_slot(key) in owner.slots}
