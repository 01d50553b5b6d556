"""Tests that a slow or flapping disk does not throttle its shard, and that waits leave a trace."""

import pytest

from starling.tools.lib.health.slow_disks import write_waits_ms
from tests.cluster.node.endpoints import Connection
from tests.cluster.node.lifecycle.durable import OTHER, is_in_sync, running
from tests.cluster.node.monitoring.http_client import scrape
from tests.cluster.node.simulated import info_fields, set_fault

pytestmark = pytest.mark.slow
STEP_MS = 100


def stats(host):
    return info_fields(host.call("INFO", "stats"))


def write_for(cluster, seconds, flapping=None, each_step=lambda: None):
    """Returns the writes per second of a client that sends one per step, unless it is still waiting."""
    client, sent = Connection(cluster, cluster.owner()), 0
    for elapsed_ms in range(0, seconds * 1000, STEP_MS):
        if flapping:
            set_fault([flapping], "hanging-fsync" if elapsed_ms % 2000 < 1500 else None)
        if len(client.replies) == sent:
            client.send("SET", OTHER, "1")
            sent += 1
        cluster.run(STEP_MS)
        each_step()
    return client.replies.count(b"OK") / seconds


@pytest.mark.parametrize(("fsync_ms", "acks"), [(500, "auto"), (900, "auto"), (0, "auto"), (0, "1")])
def test_clients_keep_their_rate_with_one_slow_or_flapping_replica_of_two(fsync_ms, acks):
    cluster = running(1, 2, cluster_write_acks=acks)
    slow, quick = cluster.replicas
    usual, flapping = write_for(cluster, 1), None if fsync_ms else slow
    set_fault([slow], "slow", fsync_ms)
    write_for(cluster, 5 - bool(flapping), flapping)
    ratio = write_for(cluster, 8, flapping) / usual
    assert ratio >= 0.8
    assert is_in_sync(cluster, quick)
    assert not is_in_sync(cluster, slow)
    assert stats(cluster.primary)["slow_copies"] == slow.node_id
    set_fault([slow], None)
    cluster.until(lambda: is_in_sync(cluster, slow), 15_000)
    cluster.assert_nothing_lost()


def test_a_slow_replica_returns_as_soon_as_it_is_the_only_one():
    cluster = running(1, 2)
    slow, quick = cluster.replicas
    set_fault([slow], "slow", 300)
    write_for(cluster, 4)
    assert not is_in_sync(cluster, slow)
    quick.crash()
    write_for(cluster, 3)
    assert is_in_sync(cluster, slow)


def test_the_quiet_period_grows_with_each_relapse():
    cluster, absences_s = running(1, 1), []
    for _ in range(3):
        set_fault([cluster.replica], "hanging-fsync")
        cluster.write(1)
        set_fault([cluster.replica], None)
        began_ms = cluster.simulation.now_ms
        cluster.until(lambda: is_in_sync(cluster, cluster.replica), 20_000)
        absences_s.append(round((cluster.simulation.now_ms - began_ms) / 1000))
    assert absences_s == [0, 5, 10]


def test_stalls_of_the_primarys_own_link_keep_no_replica_out():
    cluster = running(3, 2)
    client = Connection(cluster, cluster.primary)
    for _ in range(2):
        cluster.isolate(cluster.primary)
        client.send("SET", OTHER, "1")
        cluster.run(1500)
        cluster.network.heal()
        write_for(cluster, 3)
    assert all(is_in_sync(cluster, each) for each in cluster.replicas)


def test_a_slow_primary_hands_over_and_then_leaves_the_set():
    cluster = running(3, 2)
    set_fault([cluster.primary], "slow", 700)
    write_for(cluster, 8)
    assert cluster.owner() is not cluster.primary
    write_for(cluster, 8)
    assert write_for(cluster, 1) == 1000 / STEP_MS
    set_fault([cluster.primary], None)
    cluster.assert_nothing_lost()


@pytest.mark.parametrize("case", ["all disks", "all replicas", "only replica", "its primary"])
def test_nothing_moves_if_that_would_not_help_or_would_leave_one_copy(case):
    cluster = running(1, 2 if case.startswith("all") else 1)
    slow = {"all disks": cluster.hosts, "its primary": [cluster.primary]}.get(case, cluster.replicas)
    for host, fsync_ms in zip(slow, (700, 1200, 900) if case == "all disks" else (500, 700), strict=False):
        set_fault([host], "slow", fsync_ms)

    def check():
        assert {*cluster.primary.core.proposed_in_sync} == {each.node_id for each in cluster.replicas}
        assert not cluster.primary.node.server.health

    assert write_for(cluster, 8, each_step=check) > 0
    named = {"disk" if each is cluster.primary else each.node_id for each in slow if case != "all disks"}
    assert {*stats(cluster.primary)["slow_copies"].split()} == named


@pytest.mark.parametrize("cause", ["disk", "replica"])
def test_a_wait_is_recorded_with_its_cause(cause):
    cluster = running(1, 1, latency_monitor_threshold="100")
    primary, is_own = cluster.primary, cause == "disk"
    set_fault([primary if is_own else cluster.replica], "slow", 300)
    cluster.write(3)
    cluster.run(200)
    events = {each[0]: each[2] for each in primary.call("LATENCY", "LATEST") if b"wait" in each[0]}
    assert events == {f"write-wait-{cause}".encode(): pytest.approx(300, abs=30)}
    ((_, _, usec, argv, *_),) = primary.call("SLOWLOG", "GET")
    address = [] if is_own else [f"{cluster.replica.host}:{cluster.replica.port}".encode()]
    assert (argv, usec) == ([b"(write-wait)", cause.encode(), *address], pytest.approx(300_000, rel=0.1))
    totals_s = [value for (name, _), value in scrape(primary.node.server).items() if "write_wait" in name]
    assert min(totals_s) < 0.1 < 0.9 <= max(totals_s)
    waits_ms = write_waits_ms(stats(primary))
    assert waits_ms.pop("disk" if is_own else cluster.replica.node_id) >= 290 > 10 * max(waits_ms.values())
