"""Tests for stream consumer groups and their pending entries."""

from __future__ import annotations

from starling.cluster.store.values.stream_groups import Group


def filled() -> Group:
    """Returns a consumer group in which consumer ann has entries 1 and 3 pending, and consumer bob has entry
    2.
    """
    group = Group(3, 3)
    ann, bob = group.add_consumer(b"ann", 100), group.add_consumer(b"bob", 200)
    for id_, consumer in ((1, ann), (2, bob), (3, ann)):
        group.deliver(id_, consumer, 1000 + id_)
    return group


def pending(group: Group) -> dict[int, tuple[bytes, int, int]]:
    """Returns a group's pending entries, after checking that its own PEL agrees with those of its
    consumers.
    """
    listed = {
        id_: (each.consumer.name, each.delivered_ms, each.deliveries) for id_, each in group.pending.items()
    }
    owned = {
        id_: (consumer.name, each.delivered_ms, each.deliveries)
        for consumer in group.consumers.values()
        for id_, each in consumer.pending.items()
    }
    assert listed == owned
    return listed


def test_delivered_entries_are_pending() -> None:
    assert pending(filled()) == {1: (b"ann", 1001, 1), 2: (b"bob", 1002, 1), 3: (b"ann", 1003, 1)}


def test_redelivery_changes_the_owner_and_resets_the_count() -> None:
    group = filled()
    each = group.pending.get(1)
    assert each is not None
    each.deliveries = 7
    group.deliver(1, group.consumers[b"bob"], 5000)
    assert pending(group)[1] == (b"bob", 5000, 1)


def test_assign_keeps_the_delivery_count() -> None:
    group = filled()
    each = group.pending.get(2)
    assert each is not None
    for _ in range(2):
        group.assign(2, each, group.consumers[b"ann"], 1007)
        assert pending(group)[2] == (b"ann", 1007, 1)


def test_acknowledge_removes_a_pending_entry_once() -> None:
    group = filled()
    assert group.acknowledge(1)
    assert not group.acknowledge(1)
    assert sorted(pending(group)) == [2, 3]


def test_removing_a_consumer_removes_its_pending_entries() -> None:
    group = filled()
    assert group.remove_consumer(b"ann") == 2
    assert sorted(pending(group)) == [2]


def test_a_copy_is_independent() -> None:
    group = filled()
    copy = group.copy()
    assert (pending(copy), copy.last_id, copy.entries_read) == (pending(group), 3, 3)
    assert [consumer.seen_ms for consumer in copy.sorted_consumers()] == [100, 200]
    copy.acknowledge(1)
    assert 1 in pending(group)


def test_pending_entries_by_id_range() -> None:
    entries = filled().pending
    assert [id_ for id_, _ in entries.items(2)] == [2, 3]
    assert [id_ for id_, _ in entries.items(0, 2)] == [1, 2]
    assert (entries.id_bounds(), entries.ids()) == ((1, 3), [1, 2, 3])


def test_the_id_order_survives_deliveries_and_acks() -> None:
    group = filled()
    ann, entries = group.consumers[b"ann"], group.pending
    assert entries.id_bounds() == (1, 3)
    for id_ in (7, 5, 2):
        group.deliver(id_, ann, 2000)
    group.acknowledge(3)
    assert [id_ for id_, _ in entries.items()] == entries.ids() == [1, 2, 5, 7]
    for id_ in entries.ids():
        group.acknowledge(id_)
    group.deliver(9, ann, 3000)
    assert (entries.id_bounds(), [id_ for id_, _ in ann.pending.items()]) == ((9, 9), [9])


def ages(group: Group) -> list[int]:
    return [id_ for id_, _ in group.by_age()]


def test_by_age_yields_the_longest_idle_entries_first() -> None:
    group = filled()
    assert ages(group) == [1, 2, 3]
    group.assign(1, group.pending[1], group.consumers[b"bob"], 5000)
    group.deliver(9, group.consumers[b"ann"], 500)
    assert ages(group) == [9, 2, 3, 1]
    group.deliver(2, group.consumers[b"ann"], 6000)
    group.acknowledge(9)
    assert ages(group) == ages(group.copy()) == [3, 1, 2]
    group.remove_consumer(b"bob")
    assert ages(group) == [3, 2]


def test_unowned_entries_come_first_in_release_order() -> None:
    group = filled()
    for id_ in (3, 1, 3):
        group.assign(id_, group.pending[id_], group.unowned, 0)
        assert len(ages(group)) == 3
    assert ages(group) == ages(group.copy()) == [1, 3, 2]
    assert group.remove_consumer(b"ann") == 0
    assert group.acknowledge(1)
    group.assign(3, group.pending[3], group.consumers[b"bob"], 2000)
    assert (ages(group), len(group.unowned.pending)) == ([2, 3], 0)


def test_the_delivery_count_saturates_at_64_bits() -> None:
    pending = filled().pending[1]
    pending.count()
    assert pending.deliveries == 2
    pending.deliveries = (1 << 63) - 1
    pending.count()
    assert pending.deliveries == (1 << 63) - 1
