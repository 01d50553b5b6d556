from __future__ import annotations

from dataclasses import replace

import pytest

from starling.cluster.core.admin_commands import Forget
from starling.cluster.core.core import Core
from starling.cluster.core.membership.suspicion import RECHECKS_MAX
from starling.protocol.gossip import messages as bus
from tests.cluster.core.recorded import formed, loaded
from tests.cluster.core.single_core import (
    ack_of,
    add_member,
    beside_two_primaries,
    deliver,
    fail,
    make_core,
    node_id,
    rumor,
    sent,
    set_flags,
    tick,
)


def reports(
    core: Core, suspect: int, *voters: int, incarnation: int = 1, age_ms: int = 0
) -> bus.FailureReports:
    """Builds a bus message in which the primaries `voters` report `suspect` as PFAIL. The first one
    sends it.
    """
    core._components.suspicion._sync_member_list()
    bitmap = sum(1 << (core.members.index(node_id(voter)) or 0) for voter in voters)
    report = bus.FailureReport(node_id(suspect), incarnation, 0, age_ms)
    index = core.members.index(node_id(voters[0])) or 0
    groups = (bus.FailureReportGroup(bitmap, (report,)),)
    return bus.FailureReports(node_id(voters[0]), 0, core._components.suspicion._members_hash, index, groups)


def test_fail_needs_a_majority_of_the_slot_owners() -> None:
    core = make_core()
    for number in range(1, 6):
        add_member(core, number, slots=range(100 * number, 100 * number + 10), epoch=number)
    add_member(core, 6)
    suspect = core.peers[node_id(5)]
    suspect.suspected = True
    deliver(core, 6, reports(core, 5, 6))
    deliver(core, 1, reports(core, 5, 1))
    deliver(core, 1, reports(core, 5, 1))
    deliver(core, 2, reports(core, 5, 2))
    assert core.failure_reports(node_id(5)) == 2
    assert core.queries.slots_fail() == 0
    deliver(core, 3, reports(core, 5, 3))
    assert core.queries.slots_fail() == 10
    assert core.fail_voters(node_id(5)) == [node_id(1), node_id(2), node_id(3)]


def test_failure_reports_expire() -> None:
    core = make_core()
    for number in range(1, 6):
        add_member(core, number, slots=range(100 * number, 100 * number + 10), epoch=number)
    deliver(core, 1, reports(core, 5, 1))
    deliver(core, 1, reports(core, 4, 1, age_ms=2000))
    assert (core.failure_reports(node_id(5)), core.failure_reports(node_id(4))) == (1, 0)
    core.state.env.now_ms += 1999
    assert core.failure_reports(node_id(5)) == 1
    core.state.env.now_ms += 1
    assert core.failure_reports(node_id(5)) == 0


def test_only_the_senders_report_counts_if_member_lists_differ() -> None:
    core = make_core()
    for number in (2, 3, 4):
        add_member(core, number, slots=range(10 * number, 10 * number + 10), epoch=number)
    message = reports(core, 4, 2, 3)
    add_member(core, 1)
    deliver(core, 2, message)
    assert core.failure_reports(node_id(4)) == 1
    deliver(core, 3, replace(message, sender=node_id(3), sender_index=200))
    assert core.failure_reports(node_id(4)) == 1


def test_failover_works_while_member_lists_differ() -> None:
    cluster = formed(3, 1)
    cluster.kill("n6")
    cluster.run_admin("n1", Forget(cluster.id("n6")))
    cluster.run_admin("n3", Forget(cluster.id("n4")))
    cluster.kill("n2")
    cluster.until(lambda: not cluster.core("n5").me.is_replica, 4000)


def test_bits_beyond_the_member_list_are_dropped() -> None:
    core = beside_two_primaries()
    message = reports(core, 2, 1)
    (group,) = message.groups
    deliver(core, 1, replace(message, groups=(replace(group, voters=group.voters | 1 << 30_000),)))
    assert core.failure_reports(node_id(2)) == 1
    assert core._components.suspicion._reports.voters(node_id(2), 1).bit_length() <= len(core.members.ids)


def test_a_fail_with_more_voters_than_primaries_is_ignored() -> None:
    core = beside_two_primaries()
    deliver(core, 1, rumor(1, bus.FailFact(node_id(2), 1, 3, 1, (1 << 30_000) - 1)))
    assert not core.peers[node_id(2)].failed


