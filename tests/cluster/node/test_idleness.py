"""An idle node runs its periodic tasks less often, and is as punctual as a busy one where that shows."""

import pytest

from tests.cluster.node.simulated import formed_cluster
from tests.cluster.node.single import SingleNode


def runs_in_a_second(node, run):
    """Counts the ticks that run all tasks."""
    runs = []
    node._usual_steps[-1]["count"] = lambda: runs.append(1)
    run(1000)
    return len(runs)


def test_a_node_slows_down_after_its_last_request_but_not_for_monitoring():
    single = SingleNode(real_defaults=True)
    raw, run = single.connect(), single.simulation.run_for
    for request, runs in ((b"PING\r\nINFO\r\n", 2), (b"GET k\r\n", 10), (b"SET k v\r\n", 10)):
        run(4000)
        assert runs_in_a_second(single.node, run) == 2
        raw.send(request, 0)
        assert runs_in_a_second(single.node, run) == runs


@pytest.mark.parametrize("phase_ms", [0, 200, 400])
def test_growing_buffers_are_noticed_within_a_tick(phase_ms):
    single = SingleNode(maxmemory="1gb")
    single.simulation.run_for(5000 + phase_ms)
    single.node.server.options.maxmemory = 1 << 20  # As with buffers, no command has run.
    single.simulation.run_for(110)
    assert single.node.server.near_limit


def test_keys_expire_on_time():
    single = SingleNode(notify_keyspace_events="Ex")
    subscriber, expiries_ms = single.connect(), range(5000, 30_000, 4130)
    subscriber.send(b"SUBSCRIBE __keyevent@0__:expired\r\n", 10)
    began_ms = single.simulation.now_ms
    single.connect().send(b"".join(b"SET %d v PX %d\r\n" % (each, each) for each in expiries_ms), 0)
    for each in expiries_ms:
        assert b"\r\n%d\r\n" % each in subscriber.take(began_ms + each + 140 - single.simulation.now_ms)


def test_a_cluster_is_idle_until_a_member_fails():
    cluster = formed_cluster(6, primaries=3, real_defaults=True, repl_diskless_sync_delay="0")
    cluster.run(5000)
    assert {runs_in_a_second(host.node, cluster.run) for host in cluster.hosts} == {2}
    victim, *others = cluster.hosts
    victim.crash()
    cluster.until(lambda: all(host.core.members.failing for host in others), 30_000)
    assert {runs_in_a_second(host.node, cluster.run) for host in others} == {10}


@pytest.mark.slow
@pytest.mark.ci_cases(4)
@pytest.mark.parametrize("phase_ms", [0, 150, 300, 450])
def test_the_first_write_gives_a_replica_the_whole_timeout(phase_ms):
    cluster = formed_cluster(6, primaries=3, real_defaults=True, repl_diskless_sync_delay="0")
    primary, replica = cluster.hosts[0], cluster.hosts[3]
    assert primary.call("SET", "b", "0") == b"OK"
    cluster.run(4000 + phase_ms)
    replica.world.stall(800_000)
    assert primary.call("SET", "b", "1") == b"OK"
    assert primary.core.proposed_in_sync == primary.core.agreed_in_sync == (replica.node_id,)


def test_the_rate_in_info_follows_the_requests_that_leave_a_node_idle():
    single = SingleNode()
    raw = single.connect()
    single.simulation.run_for(10_000)
    for _ in range(20):
        raw.send(b"PING\r\n" * 10, 100)
    assert 90 <= single.node.server.statistics.rates().ops_per_second <= 110
