from __future__ import annotations

import pytest

from starling.cluster.core.admin_commands import Reset
from starling.cluster.core.effects import Persist
from starling.cluster.core.server_reports import ReplicationStatus
from starling.protocol.data_state import DataState
from starling.protocol.gossip import messages as bus
from starling.protocol.gossip import slotset
from tests.cluster.core.failover.elections.cores import (
    SLOTS,
    ask,
    candidate,
    in_election,
    lose_primary,
    voter,
)
from tests.cluster.core.recorded import formed
from tests.cluster.core.single_core import (
    add_member,
    deliver,
    link_status,
    make_core,
    node_id,
    rumor,
    run,
    saves_before_sending,
    sent,
    tick,
)


def test_a_vote_is_saved_before_it_is_sent() -> None:
    core = voter()
    effects = ask(core, 2, 9)
    assert sent(effects, bus.Vote)
    assert saves_before_sending(effects)
    assert any(isinstance(effect, Persist) and "lastVoteEpoch 9" in effect.text for effect in effects)


def test_a_voter_grants_one_vote_per_epoch_and_repeats_it() -> None:
    core = voter()
    assert sent(ask(core, 2, 9), bus.Vote)
    assert not sent(ask(core, 3, 9), bus.Vote)
    assert sent(ask(core, 2, 9), bus.Vote)


def test_a_second_candidate_in_an_epoch_is_refused_explicitly() -> None:
    core = voter()
    ask(core, 2, 9)
    reminder, refused = sent(ask(core, 3, 9), bus.VoteRefused)
    assert (reminder.message.election_epoch, reminder.message.rival_id) == (0, node_id(2))
    assert (refused.to.port, refused.message.election_epoch) == (17103, 9)


def test_a_candidate_gets_the_vote_again_in_its_next_epoch() -> None:
    core = voter()
    assert sent(ask(core, 2, 9), bus.Vote)
    assert sent(ask(core, 2, 10), bus.Vote)
    assert not sent(ask(core, 3, 11), bus.Vote)


def test_votes_for_different_shards_may_come_in_any_epoch_order() -> None:
    core = voter()
    add_member(core, 7, slots=range(900, 910), epoch=5)
    add_member(core, 8, of=7)
    core.peers[node_id(7)].failed = True
    assert sent(ask(core, 2, 9), bus.Vote)
    slots = core.peers[node_id(7)].owned
    assert not sent(deliver(core, 8, bus.VoteRequest(node_id(8), 9, 9, 5, slots, False)), bus.Vote)
    assert sent(deliver(core, 8, bus.VoteRequest(node_id(8), 9, 8, 5, slots, False)), bus.Vote)
    assert core.epochs.last_vote == 9


def test_a_winner_votes_only_above_the_epoch_it_won() -> None:
    core = voter()
    core.me.config_epoch = 9
    assert sent(ask(core, 2, 8), bus.VoteRefused)
    assert sent(ask(core, 2, 9), bus.VoteRefused)
    core.epochs.see(10)
    assert sent(ask(core, 2, 10), bus.Vote)


def test_votes_about_one_primary_need_increasing_epochs() -> None:
    core = voter()
    assert sent(ask(core, 2, 9), bus.Vote)
    core.state.env.now_ms += 2000
    assert not sent(ask(core, 3, 8), bus.Vote)
    core.epochs.see(10)
    assert sent(ask(core, 3, 10), bus.Vote)


@pytest.mark.parametrize("epoch", [7, 9])
def test_a_reset_node_may_vote_in_low_epochs_again(epoch: int) -> None:
    core = voter()
    assert sent(ask(core, 2, 9), bus.Vote)
    assert not sent(ask(core, 3, epoch), bus.Vote)
    core.execute(core.now_ms, Reset(hard=True, keys=0))
    assert (core.current_epoch, core.epochs.last_vote) == (0, 0)
    assert sent(ask(voter(core), 3, epoch), bus.Vote)


def test_a_restarted_voter_does_not_vote_twice_in_an_epoch() -> None:
    core = voter()
    saved = next(effect.text for effect in ask(core, 2, 9) if isinstance(effect, Persist))
    again = make_core(saved=saved)
    again.peers[node_id(1)].failed = True
    assert not sent(ask(again, 3, 9), bus.Vote)
    assert sent(ask(again, 3, 10), bus.Vote)