@pytest.mark.parametrize("incarnation", [bus.COUNTER_MAX - 1, bus.COUNTER_MAX])
def test_an_accusation_at_any_incarnation_can_be_refuted_or_is_ignored(incarnation: int) -> None:
    core, other = make_core(), make_core(seed=8)
    add_member(core, 1, slots=range(10), epoch=1)
    add_member(other, 1, slots=range(10), epoch=1)
    other._components.merge(core.me.member_fact(), other.peers[node_id(1)])
    accusation = rumor(1, bus.FailFact(core.me.node_id, incarnation, 1, 1, 1))
    deliver(core, 1, accusation)
    deliver(other, 1, accusation)
    other._components.merge(core.me.member_fact(), other.peers[node_id(1)])
    assert not other.peers[core.me.node_id].fail_holds()


def test_a_refutation_restarts_the_probe_timeout() -> None:
    core = core_awaiting_ack()
    peer = core.peers[node_id(2)]
    deliver(core, 1, rumor(1, bus.FailFact(node_id(2), 1, 1, 1, 1)))
    assert peer.failed
    pass_time(core, 900)
    deliver(core, 1, rumor(1, bus.MemberFact(node_id(2), 2, "10.0.0.1", 7102, 17102)))
    core._components.prober.probe(peer)
    pass_time(core, 900)
    assert not peer.suspected
    # The normal node timeout applies from the refutation on.
    pass_time(core, 200)
    assert peer.suspected


def test_a_member_that_dies_after_a_new_incarnation_gets_a_full_timeout() -> None:
    core = core_awaiting_ack()
    peer = core.peers[node_id(2)]
    pass_time(core, 300)
    deliver(core, 1, rumor(1, bus.MemberFact(node_id(2), 2, "10.0.0.1", 7102, 17102)))
    pass_time(core, 900)
    assert not peer.suspected
    pass_time(core, 500)
    assert peer.suspected


def core_awaiting_ack() -> Core:
    """Returns a node that has just probed member 2 and has no ack yet. Member 1 is a primary."""
    core = make_core()
    add_member(core, 1, slots=range(10), epoch=1)
    add_member(core, 2)
    core._components.prober.probe(core.peers[node_id(2)])
    return core


def pass_time(core: Core, duration_ms: int) -> None:
    """Advances the clock in steps too small to count as a stall. No member answers."""
    for _ in range(0, duration_ms, 50):
        tick(core, 50)


def test_a_higher_incarnation_voids_failure_reports_and_fail() -> None:
    core = make_core()
    for number in range(1, 4):
        add_member(core, number, slots=range(100 * number, 100 * number + 10), epoch=number)
    add_member(core, 4, of=3)
    deliver(core, 1, reports(core, 4, 1))
    assert core.failure_reports(node_id(4)) == 1
    accusation = bus.FailFact(node_id(4), 1, 3, 1, 0b11)
    deliver(core, 1, rumor(1, accusation))
    assert core.peers[node_id(4)].failed
    deliver(core, 1, rumor(1, bus.MemberFact(node_id(4), 2, "10.0.0.1", 7104, 17104)))
    assert not core.peers[node_id(4)].failed
    deliver(core, 2, rumor(2, accusation))
    deliver(core, 1, reports(core, 4, 1))
    assert not core.peers[node_id(4)].failed
    assert core.failure_reports(node_id(4)) == 0


@pytest.mark.parametrize("voters", [0, 1, 1 << 70])
def test_a_fail_without_a_majority_of_voters_is_ignored(voters: int) -> None:
    core = beside_two_primaries()
    deliver(core, 1, rumor(1, bus.FailFact(node_id(2), 1, 3, 1, voters)))
    assert not core.peers[node_id(2)].failed


def test_a_slot_owner_stays_fail_for_twice_the_node_timeout() -> None:
    core = beside_two_primaries()
    failed = core.peers[node_id(2)]
    deliver(core, 1, rumor(1, bus.FailFact(node_id(2), 1, 2, 1, 0b11)))
    deliver(core, 1, rumor(1, bus.MemberFact(node_id(2), 2, "10.0.0.1", 7102, 17102)))
    assert failed.failed
    core.state.env.now_ms += 1999
    core.tick(core.now_ms)
    assert failed.failed
    core.tick(core.now_ms + 1)
    assert not failed.failed


