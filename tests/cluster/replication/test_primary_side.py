"""Tests how a primary tracks replica acknowledgements and the clients that wait for them."""

from __future__ import annotations

import random

from starling.cluster.replication.primary import ONLINE, Replica
from starling.cluster.replication.primary_side import AckWaiter, PrimarySide
from starling.cluster.replication.replication import Replication
from starling.cluster.spec.options import ServerOptions
from tests.support.stream import NoLinks


def replicas(count: int) -> PrimarySide:
    options = ServerOptions()
    side = PrimarySide(Replication(options, random.Random(1), NoLinks()), options)
    side.replicas += [Replica(number, "10.0.0.1", state=ONLINE) for number in range(count)]
    return side


def waiting(group: PrimarySide, offset: int, count: int, *, alive: bool = True) -> list[int]:
    replies: list[int] = []
    group.waiters.append(
        AckWaiter(
            lambda: group.acknowledged_by(offset) >= count,
            lambda: replies.append(group.acknowledged_by(offset)),
            lambda: alive,
        )
    )
    return replies


def test_only_online_replicas_that_reached_the_offset_count() -> None:
    group = replicas(3)
    group.replicas[2].state = "send_bulk"
    for replica in group.replicas:
        group.acknowledge(replica, 100, 5000)
    group.acknowledge(group.replicas[0], 200, 6000)
    assert [group.acknowledged_by(offset) for offset in (100, 101, 201)] == [2, 1, 0]


def test_an_acknowledged_offset_never_decreases() -> None:
    group = replicas(1)
    group.acknowledge(group.replicas[0], 100, 5000)
    group.acknowledge(group.replicas[0], 90, 6000)
    assert (group.replicas[0].ack_offset, group.replicas[0].ack_ms) == (100, 6000)


def test_good_replicas_have_acknowledged_recently() -> None:
    group = replicas(2)
    group.acknowledge(group.replicas[0], 1, 10_000)
    group.acknowledge(group.replicas[1], 1, 1_000)
    assert group.good_replicas(12_000) == 1
    assert group.good_replicas(11_999) == 2


def test_a_wait_ends_when_enough_replicas_have_acknowledged() -> None:
    group = replicas(2)
    replies = waiting(group, 50, 2)
    group.acknowledge(group.replicas[0], 50, 1)
    assert replies == []
    group.acknowledge(group.replicas[1], 60, 1)
    assert replies == [2]
    assert group.waiters == []


def test_the_fsynced_offset_is_tracked_separately() -> None:
    group = replicas(3)
    group.acknowledge(group.replicas[0], 100, 1, synced_offset=60)
    group.acknowledge(group.replicas[1], 100, 1)
    group.acknowledge(group.replicas[0], 100, 1, synced_offset=50)
    assert [group.synced_by(offset) for offset in (0, 60, 61)] == [1, 1, 0]
    group.replicas[0].state = "send_bulk"
    assert group.synced_by(0) == 0


def test_the_wait_of_a_disconnected_client_is_dropped() -> None:
    group = replicas(1)
    replies = waiting(group, 50, 1, alive=False)
    group.wake_waiters()
    assert (replies, group.waiters) == ([], [])
