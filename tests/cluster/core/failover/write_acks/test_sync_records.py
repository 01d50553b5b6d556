"""Tests how a primary stores other primaries' lists of in-sync replicas (cluster-write-acks), and uses them
to grant or deny failover votes.
"""

from __future__ import annotations

import pytest

from starling.cluster.core.admin_commands import AddSlots, FailoverCommand, ProposeInSync, Reset
from starling.cluster.core.core import Core
from starling.cluster.core.effects import Persist
from starling.cluster.core.nodes_format import saved_text
from starling.cluster.core.records_text import from_text, to_text
from starling.protocol.gossip import messages as bus
from starling.protocol.gossip import slotset
from starling.protocol.gossip.messages import SyncRecord
from tests.cluster.core.failover.elections.cores import (
    SLOTS,
    ask,
    candidate,
    in_election,
    lose_primary,
    voter,
)
from tests.cluster.core.failover.write_acks.records import is_stored, record, send_record
from tests.cluster.core.recorded import RecordedCluster, formed
from tests.cluster.core.single_core import (
    add_member,
    deliver,
    make_core,
    node_id,
    rumor,
    run,
    saves_before_sending,
    sent,
)


def test_a_replica_that_the_record_leaves_out_gets_no_vote() -> None:
    core = voter()
    assert is_stored(send_record(core, 1, record(1, 2)))
    assert not sent(ask(core, 3, 9), bus.Vote)
    assert not sent(ask(core, 3, 9, force=True), bus.Vote)
    assert sent(ask(core, 2, 9), bus.Vote)


def test_a_record_is_fsynced_before_it_is_acked() -> None:
    core = voter()
    effects = send_record(core, 1, record(1, 2))
    assert saves_before_sending(effects)
    persist = next(effect for effect in effects if isinstance(effect, Persist))
    assert persist.durable
    again = make_core(saved=persist.text)
    assert again.votes.records == core.votes.records


def test_an_empty_record_lets_any_replica_be_elected() -> None:
    core = voter()
    send_record(core, 1, record(1, 2))
    assert is_stored(send_record(core, 1, record(1, version=2)))
    assert sent(ask(core, 3, 9), bus.Vote)


def test_an_older_record_does_not_replace_a_newer_one() -> None:
    core = voter()
    assert is_stored(send_record(core, 1, record(1, 2, version=5)))
    assert not is_stored(send_record(core, 1, record(1, 3, version=4)))
    assert is_stored(send_record(core, 1, record(1, 2, version=5)))
    assert core.votes.records[node_id(1)].members == (node_id(2),)


def test_a_vote_against_a_primary_fences_its_records_for_that_term() -> None:
    core = voter()
    send_record(core, 1, record(1, 2))
    assert sent(ask(core, 2, 9), bus.Vote)
    (answer,) = sent(send_record(core, 1, record(1, 3, version=2)), bus.InSyncAck)
    assert (answer.message.stored, answer.message.vote_fence) == (False, 9)
    # The fence survives a restart.
    again = make_core(saved=saved_text(core.state))
    assert again.votes.records[node_id(1)].vote_fence == 9


def test_votes_and_probe_acks_list_the_primaries_that_were_voted_against() -> None:
    core = voter(write_acks=1)
    add_member(core, 5, slots=range(300, 400), epoch=5)
    (vote,) = sent(ask(core, 2, 9), bus.Vote)
    assert vote.message.voted_out == voted_out_by(core) == (node_id(1),)


def voted_out_by(core: Core) -> tuple[str, ...]:
    (pong,) = sent(deliver(core, 5, bus.Probe(node_id(5), 0, 1, 0, 0, 0)), bus.Ack)
    return pong.message.voted_out


def test_a_replaced_primary_stays_voted_out_until_its_messages_are_too_old_to_count() -> None:
    """A node that voted to replace a primary keeps warning others not to count that primary's votes and acks,
    even after it learns of the new primary, because they may not have learned of it yet.
    """
    core = voter(write_acks=1)
    add_member(core, 5, slots=range(300, 400), epoch=5)
    send_record(core, 1, record(1, 2))
    assert sent(ask(core, 2, 9), bus.Vote)
    deliver(core, 2, rumor(2, bus.ClaimFact(node_id(2), 9, 9, "", slotset.from_slots(SLOTS))))
    run(core, core.settings.node_timeout_ms + 1)
    assert is_stored(send_record(core, 2, record(2, 3, epoch=9)))
    assert voted_out_by(core) == (node_id(1),)
    again = make_core(core.now_ms, saved=saved_text(core.state), write_acks=1)
    assert voted_out_by(again) == (node_id(1),)
    deliver(core, 1, rumor(1, bus.ClaimFact(node_id(1), 9, 2, node_id(2), 0)))
    run(core, core.settings.election_ms)
    assert voted_out_by(core) == (node_id(1),)
    run(core, core.settings.election_ms)
    assert voted_out_by(core) == ()


