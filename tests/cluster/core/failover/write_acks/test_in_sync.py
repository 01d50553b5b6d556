"""Tests a primary with cluster-write-acks: how it gets a majority to store its list of in-sync replicas, how
long it may serve reads, and how it recovers from a restart.
"""

from __future__ import annotations

from typing import Any

import pytest

from starling.cluster.core.admin_commands import ProposeInSync
from starling.cluster.core.core import Core
from starling.cluster.core.effects import Effect, Send
from starling.cluster.core.nodes_format import saved_text
from starling.cluster.core.server_reports import DataLoaded
from starling.protocol.data_state import DataEvent, DataState
from starling.protocol.gossip import messages as bus
from starling.protocol.gossip import slotset
from starling.protocol.gossip.messages import SyncRecord
from starling.protocol.position import Content, DataReport, Position
from tests.cluster.core.failover.elections.cores import candidate, in_election
from tests.cluster.core.failover.write_acks.records import R2, R3, primary, propose
from tests.cluster.core.single_core import (
    add_member,
    deliver,
    execute,
    link_status,
    make_core,
    node_id,
    rumor,
    run,
    sent,
    tick,
)


def answer(
    core: Core, number: int, record: SyncRecord, *, stored: bool = True, fence: int = 0, against: str = ""
) -> list[Effect]:
    voted_out = (against,) if against else ()
    return deliver(
        core, number,
        bus.InSyncAck(node_id(number), 0, record.config_epoch, record.version, stored, fence, voted_out),
    )  # fmt: skip


def test_a_proposal_is_agreed_once_a_majority_has_stored_it() -> None:
    core = primary()
    record = propose(core, R2)
    assert (core.agreed_in_sync, core.proposed_in_sync) == (None, (R2,))
    answer(core, 4, record)
    assert core.agreed_in_sync == (R2,)


def test_a_pending_proposal_blocks_others_and_is_resent_to_silent_voters() -> None:
    core = primary()
    record = propose(core, R2)
    assert not sent(execute(core, ProposeInSync((R3,))), bus.InSync)
    again = sent(tick(core, 100), bus.InSync)
    assert len(again) == 2
    answer(core, 5, record)
    assert len(sent(tick(core, 1000), bus.InSync)) == 1


@pytest.mark.parametrize("steps_down", [False, True])
def test_a_successor_does_not_count_itself_while_its_predecessor_may_count(steps_down: bool) -> None:
    core, epoch = in_election(write_acks=1)
    for number in (2, 3):
        deliver(core, number, bus.Vote(node_id(number), epoch, epoch))
    won_ms = core.now_ms
    if steps_down:
        deliver(core, 2, rumor(2, bus.ClaimFact(node_id(1), 9, 1, core.me.node_id, 0)))
    execute(core, ProposeInSync((node_id(4),)))
    answer(core, 2, core.votes.records[core.me.node_id])
    assert (core.agreed_in_sync is not None) == steps_down
    run(core, core.settings.node_timeout_ms + 200)
    assert core.now_ms > won_ms
    assert core.agreed_in_sync == (node_id(4),)


def test_an_outdated_or_negative_ack_does_not_count() -> None:
    core = primary()
    first = propose(core, R2)
    answer(core, 4, first)
    second = propose(core, R2, R3)
    answer(core, 4, first)
    answer(core, 5, second, stored=False)
    assert core.agreed_in_sync == (R2,)
    assert second.version > first.version


def test_an_ack_does_not_count_if_another_voter_has_voted_to_replace_its_sender() -> None:
    core = primary()
    add_member(core, 6, slots=range(300, 400), epoch=6)
    add_member(core, 7, slots=range(400, 500), epoch=7)
    core.execute(core.now_ms, ProposeInSync((R2,)))
    record = core.votes.records[core.me.node_id]
    answer(core, 4, record)
    answer(core, 5, record, against=node_id(4))
    assert core.agreed_in_sync is None
    answer(core, 6, record)
    assert core.agreed_in_sync == (R2,)