def test_a_rival_candidate_gets_no_vote_for_two_node_timeouts() -> None:
    core = voter()
    assert sent(ask(core, 2, 9), bus.Vote)
    assert not sent(ask(core, 3, 10), bus.Vote)
    core.state.env.now_ms += 2000
    assert sent(ask(core, 3, 11), bus.Vote)


def test_votes_are_denied_for_an_old_epoch_or_a_live_primary() -> None:
    core = voter()
    assert not sent(ask(core, 2, core.peers[node_id(1)].config_epoch), bus.Vote)
    core.peers[node_id(1)].failed = False
    assert not sent(ask(core, 2, 21), bus.Vote)
    assert sent(ask(core, 2, 22, force=True), bus.Vote)
    assert not sent(ask(core, 1, 23), bus.Vote)


def test_an_election_epoch_above_the_current_epoch_is_denied() -> None:
    core = voter()
    request = bus.VoteRequest(node_id(2), 5, bus.COUNTER_MAX, 2, slotset.from_slots(SLOTS), False)
    assert not sent(deliver(core, 2, request), bus.Vote)
    assert sent(ask(core, 2, 6), bus.Vote)


def test_a_candidate_with_a_stale_claim_is_sent_the_current_owner() -> None:
    core = voter()
    effects = ask(core, 2, 9, config_epoch=1)
    assert not sent(effects, bus.Vote)
    (update,) = sent(effects, bus.Update)
    assert update.message.claim.node_id == node_id(1)


def test_a_node_without_slots_does_not_vote() -> None:
    core = make_core()
    add_member(core, 1, slots=SLOTS, epoch=2)
    add_member(core, 2, of=1)
    core.peers[node_id(1)].failed = True
    assert not sent(ask(core, 2, 9), bus.Vote)


def test_a_voter_and_its_successor_count_as_one_vote() -> None:
    core = candidate()
    add_member(core, 5, of=2)
    lose_primary(core)
    run(core, 600)
    epoch = core.current_epoch
    deliver(core, 2, bus.Vote(node_id(2), epoch, epoch))
    deliver(core, 5, rumor(5, bus.ClaimFact(node_id(5), 9, 4, "", slotset.from_slots(range(200, 300)))))
    deliver(core, 5, bus.Vote(node_id(5), epoch, epoch))
    assert core.me.is_replica
    deliver(core, 3, bus.Vote(node_id(3), epoch, epoch))
    assert not core.me.is_replica


def test_a_majority_of_votes_promotes_the_replica() -> None:
    core = candidate()
    lose_primary(core)
    requests = sent(run(core, 600), bus.VoteRequest)
    assert {send.to.port for send in requests} == {17102, 17103}
    epoch = core.current_epoch
    deliver(core, 2, bus.Vote(node_id(2), epoch, epoch - 1))
    deliver(core, 4, bus.Vote(node_id(4), epoch, epoch))
    deliver(core, 2, bus.Vote(node_id(2), epoch, epoch))
    deliver(core, 2, bus.Vote(node_id(2), epoch, epoch))
    assert core.members.my_primary() is not None
    effects = deliver(core, 3, bus.Vote(node_id(3), epoch, epoch))
    assert core.members.my_primary() is None
    assert core.me.config_epoch == epoch
    assert core.queries.slot_ranges(core.me.node_id) == [(100, 199)]
    assert saves_before_sending(effects)


def test_a_vote_does_not_count_if_another_voter_has_voted_to_replace_its_sender() -> None:
    core, epoch = in_election(write_acks=1)
    deliver(core, 2, bus.Vote(node_id(2), epoch, epoch, (), (node_id(3),)))
    deliver(core, 3, bus.Vote(node_id(3), epoch, epoch))
    assert core.me.is_replica
    # The voter that was voted against may have been re-elected since, so both voters are asked again.
    assert {send.to.port for send in sent(run(core, 600), bus.VoteRequest)} == {17102, 17103}
    deliver(core, 2, bus.Vote(node_id(2), epoch, epoch))
    assert not core.me.is_replica


