from __future__ import annotations

import pytest

from starling.cluster.core.core import Core
from starling.cluster.core.effects import Effect
from starling.cluster.core.gossip.round_trip import FIRST_MS, LATE_MS_MAX, MAX_MS, MIN_MS, RoundTrip
from starling.cluster.core.peers import Peer
from starling.protocol.gossip import messages as bus
from tests.cluster.core.single_core import ack_of, make_core, sent


def test_the_timeout_tracks_the_samples() -> None:
    trip = RoundTrip()
    first = trip.timeout_ms(1)
    assert trip.smoothed_ms == 0
    for _ in range(100):
        trip.sample(2)
    assert trip.timeout_ms(1) == MIN_MS + 1 < first
    for _ in range(100):
        trip.sample(80)
    assert 80 < trip.timeout_ms(1) < 100
    assert trip.smoothed_ms == pytest.approx(80, abs=1)


def test_the_timeout_doubles_per_attempt_up_to_a_limit() -> None:
    trip = RoundTrip()
    for _ in range(100):
        trip.sample(20)
    waits = [trip.timeout_ms(tries) for tries in range(1, 10)]
    assert waits == sorted(waits)
    assert abs(waits[1] - 2 * waits[0]) <= 1
    assert waits[-1] == MAX_MS + 1


def test_varying_samples_raise_the_timeout() -> None:
    steady, uneven = RoundTrip(), RoundTrip()
    for number in range(100):
        steady.sample(20)
        uneven.sample(5 if number % 2 else 35)
    assert uneven.timeout_ms(1) > steady.timeout_ms(1) + 20


def test_own_lateness_raises_the_timeout_for_a_while() -> None:
    trip = RoundTrip()
    usual = trip.timeout_ms(1)
    trip.woke(10_000, 300)
    trip.woke(10_001, 0)
    assert trip.timeout_ms(1) == usual + 600
    trip.woke(11_500, 20)
    assert trip.timeout_ms(1) == usual + 600
    trip.woke(12_600, 0)
    assert trip.timeout_ms(1) == usual + 40
    trip.woke(13_700, 0)
    trip.woke(14_800, 0)
    assert trip.timeout_ms(1) == usual


def test_the_effect_of_a_long_suspension_is_capped() -> None:
    trip = RoundTrip()
    trip.woke(100_000, 90_000)
    assert trip.timeout_ms(1) <= FIRST_MS * 2 + 2 * LATE_MS_MAX


def test_the_timeout_exceeds_its_limit_if_round_trips_do() -> None:
    trip = RoundTrip()
    for _ in range(100):
        trip.sample(3 * MAX_MS)
    assert 3 * MAX_MS < trip.timeout_ms(1) <= trip.timeout_ms(5) < 4 * MAX_MS


def core_with_five_members(node_timeout_ms: int = 5000) -> tuple[Core, Peer]:
    """Returns a node that knows five members and has a stable round-trip estimate, and one of those
    members.
    """
    core = make_core(node_timeout_ms=node_timeout_ms, members=5)
    voted_out(core, None, 10_000)
    return core, core.members.others[0]


def answer(core: Core, effects: list[Effect], silent: Peer | None) -> None:
    """Makes every member except `silent` ack the probes among `effects`, the outputs of the node under
    test.
    """
    for send in sent(effects, bus.Probe):
        if silent is None or send.to.port != silent.bus_port:
            core.receive(core.now_ms, send.to, ack_of(core, send))


def voted_out(core: Core, silent: Peer | None, duration_ms: int) -> int | None:
    """Returns the milliseconds until the node under test gossips that it suspects a member, or None if it
    does not within `duration_ms`. All members except `silent` ack its probes.
    """
    begin_ms = core.now_ms
    while core.now_ms - begin_ms < duration_ms:
        effects = core.take_effects()
        for send in sent(effects, bus.Rumors):
            if any(isinstance(each.fact, bus.SuspectFact) for each in send.message.rumors):
                return core.now_ms - begin_ms
        answer(core, effects, silent)
        core.tick(core.deadline_ms() or 0)
    return None


def suspect_after_ms(core: Core, silent: Peer) -> int:
    core._components.prober.probe(silent, indirect=True)
    took_ms = voted_out(core, silent, 5000)
    assert took_ms is not None
    return took_ms


def stall(core: Core) -> None:
    core.tick((core.deadline_ms() or 0) + 600)
    answer(core, core.take_effects(), None)


def test_a_recently_stalled_node_is_slower_to_suspect_others() -> None:
    healthy_ms = suspect_after_ms(*core_with_five_members())
    for quiet_ms, is_slow in ((1, True), (20_000, False)):
        core, silent = core_with_five_members()
        stall(core)
        voted_out(core, None, quiet_ms)
        assert (suspect_after_ms(core, silent) > 3 * healthy_ms) is is_slow


def test_a_stall_does_not_extend_the_node_timeout() -> None:
    """A partitioned primary relies on the node timeout to stop serving in time."""
    core, silent = core_with_five_members(1000)
    stall(core)
    core._components.prober.probe(silent, indirect=True)
    begin_ms = core.now_ms
    while not silent.suspected:
        core.tick(core.deadline_ms() or 0)
    assert core.now_ms - begin_ms == 1000


def test_an_ack_that_arrives_after_a_retry_is_sampled() -> None:
    core, silent = core_with_five_members()
    usual_ms = core.round_trip_ms
    core._components.prober.probe(silent, indirect=True)
    first = next(one for one in sent(core.take_effects(), bus.Probe) if one.to.port == silent.bus_port)
    begin_ms = core.now_ms
    while core.now_ms < begin_ms + 400:
        core.tick(core.deadline_ms() or 0)
        answer(core, core.take_effects(), silent)
    core.receive(core.now_ms, first.to, ack_of(core, first))
    assert core.round_trip_ms > usual_ms + 40