def test_an_ack_expires_after_the_election_timeout() -> None:
    """A primary's confirmation that it stored our list of in-sync replicas counts only for a limited time.
    That primary may have been replaced since, and later confirmations from others would no longer reveal
    that.
    """
    core = primary()
    add_member(core, 6, slots=range(300, 400), epoch=6)
    add_member(core, 7, slots=range(400, 500), epoch=7)
    (requests, *_) = sent(execute(core, ProposeInSync((R2,))), bus.InSync)
    answer(core, 4, requests.message.record)
    run(core, core.settings.election_ms)
    answer(core, 5, requests.message.record)
    assert core.agreed_in_sync is None
    answer(core, 4, requests.message.record)
    assert core.agreed_in_sync == (R2,)


def test_a_new_config_epoch_repeats_the_proposal() -> None:
    core = primary()
    answer(core, 4, propose(core, R2))
    core.me.config_epoch = 17
    (requests, *_) = sent(tick(core, 1), bus.InSync)
    assert requests.message.record.config_epoch == 17
    assert core.agreed_in_sync == (R2,)


def test_a_fenced_primary_has_itself_re_elected() -> None:
    core = primary()
    answer(core, 4, propose(core, R2), stored=False, fence=30)
    (request, *_) = sent(tick(core, 100), bus.VoteRequest)
    epoch = request.message.election_epoch
    assert epoch > 30
    for number in (4, 5):
        deliver(core, number, bus.Vote(node_id(number), epoch, epoch))
    assert core.me.config_epoch == epoch


def test_an_idle_primary_learns_from_a_probe_ack_that_it_is_fenced() -> None:
    core = primary()
    answer(core, 4, propose(core, R2))
    ack_probe(core, 4, against=core.me.node_id)
    (request, *_) = sent(tick(core, 1), bus.VoteRequest)
    epoch = request.message.election_epoch
    for number in (4, 5):
        deliver(core, number, bus.Vote(node_id(number), epoch, epoch))
    assert core.me.config_epoch == epoch
    # An ack that was already in flight starts no second election, now or after the election timeout.
    ack_probe(core, 4, against=core.me.node_id)
    for after_ms in (100, 2000):
        assert not sent(tick(core, after_ms), bus.VoteRequest)


def test_a_voter_re_elects_a_primary_unless_it_was_replaced() -> None:
    core = make_core(slots=range(10))
    add_member(core, 1, slots=range(100, 200), epoch=2)
    request = bus.VoteRequest(node_id(1), 9, 9, 2, core.peers[node_id(1)].owned, True)
    assert sent(deliver(core, 1, request), bus.Vote)
    add_member(core, 2, slots=range(100, 200), epoch=12)
    request = bus.VoteRequest(node_id(1), 14, 14, 2, core.peers[node_id(2)].owned, True)
    assert not sent(deliver(core, 1, request), bus.Vote)


def ack_probe(core: Core, number: int, *, against: str = "", stale: bool = False) -> int:
    """Makes member `number` ack the next probe from the node under test, and returns when that probe was
    sent.
    """
    core.tick(core.now_ms + 250)
    at_ms = core.now_ms
    probe = [each for each in sent(core.take_effects(), bus.Probe) if _goes_to(each, number)][-1]
    voted_out = (against,) if against else ()
    deliver(core, number, bus.Ack(node_id(number), 0, probe.message.number, 0, 0, 0, stale, voted_out))
    return at_ms


def test_the_lease_counts_from_the_probe_that_a_majority_acked() -> None:
    core = primary()
    assert core.read_lease_ends_ms() == 0
    at_ms = ack_probe(core, 4)
    assert core.read_lease_ends_ms() == at_ms + 1000 - 125


def test_a_primary_without_a_lease_soon_asks_again() -> None:
    core = primary()
    core.settings.node_timeout_ms = 15_000
    ack_probe(core, 4, stale=True)
    assert core._components.read_lease.deadline_ms() == core.now_ms + 100


def test_a_voter_that_another_has_voted_to_replace_does_not_extend_the_lease() -> None:
    core = primary()
    add_member(core, 6, slots=range(300, 400), epoch=6)
    add_member(core, 7, slots=range(400, 500), epoch=7)
    ack_probe(core, 4)
    ack_probe(core, 5, against=node_id(4))
    assert core.read_lease_ends_ms() < core.now_ms
    at_ms = ack_probe(core, 6)
    assert core.read_lease_ends_ms() == at_ms - 250 + 1000 - 125


