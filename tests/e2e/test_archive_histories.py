"""Restore points match what clients wrote, through faults of the cluster, the archiver and the storage."""

from __future__ import annotations

import random
from collections import Counter
from contextlib import contextmanager
from dataclasses import replace

import pytest

from starling.protocol.keyslot import key_slot
from starling.testing import Cluster, Server
from starling.tools.cli import main
from starling.tools.lib.archives import points
from starling.tools.lib.archives.catalog import show_time
from starling.tools.lib.archives.points import NotRestorableError, choose_shares, stale_slots
from starling.tools.lib.bulk.reading.inputs import InputFile
from starling.tools.lib.bulk.reading.rdb_file import RdbFile
from starling.tools.lib.client.connection import show
from starling.tools.lib.errors import AdminError
from starling.tools.lib.nodes.topology import own_view
from tests.e2e.archived import Archive
from tests.e2e.histories import TAGS, Write, contents, now_ms, recording
from tests.support.waiting import repeating, until

pytestmark = [pytest.mark.e2e, pytest.mark.slow]

TIMEOUT_S = 120


@contextmanager
def archived(folder, **options):
    """With write acks, a failover loses no acknowledged write. The backlog outlasts an archiver's restart."""
    options = {"node_timeout_ms": 2000, "repl-backlog-size": "64mb", **options}
    with (
        Cluster(**options) as cluster,
        Archive(cluster, folder) as archive,
        recording(cluster, archive.history),
    ):
        archive.next_point()
        yield cluster, archive


def some_primary(cluster, rng):
    return cluster.primary_of(rng.choice(TAGS))


def kill_primary(cluster, archive, rng):
    (node := some_primary(cluster, rng)).kill()
    cluster.wait_failover(TIMEOUT_S)
    node.restart()


def pause_primary(cluster, archive, rng):
    """It still claims its slots when it wakes up."""
    (node := some_primary(cluster, rng)).pause()
    cluster.wait_failover(TIMEOUT_S)
    node.resume()


def promote(cluster, replica):
    def is_promoted():
        if not (is_primary := own_view(replica.admin).is_primary):
            replica.admin.call("CLUSTER", "FAILOVER")
        return is_primary

    until("a manual failover", is_promoted, TIMEOUT_S, pause_s=0.5, despite=AdminError)
    cluster.wait_ok(TIMEOUT_S)


def fail_over(cluster, archive, rng):
    promote(cluster, rng.choice(cluster.replicas_of(rng.choice(TAGS))))


def reshard(cluster, rng, method, times):
    for _ in range(times):
        source = some_primary(cluster, rng)
        target = rng.choice([each for each in cluster.primaries() if each is not source])
        cluster.move_slots(3, source, target, method)
        cluster.wait_ok(TIMEOUT_S)


def move_atomically(cluster, archive, rng):
    reshard(cluster, rng, "atomic", 3)


def move_by_keys(cluster, archive, rng):
    reshard(cluster, rng, "keys", 3)


@contextmanager
def open_slot(cluster, tag):
    """Yields both nodes, and a function that moves keys of a slot as `redis-cli --cluster reshard` does."""
    slot, source = key_slot(tag), cluster.primary_of(tag)
    target = next(each for each in cluster.primaries() if each is not source)
    target_id = own_view(target.admin).id
    target.admin.call("CLUSTER", "SETSLOT", slot, "IMPORTING", own_view(source.admin).id)
    source.admin.call("CLUSTER", "SETSLOT", slot, "MIGRATING", target_id)

    def move(count):
        if keys := source.admin.call("CLUSTER", "GETKEYSINSLOT", slot, count):
            source.admin.call("MIGRATE", *target.admin.address, "", 0, 60_000, "REPLACE", "KEYS", *keys)
        return keys

    yield source, target, move
    assert main(["fix", show(cluster.entry().admin.address)]) == 0
    cluster.wait_ok(TIMEOUT_S)


def move_slowly(cluster, archive, rng):
    """The tools move a small slot too fast for a point to see it open."""
    with open_slot(cluster, rng.choice(TAGS)) as (_, _, move):
        while move(2):
            archive.next_point()


