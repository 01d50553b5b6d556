"""Tests for the smoothing of each slot's load."""

from starling.cluster.node.autopilot.slot_load import SlotLoad

BUSY = 60_000_000


class Watched:
    """Watches slots 0 and 1 of three, and takes a sample each second."""

    def __init__(self):
        self.counters, self.now_ms, self.load = memoryview(bytearray(24)).cast("q"), 0, SlotLoad()
        self.load.own(0b011, self.counters, 0)

    def run(self, seconds, *loads):
        for _ in range(seconds):
            for slot, each in enumerate(loads):
                self.counters[slot] += each
            self.now_ms += 1000
            assert self.load.sample(self.counters, self.now_ms, 1000)
        return self.load


def test_a_steady_load_is_known_after_three_samples_and_an_idle_node_after_one():
    watched = Watched()
    assert not watched.run(2, BUSY, 0, BUSY).is_known
    load = watched.run(1, BUSY, 0, BUSY)
    assert (load.is_known, load.averages, load.uncertainty) == (True, {0: BUSY}, 0)
    assert not load.sample(watched.counters, watched.now_ms + 999, 1000)
    assert Watched().run(1).is_known


def test_a_burst_never_raises_the_average_above_its_uncertainty_and_fades_away():
    watched = Watched()
    watched.run(10)
    watched.run(3, BUSY)
    for _ in range(20):
        assert 0 < watched.load.averages[0] <= watched.load.uncertainty
        watched.run(1)
    assert (watched.run(200).averages, watched.load.uncertainty) == ({}, 0)


def test_one_long_wait_for_a_cpu_hardly_changes_the_average():
    watched = Watched()
    watched.run(10, 10_000)
    assert watched.run(1, 20_000_000).averages[0] < 30_000


def test_noise_around_a_steady_load_is_not_uncertainty():
    watched = Watched()
    for factor in (7, 13, 10) * 5:
        watched.run(1, BUSY * factor // 10)
    assert watched.load.uncertainty < BUSY // 20


def test_a_gained_slot_starts_from_its_first_sample_and_a_lost_one_is_forgotten():
    watched = Watched()
    watched.run(10, BUSY, BUSY)
    watched.load.own(0b110, watched.counters, watched.now_ms)
    assert not watched.load.is_known
    load = watched.run(3, 0, BUSY, 2 * BUSY)
    assert (load.is_known, load.averages, load.uncertainty) == (True, {1: BUSY, 2: 2 * BUSY}, 0)


def test_a_reset_of_the_counters_changes_no_average():
    watched = Watched()
    watched.run(10, BUSY)
    watched.counters[0] = 0
    assert watched.run(1, BUSY).averages == {0: BUSY}