def test_an_accused_node_replies_directly_to_the_accuser() -> None:
    core = make_core(members=1)
    before = core.me.incarnation
    effects = deliver(core, 1, bus.Probe(node_id(1), 0, 1, 0, 0, before))
    assert core.me.incarnation > before
    replies = [send for send in sent(effects, bus.Rumors) if send.to.port == 17101]
    assert replies
    against_us = bus.FailureReport(core.me.node_id, core.me.incarnation, 0, 0)
    members_hash = reports(core, 1, 1).member_list_hash
    deliver(
        core,
        1,
        bus.FailureReports(node_id(1), 0, members_hash, 0, (bus.FailureReportGroup(1, (against_us,)),)),
    )
    assert core.me.incarnation == before + 2


def test_rechecks_are_limited_when_many_members_refute_at_once() -> None:
    core = make_core()
    numbers = range(1, 2 * RECHECKS_MAX + 1)
    for number in numbers:
        add_member(core, number)
        set_flags(core, number, suspected=True, reachable=False)
    rechecks = []
    for number in numbers:
        fact = bus.MemberFact(node_id(number), 2, "10.0.0.1", 7100 + number, 17100 + number)
        rechecks.append(len(sent(deliver(core, number, rumor(number, fact)), bus.Probe)))
        core.state.env.now_ms += 10
    assert rechecks == [1] * RECHECKS_MAX + [0] * RECHECKS_MAX
    assert not core.members.failing
    assert all(core.peers[node_id(number)].reachable for number in numbers)


def test_a_suspicion_or_failure_report_makes_only_voters_probe_the_suspect() -> None:
    for slots, probed in (((1,), [17102]), ((), [])):
        for make in (lambda core: reports(core, 2, 1), lambda core: rumor(1, bus.SuspectFact(node_id(2), 1))):
            core = make_core(slots=slots)
            add_member(core, 1, slots=range(10, 20), epoch=1)
            add_member(core, 2, slots=range(20, 30), epoch=2)
            effects = deliver(core, 1, make(core))
            assert [send.to.port for send in sent(effects, bus.Probe)] == probed


def test_a_suspicion_about_an_old_incarnation_is_not_forwarded() -> None:
    core = make_core(members=2)
    core.peers[node_id(2)].incarnation = 5
    assert not sent(deliver(core, 1, rumor(1, bus.SuspectFact(node_id(2), 4))), bus.Rumors)


def test_a_stalled_node_reports_no_failures() -> None:
    cluster = formed(3, 1, run_ms=1000)
    for _ in range(5):
        cluster.stop("n1")
        cluster.run(700)
        cluster.resume("n1")
        cluster.run(700)
        for node in cluster.running():
            assert not any(peer.failed for peer in node.core.members.others)
    assert not any(
        isinstance(message, bus.FailureReports) for _, source, _, message in cluster.sent if source == "n1"
    )


def make_pfail(core: Core, number: int) -> None:
    """Makes the member PFAIL, as if it had left a probe unanswered for the node timeout."""
    peer = core.peers[node_id(number)]
    peer.ping_sent_ms = core.now_ms - 1000
    core._components.prober.probe(peer)
    core.tick(core.now_ms)
    assert peer.suspected


@pytest.mark.parametrize("slots", [(), (1,)])
def test_only_slot_owners_send_failure_reports(slots: tuple[int, ...]) -> None:
    core = make_core(slots=slots)
    add_member(core, 1, slots=range(10, 20), epoch=1)
    add_member(core, 2, slots=range(20, 30), epoch=2)
    add_member(core, 3)
    make_pfail(core, 3)
    core.take_effects()
    assert {send.to.port for send in sent(tick(core, 50), bus.FailureReports)} == (
        {17101, 17102} if slots else set()
    )


def test_a_failure_report_is_renewed_in_the_next_round() -> None:
    cluster = formed(4, run_ms=1000)
    cluster.kill("n3")
    cluster.kill("n4")
    cluster.run(10_000)
    core = cluster.core("n1")
    cluster.until(lambda: core.failure_reports(cluster.id("n4")) == 1, 1000)
    assert not core.peers[cluster.id("n4")].failed