def kill_during_move(cluster, archive, rng, victim):
    with open_slot(cluster, rng.choice(TAGS)) as (*nodes, move):
        move(3)
        nodes[victim].kill()
        cluster.wait_failover(TIMEOUT_S)
        archive.next_point()
        nodes[victim].restart()
        cluster.wait_replicas(
            2, next(each for each in cluster.shard_of(nodes[victim]) if each in cluster.primaries())
        )


def kill_source(cluster, archive, rng):
    kill_during_move(cluster, archive, rng, 0)


def kill_target(cluster, archive, rng):
    kill_during_move(cluster, archive, rng, 1)


def scale_out_and_in(cluster, archive, rng):
    primary = cluster.add_node()
    replicas = [cluster.add_node(primary) for _ in range(2)]
    cluster.wait_replicas(2, primary)
    for method in ("atomic", "keys"):
        source = max(cluster.primaries(), key=lambda each: len(own_view(each.admin).slots))
        cluster.move_slots(3, source, primary, method)
        archive.next_point()
    cluster.move_slots(6, primary, source, rng.choice(("atomic", "keys")))
    for node in (*replicas, primary):
        cluster.remove_node(node)


def restart_all(cluster, archive, rng):
    for node in [*cluster.nodes]:
        if node in cluster.primaries():
            promote(cluster, next(each for each in cluster.shard_of(node) if each is not node))
        node.restart()
        cluster.wait_ok(TIMEOUT_S)


def kill_before_upload(cluster, archive, rng):
    archive.kill_at("before")
    archive.start()


def kill_after_upload(cluster, archive, rng):
    archive.kill_at("after")
    archive.start()


def lose_storage(cluster, archive, rng):
    with archive.outage():
        fail_over(cluster, archive, rng)


def kill_both(cluster, archive, rng):
    with archive.outage():
        fail_over(cluster, archive, rng)
        archive.kill_at("before")
    archive.start()


ANY_SHAPE = [kill_primary, pause_primary, fail_over, kill_before_upload, kill_after_upload, lose_storage]
RESHARDS = [move_atomically, move_by_keys, move_slowly]
RARE = [kill_source, kill_target, scale_out_and_in]


def endure(cluster, archive, faults, rng):
    """Returns the first complete point after each fault."""
    found = []
    for fault in faults:
        cluster.wait_ok(TIMEOUT_S)
        fault(cluster, archive, rng)
        found.append(archive.next_point())
        print(show_time(int(now_ms())), fault.__name__, "ends at point", found[-1].number)
    return found


def kind_of(point):
    shares = choose_shares(point.shards)
    if sum(len(each.shard.claim) for each in shares) > sum(len(each.owned) for each in shares):
        return "two claims"
    return "stale" if stale_slots(shares) else "moving" if any(each.arriving for each in shares) else "plain"


def sample(archive, count, rng):
    """Prefers the points around a change of the cluster, and takes each kind in turn."""
    kinds, every = {}, archive.points()
    shapes = [[(each.address, each.state.slots) for each in point.shards] for point in every]
    for at, point in enumerate(every):
        is_near = any(shapes[at] != each for each in shapes[max(0, at - 1) : at + 2])
        is_near |= every[at - 1].run != point.run
        kinds.setdefault((kind_of(point), is_near), []).append(point)
    ranked = [each for kind in kinds.values() for each in enumerate(rng.sample(kind, len(kind)))]
    return [point for _, point in sorted(ranked, key=lambda each: each[0])[:count]]


def restore_at(point, archive, folder):
    """Returns the keys that the real command puts into a server."""
    with Server(folder) as server:
        at = show_time(point.time_ms)
        assert main(["restore", f"127.0.0.1:{server.port}", str(archive.path), "--at", at, "--yes"]) == 0
        server.client().save()
        return contents([InputFile(RdbFile(next(folder.rglob("dump.rdb"))))])


def check(archive, chosen, real, folder):
    wrong = [each for point in chosen for each in archive.mismatches(point)[:3]]
    for point in real:
        data = restore_at(point, archive, folder / f"target-{point.serial}")
        assert data
        wrong += archive.mismatches(point, data)[:3]
    assert not wrong, "\n".join(wrong)
    writes = [each for key in archive.history.writes.values() for each in key[1:]]
    print(f"{len(chosen)} + {len(real)} points match {len(writes)} writes:", Counter(map(kind_of, chosen)))


