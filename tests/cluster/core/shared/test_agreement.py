"""Tests for the agreement on shared state, on simulated servers."""

from __future__ import annotations

from dataclasses import replace

import pytest

from starling.cluster.core.admin_commands import CommandRefused
from starling.cluster.core.data.shared_content import SIZE_MAX, TOO_LARGE
from starling.cluster.core.identity.check import GATHER_MS
from starling.protocol.gossip.autopilot_messages import Poll, TermRequest
from starling.protocol.gossip.autopilot_state import NO_STAMP
from starling.protocol.gossip.codec import encode
from starling.protocol.gossip.shared_messages import SHARED_LAYOUTS, Chunk, EditOutcome, EditReply
from starling.tools.sim.nodes.disk import SimDisk
from tests.cluster.core.discovery.seeded import core, has_logged
from tests.cluster.core.shared.sharing import FILE, Sharing, held, is_current

pytestmark = pytest.mark.slow


@pytest.fixture(params=["unsharded", "unsharded-acks", "sharded", "sharded-acks"])
def any_cluster(request):
    acks = str(int(request.param.endswith("acks")))
    return Sharing(unsharded=request.param.startswith("un"), cluster_write_acks=acks, appendonly="yes")


@pytest.fixture
def cluster():
    made = Sharing()
    made.put(b"a", b"1")
    return made


def crash(hosts):
    for host in hosts:
        host.crash()


def test_a_node_that_was_down_or_wiped_is_current_only_with_the_change(any_cluster):
    cluster = any_cluster
    late = next(host for host in cluster.hosts if core(host).me.is_replica)
    late.crash()
    assert cluster.put(b"a", b"1").unreached == (f"{late.host}:7000",)
    assert {held(host, b"a") for host in cluster.alive()} == {b"1"}
    crash(cluster.alive())
    cluster.drops = lambda _, message: isinstance(message, TermRequest)  # No coordinator is needed.
    cluster.start(*cluster.hosts)
    cluster.until(lambda: is_current(late), GATHER_MS + 100)
    assert held(late, b"a") == b"1"
    late.crash()
    late.disk = SimDisk()
    cluster.start(late)
    cluster.until(lambda: is_current(late), 5000)
    assert held(late, b"a") == b"1"


def test_a_promoted_replica_first_fetches_what_it_missed():
    cluster = Sharing(unsharded=False)
    primary = cluster.roles()[0]
    [replica] = [host for host in cluster.hosts if core(host).me.primary_id == core(primary).me.node_id]
    cluster.drops = lambda host, message: host is replica and isinstance(message, Poll)
    cluster.put(b"a", b"1", primary)
    primary.crash()
    cluster.until(lambda: core(replica).me.owned, 10_000)
    assert not is_current(replica)
    cluster.until(lambda: is_current(replica), 50)
    assert held(replica, b"a") == b"1"


def test_concurrent_edits_conflict_only_on_the_same_entry(cluster):
    names = (b"a", b"a", b"b")
    ids = [
        cluster.submit(host, name, host.host.encode())
        for host, name in zip(cluster.hosts, names, strict=True)
    ]
    first, second, other = map(cluster.answer, ids)
    assert (first.is_conflict + second.is_conflict, other.error) == (1, "")
    winner = b"10.0.0.2" if first.is_conflict else b"10.0.0.1"
    assert {(held(host, b"a"), held(host, b"b")) for host in cluster.hosts} == {(winner, b"10.0.0.3")}


def test_the_next_coordinator_recognizes_a_request_that_was_applied(cluster):
    coordinator, other, member = cluster.roles()
    cluster.drops = lambda host, message: (
        host is member and isinstance(message, EditReply) and message.outcome is EditOutcome.AGREED
    )
    request_id = cluster.submit(member, b"a", b"2")
    cluster.until_all_have(b"a", b"2")
    cluster.put(b"a", b"3", other)
    coordinator.crash()
    cluster.run(10)
    cluster.drops = lambda _host, _message: False
    assert (cluster.answer(request_id).error, held(member, b"a")) == ("", b"3")


def test_a_change_without_a_majority_never_takes_effect(cluster):
    coordinator, *others = cluster.roles()
    crash(others)
    assert cluster.answer(cluster.submit(coordinator, b"a", b"2")).error.startswith("UNCERTAIN")
    with pytest.raises(CommandRefused, match="CLUSTERDOWN"):
        cluster.submit(coordinator, b"a", b"3")
    cluster.start(*others)
    cluster.put(b"b", b"1")
    cluster.until_all_have(b"a", b"1")


def test_only_changed_entries_travel_and_none_in_clear_text(cluster):
    seen = []
    cluster.drops = lambda _, message: seen.append(message)
    cluster.put(b"large", b"secret" * 100_000)
    assert not any(b"secret" in encode(each) for each in seen)
    seen.clear()
    cluster.put(b"a", b"2")
    assert 0 < sum(len(each.encrypted) for each in seen if isinstance(each, Chunk)) < 1000
    seen.clear()
    cluster.run(5000)
    assert not {type(each) for each in seen} & {each.kind for each in SHARED_LAYOUTS.values()}
    assert sum(isinstance(each, Poll) for each in seen) <= 2 * 6


