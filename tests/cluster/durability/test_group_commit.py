"""Tests the decision to delay a batch of the AOF."""

from random import Random

import pytest

from starling.cluster.durability.group_commit import GroupCommit

MS = 1_000_000


class Disk:
    def __init__(self, store_ns=MS):
        self.group, self.now_ns, self.store_ns = GroupCommit(), 0, store_ns

    def may_begin(self, clients, *, is_disk_busy=False, is_answered=True):
        return self.group.may_begin(self.now_ns, clients, is_disk_busy, is_answered)

    def store(self):
        self.now_ns += self.store_ns
        self.group.stored(self.now_ns)

    def batch(self, return_ns, clients=8):
        """One client writes at once, and the others after `return_ns`. Returns whether it was delayed."""
        is_delayed = not self.may_begin(1)
        if is_delayed and self.now_ns + return_ns < self.group.deadline_ns:
            self.now_ns += return_ns
            assert self.may_begin(clients)
        else:
            self.now_ns = self.group.deadline_ns if is_delayed else self.now_ns
            assert not is_delayed or self.may_begin(1)
            assert not self.may_begin(clients, is_disk_busy=True, is_answered=False)
        self.store()
        return is_delayed

    def delays(self, count, return_ns, clients=8):
        return sum(self.batch(return_ns, clients) for _ in range(count))


def warm_disk():
    disk = Disk()
    disk.delays(100, MS // 5)
    return disk


def test_each_batch_waits_for_clients_that_return_soon():
    assert warm_disk().delays(1000, MS // 5) == 1000


@pytest.mark.parametrize("return_ns", [3 * MS // 2, 100 * MS])
def test_few_batches_wait_for_clients_that_return_late_or_never(return_ns):
    disk = warm_disk()
    disk.delays(2000, return_ns)
    assert 0 < disk.delays(5000, return_ns) < 25
    disk.delays(1100, MS // 5)
    assert disk.batch(MS // 5)


def test_no_batch_waits_for_a_changing_number_of_clients():
    disk, random = Disk(), Random(1)
    assert not any(disk.batch(MS // 5, random.randint(2, 4)) for _ in range(5000))


def test_a_lone_client_is_delayed_only_once_after_the_others_have_left():
    assert warm_disk().delays(1000, 100 * MS, clients=1) == 1


def test_a_write_after_a_pause_is_not_delayed():
    disk = warm_disk()
    disk.now_ns += 2 * MS
    assert disk.may_begin(1)


def test_a_batch_waits_until_the_last_one_is_answered():
    disk = warm_disk()
    assert not disk.may_begin(8, is_answered=False)
    assert disk.may_begin(8)


def test_a_hanging_disk_ends_the_delay_for_the_replicas():
    disk = warm_disk()
    assert disk.may_begin(8)
    disk.may_begin(9, is_disk_busy=True, is_answered=False)
    assert disk.group.is_delaying
    disk.now_ns += 2 * MS
    assert not disk.may_begin(9, is_disk_busy=True, is_answered=False)
    assert not disk.group.is_delaying


def test_no_batch_is_delayed_on_a_very_slow_disk():
    assert Disk(11 * MS).delays(1000, MS) == 0