@pytest.mark.slow
def test_the_vote_of_a_replaced_primary_does_not_complete_a_majority() -> None:
    cluster = formed(3, 2)
    for node in cluster.nodes.values():
        node.core.settings.write_acks = 1
    one, two, four, five, seven = (cluster.id(name) for name in ("n1", "n2", "n4", "n5", "n7"))
    cluster.run_admin("n1", ProposeInSync((four, seven)))
    cluster.set_offset("n5", 1)  # It ranks ahead of n8.
    cluster.run(1000)
    # n5 takes over from n2, and n1 drops n4 from its in-sync set. n3 learns only of the takeover, and n2 and
    # n4 learn of neither change.
    cluster.split({"n2", "n4"}, {"n1", "n3", "n5", "n6", "n7", "n8", "n9"})
    cluster.run_admin("n4", FailoverCommand("FORCE"))
    cluster.run(12_000)
    assert cluster.core("n3").queries.slot_ranges(five) and cluster.core("n4").queries.slot_ranges(two)
    cluster.split({"n2", "n4"}, {"n3"}, {"n1", "n5", "n6", "n7", "n8", "n9"})
    cluster.run_admin("n1", ProposeInSync((seven,)))
    cluster.run(50)
    assert cluster.core("n1").agreed_in_sync == (seven,)
    cluster.kill("n1")
    cluster.heal()
    cluster.run_admin("n4", FailoverCommand("FORCE"))
    cluster.until(lambda: not cluster.core("n3").queries.slot_ranges(one), 10_000)
    assert cluster.owner(0, "n3") == "n7"


def test_a_re_election_vote_fences_the_winner_of_an_earlier_election() -> None:
    core = voter(write_acks=1)
    core.peers[node_id(1)].failed = False
    assert sent(ask(core, 1, 9, force=True), bus.Vote)
    # Member 2 has won an earlier election with the votes of other primaries.
    deliver(core, 2, rumor(2, bus.ClaimFact(node_id(2), 9, 8, "", slotset.from_slots(SLOTS))))
    (answer,) = sent(send_record(core, 2, record(2, 3, epoch=8)), bus.InSyncAck)
    assert (answer.message.stored, answer.message.vote_fence) == (False, 9)


def cluster_in_a_re_election() -> RecordedCluster:
    """Returns three shards in which n1 is dead, and n3 has only n2's vote for its re-election. They have no
    list of voters yet.
    """
    cluster = formed(3, 1)
    for node in cluster.nodes.values():
        node.core._components.agreement._must_propose = lambda: False
        node.core.settings.write_acks = 1
    cluster.kill("n1")
    cluster.core("n3")._components.reelection.start_soon()
    cluster.until(lambda: cluster.id("n3") in cluster.core("n2").votes.records, 1000)
    return cluster


def test_a_new_primary_inherits_a_re_election_vote_without_voting_out_the_re_elected() -> None:
    cluster = cluster_in_a_re_election()
    cluster.until(lambda: not cluster.core("n4").me.is_replica, 10_000)
    cluster.kill("n2")
    assert cluster.core("n4").votes.records[cluster.id("n3")].vote_fence > cluster.core("n3").me.config_epoch
    cluster.until(lambda: not cluster.core("n5").me.is_replica, 10_000)


def test_a_restarted_voter_does_not_vote_out_a_primary_that_it_voted_to_re_elect() -> None:
    cluster = cluster_in_a_re_election()
    cluster.restart("n2").core.settings.write_acks = 1
    cluster.until(lambda: not cluster.core("n4").me.is_replica, 10_000)


@pytest.mark.parametrize("candidates", [(1,), (1, 1), (2,), (1, 2), (2, 1)])
@pytest.mark.parametrize("restarts", [False, True])
def test_a_vote_for_a_replica_still_votes_out_its_primary_among_re_election_votes(
    candidates, restarts
) -> None:
    core = voter(write_acks=1)
    add_member(core, 5, slots=range(300, 400), epoch=5)
    for epoch, number in enumerate(candidates, 9):
        run(core, 2 * core.settings.node_timeout_ms + 1)
        assert sent(ask(core, number, epoch, force=True), bus.Vote)
        if restarts:
            core = make_core(core.now_ms, saved=saved_text(core.state), write_acks=1)
    assert core.votes.records[node_id(1)].vote_fence == epoch
    assert voted_out_by(core) == ((node_id(1),) if 2 in candidates else ())


