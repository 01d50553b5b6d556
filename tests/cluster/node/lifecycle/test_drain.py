"""Tests that a clean stop delivers the replies to the requests that were executed."""

from functools import partial

import pytest

from tests.cluster.node.standalone.ports import Port

pytestmark = pytest.mark.slow


def stop(host, *, failover=False, now=False):
    host.world.run(partial(host.node.shutdown, save=True, now=now, force=False, failover=failover))


def blocked_workers(port, count):
    workers = [port.connect().send("BLPOP", port.key, 0) for _ in range(count)]
    port.cluster.until(lambda: len(port.owner.node.server.waiters) == count, 1000)
    return workers


def push(port, *jobs):
    """Returns at the moment of the pops."""
    waiters = port.owner.node.server.waiters
    left = len(waiters) - len(jobs)
    port.admin.send("RPUSH", port.key, *jobs)
    port.cluster.until(lambda: len(waiters) == left, 1000)


def jobs_of(port, workers):
    return sorted(reply[1] for worker in workers for reply in port.rest(worker))


@pytest.mark.parametrize("kind", ["relayed", "routed"])
def test_an_entry_node_delivers_the_jobs_that_were_popped_and_pops_no_more(kind):
    port = Port(kind)
    workers = blocked_workers(port, 4)
    push(port, "a", "b")
    stop(port.entry)
    assert jobs_of(port, workers) == [b"a", b"b"]
    port.cluster.until(lambda: not port.entry.world.alive, 500)
    assert not port.owner.node.server.waiters


@pytest.mark.parametrize("kind", ["relayed", "routed"])
@pytest.mark.parametrize(("now", "least_ms", "most_ms"), [(False, 9900, 200), (True, 0, 10)])
def test_an_entry_node_saves_first_and_waits_no_longer_than_its_timeout(kind, now, least_ms, most_ms):
    port = Port(kind)
    (worker,) = blocked_workers(port, 1)
    port.owner.world.pause()
    port.entry.world.files.remove("dump.rdb")
    stop(port.entry, now=now)
    last_acks_ms = 1020 if kind == "relayed" and not now else 0  # The entry node is the owner's replica.
    port.cluster.run(last_acks_ms)
    assert port.entry.world.files.read("dump.rdb")
    port.cluster.run(least_ms - last_acks_ms)
    assert not worker.is_closed
    port.cluster.until(lambda: worker.is_closed and not port.entry.world.alive, most_ms)


@pytest.mark.parametrize("kind", ["own", "standalone", "relayed"])
def test_a_hand_over_waits_for_the_replies_that_a_slow_replica_holds_up(kind):
    port = Port(kind)
    cluster = port.cluster
    cluster.until(lambda: len(port.owner.core.agreed_in_sync) == 2, 10_000)
    workers = blocked_workers(port, 1)
    next(each for each in cluster.replicas if each is not port.entry).world.pause()
    push(port, "a")
    cluster.run(5)
    stop(port.owner, failover=True)
    assert jobs_of(port, workers) == [b"a"]


@pytest.mark.parametrize(("kind", "failover"), [("relayed", False), ("relayed", True), ("routed", False)])
def test_a_primary_finishes_a_long_reply_through_another_node(kind, failover):
    port, job = Port(kind), b"x" * 20_000_000
    workers = blocked_workers(port, 1)
    port.cluster.network.conditions.latency_us = 5000
    push(port, job)
    stop(port.owner, failover=failover)
    assert len(workers[0].reply()[1]) == len(job)


def test_published_messages_reach_the_other_nodes_first():
    port = Port("routed")
    subscriber, publisher = port.cluster.plain(port.owner), port.connect()
    subscriber.call("SUBSCRIBE", "c")
    publisher.pipeline(*[("PUBLISH", "c", b"x" * 100_000)] * 100)
    stop(port.entry)
    port.cluster.until(lambda: len(subscriber.replies) == 100, 1000)


def test_a_relayed_client_that_does_not_read_delays_the_failover_only_briefly():
    port = Port("relayed")
    port.admin.call("SETRANGE", port.key, 5_000_000, "x")
    stalled = port.connect()
    (stream,) = port.entry.node.cluster.standalone._outgoing.tunnel.streams.values()
    stream.pause_reading()  # A simulated socket would take any amount of output.
    stalled.send("GET", port.key)
    port.cluster.run(100)
    stop(port.owner)
    port.cluster.run(900)
    assert not port.owner.node.is_stopped
    port.cluster.until(lambda: port.owner.node.is_stopped, 200)