def test_a_refused_candidate_retries_at_once_in_a_newer_epoch() -> None:
    core, first = in_election()
    assert not sent(deliver(core, 2, bus.VoteRefused(node_id(2), first, first - 1)), bus.VoteRequest)
    assert not sent(deliver(core, 2, bus.VoteRefused(node_id(2), first, first)), bus.VoteRequest)
    assert not sent(deliver(core, 4, bus.VoteRefused(node_id(4), first, first)), bus.VoteRequest)
    deliver(core, 3, bus.VoteRefused(node_id(3), first, first))
    requests = sent(run(core, 0), bus.VoteRequest)
    assert core.current_epoch > first
    assert {send.to.port for send in requests} == {17102, 17103}
    deliver(core, 2, bus.Vote(node_id(2), first, first))
    deliver(core, 3, bus.Vote(node_id(3), first, first))
    assert core.me.is_replica


def test_failed_voters_are_asked_only_from_the_second_round() -> None:
    core = candidate()
    core.peers[node_id(2)].failed = True
    lose_primary(core)
    effects = run(core, 1000)
    requests = [send.to.port for send in sent(effects, bus.VoteRequest)]
    assert requests[:2] == [17103, 17102]


def test_the_replica_with_the_lower_offset_waits_longer() -> None:
    core = candidate()
    core.peers[node_id(4)].replication_offset = 600
    lose_primary(core)
    assert not sent(run(core, 1100), bus.VoteRequest)
    assert sent(run(core, 600), bus.VoteRequest)


def test_a_lost_election_is_retried_in_a_newer_epoch() -> None:
    core, first = in_election()
    again = sent(run(core, 5000), bus.VoteRequest)
    epochs = {send.message.election_epoch for send in again}
    assert epochs == {first, first + 1}


def test_a_replica_with_too_old_data_starts_no_election() -> None:
    core = candidate()
    lose_primary(core, link_down_for_ms=60_000)
    assert not sent(run(core, 3000), bus.VoteRequest)
    core = candidate(replica_validity_factor=0)
    lose_primary(core, link_down_for_ms=60_000)
    assert sent(run(core, 3000), bus.VoteRequest)


def test_a_replica_that_never_synced_or_is_in_a_full_sync_starts_no_election() -> None:
    for status in (ReplicationStatus(0, False, 0), ReplicationStatus(500, False, 999_999, syncing=True)):
        core = candidate()
        core.local_copy.data.loaded(DataState.BEHIND if status.syncing else DataState.EMPTY)
        lose_primary(core)
        core.execute(core.now_ms, status)
        assert not sent(run(core, 3000), bus.VoteRequest)


def test_a_candidate_whose_data_becomes_unfit_stops_without_busy_looping() -> None:
    core = candidate()
    lose_primary(core)
    assert sent(run(core, 600), bus.VoteRequest)
    core.execute(core.now_ms, link_status(core, 500, False, core.now_ms, syncing=True))
    for wait_ms in (150, 3000, 6000):
        assert not sent(tick(core, wait_ms), bus.VoteRequest)
        deadline_ms = core.deadline_ms()
        assert deadline_ms is not None and deadline_ms > core.now_ms
    core.execute(core.now_ms, link_status(core, 500, False, core.now_ms))
    assert sent(run(core, 600), bus.VoteRequest)


def test_replica_no_failover_prevents_an_election() -> None:
    core = candidate(replica_no_failover=True)
    lose_primary(core)
    assert not sent(run(core, 3000), bus.VoteRequest)
    assert ",nofailover " in core.queries.nodes_text()


@pytest.mark.slow
def test_several_shards_fail_over_in_parallel() -> None:
    cluster = formed(7, 1, seed=4, run_ms=2000)
    for name in ("n1", "n2", "n3"):
        cluster.kill(name)
    took_ms = cluster.until(
        lambda: all(len(cluster.servers(slot)) == 1 for slot in (0, 3000, 6000, 16383)), 8000
    )
    assert took_ms < 4000
    epochs = [node.core.me.config_epoch for node in cluster.running() if node.core.me.owned]
    assert len(set(epochs)) == len(epochs) == 7