@pytest.mark.slow
def test_simultaneous_failures_share_a_bitmap() -> None:
    cluster = loaded(15, 1, run_ms=1000)
    for number in range(1, 8):
        cluster.kill(f"n{number}")
    dead = [cluster.id(f"n{number}") for number in range(1, 8)]
    cluster.until(
        lambda: all(node.core.peers[node_id].failed for node in cluster.running() for node_id in dead), 2500
    )
    assert (
        max(len(group.reports) for each in cluster.messages(bus.FailureReports) for group in each.groups) >= 2
    )


def test_one_of_two_primaries_cannot_mark_the_other_fail() -> None:
    core = make_core(slots=(1,))
    add_member(core, 1, slots=range(10, 20), epoch=2)
    make_pfail(core, 1)
    assert not core.peers[node_id(1)].failed


def test_an_already_refuted_accusation_is_answered_without_a_new_incarnation() -> None:
    core = make_core()
    refuted = core.me.incarnation
    core._components.announcer.member()
    add_member(core, 1)
    effects = deliver(core, 1, bus.Probe(node_id(1), 0, 1, core.members.view_hash, 0, refuted))
    assert core.me.incarnation == refuted + 1
    (replies,) = sent(effects, bus.Rumors)
    assert (replies.to.port, replies.message) == (17101, rumor_of(core))


def rumor_of(core: Core) -> bus.Rumors:
    """Returns the gossip message in which the node under test sends its own address and incarnation number
    directly to one member.
    """
    return bus.Rumors(core.me.node_id, core.current_epoch, 0, (bus.Rumor(core.me.member_fact()),))


def test_an_accusation_with_an_implausible_incarnation_is_ignored() -> None:
    core = make_core(members=1)
    before = core.me.incarnation
    deliver(core, 1, bus.Probe(node_id(1), 0, 1, core.members.view_hash, 0, bus.COUNTER_MAX + 1))
    assert core.me.incarnation == before


def test_a_fail_about_this_node_is_refuted() -> None:
    core = make_core()
    add_member(core, 1, slots=range(10), epoch=1)
    before = core.me.incarnation
    deliver(core, 1, rumor(1, bus.FailFact(core.me.node_id, before, 1, 1, 1)))
    assert core.me.incarnation > before


@pytest.mark.parametrize("sign", ["answers", "shows a higher incarnation"])
def test_our_failure_report_is_withdrawn_when_the_suspect_proves_alive(sign: str) -> None:
    core = make_core(slots=(1,))
    add_member(core, 1, slots=range(10, 20), epoch=1)
    add_member(core, 2, slots=range(20, 30), epoch=2)
    add_member(core, 3)
    make_pfail(core, 3)
    effects = tick(core, 50)
    assert sent(effects, bus.FailureReports)
    if sign == "answers":
        probes = {send.to.port: send for send in sent(effects, bus.Probe)}
        deliver(core, 3, ack_of(core, probes[17103]))
    else:
        deliver(core, 1, rumor(1, bus.MemberFact(node_id(3), 2, "10.0.0.1", 7103, 17103)))
    assert not core.peers[node_id(3)].suspected
    for _ in range(18):  # Nobody answers, so new reports follow after the node timeout.
        assert not sent(tick(core, 50), bus.FailureReports)


def test_a_new_incarnation_that_arrives_in_a_meet_clears_fail() -> None:
    core = make_core(members=1)
    peer = core.peers[node_id(1)]
    fail(core, 1)
    member = replace(peer.member_fact(), incarnation=peer.incarnation + 1)
    deliver(core, 1, bus.Meet(peer.node_id, 0, member, peer.claim_fact(), core.me.host, node_id(9)))
    assert not peer.failed


def test_a_shorter_list_of_voters_has_the_reports_counted_again() -> None:
    core = make_core()
    add_member(core, 1)
    core.voters.adopt(bus.VoterList(0, 2, (core.me.node_id, node_id(1))))
    pass_time(core, 3000)
    silent = core.peers[node_id(1)]
    assert silent.suspected and not silent.failed
    core.voters.adopt(bus.VoterList(0, 3, (core.me.node_id,)))
    core.tick(core.now_ms)
    assert silent.failed