def snapshots(point):
    return {each.shard.snapshot for each in choose_shares(point.shards)}


@pytest.mark.release
def test_points_match_histories_through_each_kind_of_fault(tmp_path):
    rng = random.Random(1)
    with archived(tmp_path) as (cluster, archive):
        first = archive.next_point()
        moved = endure(cluster, archive, RESHARDS, rng)
        failed = endure(cluster, archive, [kill_primary, kill_after_upload, lose_storage], rng)
    assert snapshots(moved[-1]) == snapshots(first)
    # A snapshot of the failed shard itself is useless if it has a write that the failover has lost.
    assert len(snapshots(failed[0]) - snapshots(first)) <= 1
    check(archive, [*moved, *failed, *sample(archive, 6, rng)], failed[-1:], tmp_path)


@pytest.mark.release
@pytest.mark.timeout(1800)
@pytest.mark.parametrize(("unsharded", "count"), [(False, 200), (True, 60)])
def test_many_points_match_histories(tmp_path, unsharded, count):
    rng = random.Random(2)
    faults = 2 * [*ANY_SHAPE, kill_both, *([] if unsharded else [*RESHARDS, *RARE])]
    faults.append(restart_all)
    rng.shuffle(faults)
    with archived(tmp_path, unsharded=unsharded) as (cluster, archive):
        first = archive.next_point()
        ends = endure(cluster, archive, faults, rng)
    chosen = sample(archive, count, rng)
    assert len(chosen) == count
    check(archive, chosen, rng.sample(ends, 3), tmp_path)
    assert snapshots(ends[-1]) == snapshots(first)


def write_idle_keys(cluster, archive, count):
    primary = cluster.primary_of(b"{idle}")
    for name in (b"{idle}%d" % number for number in range(count)):
        start_ms = now_ms()
        primary.admin.call("SET", name, "value")
        archive.history.writes[0, name].append(Write((b"value", 0), start_ms, now_ms()))


@pytest.mark.release
def test_keys_that_leave_a_stale_source_stay_in_the_point(tmp_path):
    def stale_points():
        return [each for each in archive.points() if each.serial > first.serial and kind_of(each) == "stale"]

    with archived(tmp_path, replicas=0, node_timeout_ms=60_000) as (cluster, archive):
        write_idle_keys(cluster, archive, 1000)
        with open_slot(cluster, b"{idle}") as (source, _, move):
            first = archive.next_point()
            with archive.late_answers(source), repeating(lambda: move(1), 0.02):
                until("stale points", lambda: len(stale_points()) >= 3, TIMEOUT_S, pause_s=0.1)
    check(archive, stale_points(), [], tmp_path)


@pytest.fixture(scope="module")
def half_moved(tmp_path_factory):
    """An archive with a point before, and one after, half of a slot's idle keys have moved."""
    with archived(tmp_path_factory.mktemp("half"), replicas=0, node_timeout_ms=60_000) as (cluster, archive):
        write_idle_keys(cluster, archive, 4)
        with open_slot(cluster, b"{idle}") as (_, _, move):
            before = archive.next_point()
            move(2)
            after = archive.next_point()
    assert not archive.mismatches(after)
    return archive, before, after


def test_a_planted_fault_in_the_choice_of_an_owner_is_found(half_moved, monkeypatch):
    archive, _, point = half_moved
    owners = points.owners

    def importer_wins(shards):
        shares, slot = owners(shards), {key_slot(b"{idle}")}
        for each in shares:
            each.owned = each.owned | slot if each.shard.state.importing else each.owned - slot
        return shares

    monkeypatch.setattr(points, "owners", importer_wins)
    wrong = archive.mismatches(point)
    assert len(wrong) == 2
    assert all("{idle}" in each for each in wrong)


def test_a_target_that_was_read_before_its_source_is_refused_and_would_be_found(half_moved):
    archive, before, after = half_moved
    early = next(each for each in before.shards if each.state.importing)
    others = [each for each in after.shards if each.stream != early.stream]
    with pytest.raises(NotRestorableError, match="has not answered since its source"):
        choose_shares([*others, replace(early, reading=0)])
    wrong = archive.mismatches(replace(after, shards=[*others, replace(early, reading=10**9, is_stale=True)]))
    assert len(wrong) == 2
    assert all("{idle}" in each for each in wrong)
