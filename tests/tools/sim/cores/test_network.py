from __future__ import annotations

import random

from starling.tools.sim.cores.network import RETRANSMIT_US, CoreNetwork, LinkConditions


def network(**conditions: float) -> CoreNetwork:
    return CoreNetwork(random.Random(1), LinkConditions(**conditions))  # type: ignore[arg-type]


def arrivals(one: CoreNetwork, count: int = 1000) -> list[list[int]]:
    return [one.datagram_us("n1", "n2", 0) for _ in range(count)]


def test_datagram_takes_exactly_the_latency_on_a_perfect_network() -> None:
    assert arrivals(network(latency_us=700), 5) == [[700]] * 5


def test_loss_duplication_and_reordering_match_their_probabilities() -> None:
    found = arrivals(network(loss=0.2, duplication=0.1, reordering=0.3, jitter_us=10))
    assert 150 < sum(not times for times in found) < 250
    assert 50 < sum(len(times) == 2 for times in found) < 110
    assert 150 < sum(times[0] > 1100 for times in found if times) < 300
    assert all(1000 <= time < 11_010 for times in found for time in times)


def test_split_separates_the_sides_and_unlisted_nodes() -> None:
    one = network()
    one.split(["n1", "n2"], ["n3"])
    assert not one.is_cut("n1", "n2", 0)
    assert one.is_cut("n1", "n3", 0)
    assert one.is_cut("n1", "n4", 0)
    assert one.datagram_us("n3", "n1", 0) == []
    one.heal()
    assert not one.is_cut("n1", "n3", 0)


def test_one_way_cut_does_not_block_the_reverse_direction() -> None:
    one = network()
    one.cut("n1", "n2")
    assert one.is_cut("n1", "n2", 0)
    assert not one.is_cut("n2", "n1", 0)


def test_flapping_link_alternates_between_up_and_down() -> None:
    one = network()
    one.flap("n1", "n2", 100)
    assert [one.is_cut("n2", "n1", ms * 1000) for ms in (0, 99, 100, 199, 200)] == [
        False, False, True, True, False,
    ]  # fmt: skip


def test_a_stream_keeps_order() -> None:
    one = network(loss=0.3)
    arrivals_us = [one.stream_us("n1", "n2", now_us) for now_us in range(0, 1_000_000, 10_000)]
    known_us = [arrives_us for arrives_us in arrivals_us if arrives_us is not None]
    assert known_us == sorted(known_us)
    assert known_us[0] < 1_000_000


def test_stream_retransmits_until_a_cut_heals_but_eventually_gives_up() -> None:
    one = network()
    one.flap("n1", "n2", 1000)
    arrives_us = one.stream_us("n1", "n2", 1_000_000)
    assert arrives_us is not None
    assert 2_000_000 <= arrives_us < 2_000_000 + RETRANSMIT_US + 10_000
    one.split(["n1"], ["n2"])
    assert one.stream_us("n1", "n2", 0) is None