def test_the_size_is_limited_and_a_deletion_makes_room(cluster):
    host, half = cluster.hosts[0], bytes(SIZE_MAX // 2)
    with pytest.raises(CommandRefused, match=TOO_LARGE):
        cluster.submit(host, b"b", 2 * half)
    cluster.put(b"b", half)
    assert cluster.answer(cluster.submit(host, b"c", half)).error == TOO_LARGE
    cluster.put(b"b", None)
    cluster.put(b"c", half)


def fail_writes(monkeypatch, host):
    write = host.world.files.write_atomically

    def failing(name, *args, **options):
        if name == FILE:
            raise OSError(28, "No space left on device")
        write(name, *args, **options)

    monkeypatch.setattr(host.world.files, "write_atomically", failing)


def test_a_full_disk_is_named_and_does_not_count_toward_the_majority(cluster, monkeypatch):
    first, second, third = cluster.roles()
    fail_writes(monkeypatch, first)
    [(address, error)] = cluster.put(b"a", b"2").failures
    assert (address, held(first, b"a")) == (f"{first.host}:7000", b"2")
    assert "No space" in error
    fail_writes(monkeypatch, second)
    error = cluster.answer(cluster.submit(third, b"a", b"3")).error
    assert error.startswith("CLUSTERDOWN")
    assert "No space" in error
    monkeypatch.undo()
    cluster.until(lambda: first.disk.contents[FILE] == third.disk.contents[FILE], 2000)
    cluster.until_all_have(b"a", b"2")


def test_one_intact_file_restores_a_damaged_and_a_missing_one(cluster):
    first, second, third = cluster.roles()
    crash(cluster.hosts)
    first.disk.contents[FILE] = first.disk.contents[FILE].replace(b"a1", b"a2")
    del second.disk.contents[FILE]
    cluster.start(first, second)
    cluster.run(10_000)
    assert has_logged(first, "is damaged")
    assert core(first).shared.waits_for.startswith("version 1 ")
    cluster.start(third)
    cluster.until_all_have(b"a", b"1")


def test_deleting_the_file_on_all_nodes_empties_the_state(any_cluster):
    cluster = any_cluster
    cluster.put(b"a", b"1")
    cluster.set("key", "value")
    crash(cluster.hosts)
    for host in cluster.hosts:
        del host.disk.contents[FILE]
    cluster.start(*cluster.hosts)
    cluster.until_all_have(b"a", None)
    assert any(has_logged(host, "No member has version 1 ") for host in cluster.hosts)
    cluster.put(b"a", b"2")


def test_a_takeover_revives_a_lone_node_whose_changes_then_prevail(cluster):
    *others, survivor = cluster.roles()
    survivor.crash()
    cluster.put(b"b", b"lost")
    crash(others)
    cluster.start(survivor)
    cluster.run(5000)
    assert core(survivor).shared.waits_for == "a majority of the voters"
    assert survivor.call("CLUSTER", "FAILOVER", "TAKEOVER") == b"OK"
    cluster.until_all_have(b"a", b"1")
    cluster.put(b"a", b"2")
    cluster.start(*others)
    cluster.until_all_have(b"a", b"2")
    assert {held(host, b"b") for host in cluster.hosts} == {None}


def test_the_state_survives_records_from_which_an_earlier_release_has_dropped_it(cluster):
    crash(cluster.hosts)
    cluster.start(*cluster.hosts)
    for saved in (core(host).management.saved for host in cluster.hosts):
        assert saved.record.shared.version == 1
        saved.record = replace(saved.record, shared=NO_STAMP)
    assert cluster.put(b"b", b"1").version == 2
    cluster.until_all_have(b"a", b"1")


def test_the_state_outlasts_a_reset_but_does_not_enter_another_cluster(cluster):
    member = cluster.roles()[-1]
    assert member.call("CLUSTER", "RESET", "HARD") == b"OK"
    assert held(member, b"a") == b"1"
    crash(cluster.hosts)
    for host in cluster.hosts:
        del host.disk.contents["nodes.conf"]
    cluster.start(*cluster.hosts)
    cluster.until_all_have(b"a", None)
    assert cluster.put(b"b", b"1").version == 1


def test_changes_work_while_paused_and_stay_when_the_autopilot_is_off():
    cluster = Sharing(unsharded=False)
    assert cluster.hosts[0].call("CLUSTER", "AUTOPILOT", "PAUSE") == b"OK"
    cluster.put(b"a", b"1")
    for host in cluster.hosts:
        host.settings["cluster_shards"] = "0"
        host.call("CONFIG", "SET", "cluster-shards", "0")
    cluster.until(lambda: not any(core(host).management.is_managed for host in cluster.hosts), 10_000)
    with pytest.raises(CommandRefused, match="NOSHARE"):
        cluster.submit(host, b"a", b"2")
    host.crash()
    del host.disk.contents[FILE]
    cluster.start(host)
    cluster.until_all_have(b"a", b"1")


def test_consecutive_changes_wait_for_no_repeated_poll(cluster):
    started_ms = cluster.simulation.now_ms
    for number in range(10):
        cluster.put(b"a", b"%d" % number)
    assert cluster.simulation.now_ms - started_ms < 200