@pytest.mark.parametrize("against", [(), (2,), (3,)])
def test_a_new_primary_inherits_the_votes_of_any_of_its_voters(against) -> None:
    core = candidate(write_acks=1)
    add_member(core, 9, slots=range(900, 910), epoch=1)
    add_member(core, 8, slots=range(800, 810), epoch=1)
    lose_primary(core)
    run(core, 600)
    epoch = core.current_epoch
    for number in (2, 3, 8):
        voted_out = (node_id(9),) if number in against else ()
        deliver(core, number, bus.Vote(node_id(number), epoch, epoch, (record(9, fence=2),), voted_out))
    assert not core.me.is_replica
    assert core.votes.records[node_id(9)].vote_fence == 2
    again = make_core(core.now_ms, saved=saved_text(core.state), write_acks=1)
    for each in (core, again):
        assert (node_id(9) in each._components.records.voted_out()) == bool(against)


def test_a_restarted_voter_stores_no_record_for_one_node_timeout() -> None:
    core = voter(write_acks=1)
    again = make_core(core.now_ms, saved=saved_text(core.state), write_acks=1)
    assert not is_stored(send_record(again, 1, record(1, 2)))
    again.tick(again.now_ms + again.settings.node_timeout_ms + 1)
    again.take_effects()
    assert is_stored(send_record(again, 1, record(1, 2)))


def test_a_newly_elected_voter_stores_no_record_for_one_node_timeout() -> None:
    core, epoch = in_election(write_acks=1)
    for number in (2, 3):
        deliver(core, number, bus.Vote(node_id(number), epoch, epoch))
    assert not core.me.is_replica
    assert not is_stored(send_record(core, 2, record(2, 4)))
    run(core, core.settings.node_timeout_ms + 1)
    assert is_stored(send_record(core, 2, record(2, 4)))


def test_a_vote_carries_the_voters_records_and_an_ack_the_primaries_it_voted_against() -> None:
    core = voter()
    add_member(core, 5, slots=range(300, 400), epoch=4)
    send_record(core, 5, record(5, 6, epoch=4))
    (vote,) = sent(ask(core, 2, 9), bus.Vote)
    assert record(5, 6, epoch=4) in vote.message.records
    (answer,) = sent(send_record(core, 5, record(5, 7, epoch=4, version=2)), bus.InSyncAck)
    assert answer.message.voted_out == (node_id(1),)


def test_a_successors_replicas_are_judged_by_the_record_that_names_it() -> None:
    core = voter()
    send_record(core, 1, record(1, 2))
    # Member 2 has taken over from member 1, and has no record of its own yet.
    deliver(core, 2, rumor(2, bus.ClaimFact(node_id(2), 9, 9, "", slotset.from_slots(SLOTS))))
    deliver(core, 3, rumor(3, bus.ClaimFact(node_id(3), 9, 0, node_id(2), 0)))
    core.peers[node_id(2)].failed = True
    core.epochs.see(10)
    assert not sent(ask(core, 3, 10, config_epoch=9), bus.Vote)


def taken_over(core: Core) -> None:
    """Gossips to the node under test that member 2 has taken over member 1's slots."""
    deliver(core, 2, rumor(2, bus.ClaimFact(node_id(2), 9, 9, "", slotset.from_slots(SLOTS))))
    core.epochs.see(10)


def test_a_candidate_is_judged_by_the_slot_owners_record_not_its_last_known_primarys() -> None:
    """The candidate already replicates the newly promoted primary, but the voting node does not know that
    yet. It must still check the candidate against the new primary's list of in-sync replicas.
    """
    core = voter()
    send_record(core, 1, record(1, 2, 3))
    taken_over(core)
    assert is_stored(send_record(core, 2, record(2, 1, epoch=9)))
    assert core.peers[node_id(3)].primary_id == node_id(1)
    assert not sent(ask(core, 3, 10, config_epoch=9, force=True), bus.Vote)