def _goes_to(send: Send, number: int) -> bool:
    return send.to.port == 17100 + number


def test_an_ack_that_calls_our_claim_stale_grants_no_lease() -> None:
    core = primary()
    ack_probe(core, 4, stale=True)
    assert core.read_lease_ends_ms() == 0


def restarted(**settings: Any) -> Core:
    core = primary()
    answer(core, 4, propose(core, R2))
    core = make_core(core.now_ms + 50, saved_text(core.state), write_acks=1, **settings)
    core.execute(core.now_ms, DataLoaded(DataReport(Position(), Content.NOTHING)))
    return core


def test_a_restarted_primary_that_has_lost_its_slots_stops_waiting() -> None:
    core = restarted(allow_replica_migration=False)
    deliver(core, 4, rumor(4, bus.ClaimFact(node_id(4), 2, 9, "", slotset.from_slots(range(400)))))
    core.tick(core.now_ms + 1000)
    assert not core.me.is_replica
    assert not core.local_copy.is_comparing_data


def test_a_replica_takes_over_from_a_restarted_primary_if_it_has_the_data() -> None:
    for synced in (True, False):
        core = make_core(write_acks=1)
        add_member(core, 1, slots=range(100, 200), epoch=2)
        add_member(core, 4, slots=range(200, 300), epoch=4)
        add_member(core, 5, slots=range(300, 400), epoch=5)
        core.me.is_replica, core.me.primary_id = True, node_id(1)
        core.local_copy.leave_shard()
        core.execute(core.now_ms, link_status(core, 10, synced, 0))
        effects = deliver(core, 1, bus.RestartedWithoutData(node_id(1), 2))
        (reply,) = sent(effects, bus.RestartedWithoutDataAck)
        assert reply.message.has_data is synced
        assert bool(sent(tick(core, 1), bus.VoteRequest)) is synced


def test_a_replica_does_not_decline_before_it_knows_its_new_primary() -> None:
    core = candidate(write_acks=1)
    assert not deliver(core, 4, bus.RestartedWithoutData(node_id(4), 2))
    deliver(core, 4, rumor(4, bus.ClaimFact(node_id(4), 9, 9, "", core.peers[node_id(1)].claims, node_id(1))))
    (reply,) = sent(deliver(core, 4, bus.RestartedWithoutData(node_id(4), 2)), bus.RestartedWithoutDataAck)
    assert reply.message.has_data


def test_a_replica_in_a_full_sync_defers_its_answer_to_a_restarted_primary() -> None:
    core = candidate(write_acks=1)
    core.execute(core.now_ms, link_status(core, 10, False, core.now_ms, syncing=True))
    assert not deliver(core, 1, bus.RestartedWithoutData(node_id(1), 2))
    core.execute(core.now_ms, link_status(core, 10, False, core.now_ms))
    (reply,) = sent(deliver(core, 1, bus.RestartedWithoutData(node_id(1), 2)), bus.RestartedWithoutDataAck)
    assert reply.message.has_data
    core.local_copy.data.apply(DataEvent.DROP)
    core.execute(core.now_ms, link_status(core, 10, False, core.now_ms))
    (reply,) = sent(deliver(core, 1, bus.RestartedWithoutData(node_id(1), 2)), bus.RestartedWithoutDataAck)
    assert not reply.message.has_data


@pytest.mark.parametrize("had_restarted", [False, True])
def test_a_demoted_primary_has_usable_data_unless_it_had_just_restarted(
    had_restarted: bool,
) -> None:
    core = primary()
    answer(core, 4, propose(core, R2))
    if had_restarted:
        core.local_copy.begin_comparing(DataState.RESTORED)
    deliver(core, 2, rumor(2, bus.ClaimFact(R2, 9, 9, "", core.me.claims, core.me.node_id)))
    assert core.me.primary_id == R2
    core.execute(core.now_ms, link_status(core, 10, False, core.now_ms))
    (reply,) = sent(deliver(core, 2, bus.RestartedWithoutData(R2, 9)), bus.RestartedWithoutDataAck)
    assert reply.message.has_data is not had_restarted