def test_a_vote_fences_any_later_known_owner_of_its_slots() -> None:
    core = voter()
    send_record(core, 1, record(1, 2, 3))
    core.epochs.see(10)
    assert sent(ask(core, 3, 10), bus.Vote)
    taken_over(core)
    deliver(core, 1, rumor(1, bus.ClaimFact(node_id(1), 9, 2, node_id(2), 0)))
    assert not is_stored(send_record(core, 2, record(2, 1, epoch=9)))


def test_a_successors_record_applies_before_its_claim_arrives() -> None:
    """A promoted replica's list of in-sync replicas decides our vote even before gossip about its promotion
    arrives. The node under test got that list along with the votes that elected it.
    """
    core = voter()
    send_record(core, 1, record(1, 2, 3))
    core._components.records.learn(bus.Vote(node_id(5), 9, 9, (record(2, 4, epoch=9),)))
    assert not sent(ask(core, 3, 10), bus.Vote)
    assert sent(ask(core, 2, 10), bus.Vote)


def test_a_successors_record_is_rejected_while_the_old_primarys_lease_may_hold() -> None:
    core = voter()
    deliver(core, 1, bus.Probe(node_id(1), 0, 1, 0, 0, 0))
    deliver(core, 2, rumor(2, bus.ClaimFact(node_id(2), 9, 9, "", slotset.from_slots(SLOTS))))
    assert not is_stored(send_record(core, 2, record(2, 3, epoch=9)))
    core.state.env.now_ms += core.settings.node_timeout_ms
    assert is_stored(send_record(core, 2, record(2, 3, epoch=9)))


def test_a_record_is_taken_only_from_its_primary_or_forwarded_by_its_replica() -> None:
    core = voter()
    assert not sent(send_record(core, 4, record(1, 2)), bus.InSyncAck)
    assert not is_stored(send_record(core, 2, record(2, 3)))
    assert not core.votes.records
    assert not sent(send_record(core, 2, record(1, 2)), bus.InSyncAck)
    assert core.votes.records == {node_id(1): record(1, 2)}


def test_records_round_trip_through_text() -> None:
    records = [record(1, 2, 3, epoch=7, version=9, fence=8), record(4)]
    assert list(from_text(to_text(records)).values()) == records
    assert from_text("") == {}
    for bad in ("x", "zz:1:2:3:", f"{node_id(1)}:1:2:x:", f"{node_id(1)}:1:2:3:ab"):
        with pytest.raises(ValueError):
            from_text(bad)


def test_a_primary_may_be_re_elected_whichever_replicas_are_in_sync() -> None:
    core = voter()
    send_record(core, 1, record(1, 2))
    primary = core.peers[node_id(1)]
    assert not core._components.records.forbids(primary, primary)
    assert core._components.records.forbids(core.peers[node_id(3)], primary)


def test_a_fence_alone_is_not_an_in_sync_record() -> None:
    core = voter(write_acks=1)
    core._components.records.fence(core.peers[node_id(1)], core.me, 9, core.peers[node_id(1)].owned)
    assert core.votes.records[node_id(1)].vote_fence == 9
    assert core._components.records.about(core.peers[node_id(1)]) is None


def test_a_predecessors_record_applies_from_the_takeover_until_the_successor_has_one() -> None:
    core = voter()
    send_record(core, 1, record(1, 2, 3, version=7))
    successor = core.peers[node_id(2)]
    assert core._components.records.about(successor) is None
    claim = bus.ClaimFact(node_id(2), 2, 9, "", slotset.from_slots(SLOTS))
    core._components.merge(claim, successor)
    assert core._components.records.about(successor) == core.votes.records[node_id(1)]
    core.votes.records[node_id(2)] = record(2, 3, epoch=9)
    assert core._components.records.about(successor) == core.votes.records[node_id(2)]


def test_a_hard_reset_forgets_the_votes_of_the_former_cluster():
    core = make_core(write_acks=1)

    def join(primary):
        add_member(core, primary, slots=range(100), epoch=1)
        core.execute(core.now_ms, AddSlots(tuple(range(100, 16384))))

    join(1)
    add_member(core, 2, of=1)
    request = bus.VoteRequest(node_id(2), 9, 9, 1, (1 << 100) - 1, True)
    assert sent(deliver(core, 2, request), bus.Vote)
    core.execute(core.now_ms, Reset(hard=True, keys=0))

    join(3)
    primary_id = node_id(3)
    proposal = bus.InSync(primary_id, 1, SyncRecord(primary_id, 1, 1, 0, (primary_id,)))
    [ack] = sent(deliver(core, 3, proposal), bus.InSyncAck)
    assert ack.message.stored
