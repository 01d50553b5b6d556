"""Tests the rules whose absence loses a write in the model (docs/internals/model.md), on the real core."""

from __future__ import annotations

from dataclasses import replace

import pytest

from starling.cluster.core.admin_commands import FailoverCommand
from starling.cluster.core.core import Core
from starling.cluster.core.nodes_format import saved_text
from starling.protocol.gossip import messages as bus
from starling.protocol.gossip import slotset
from starling.protocol.gossip.codec import decode, encode
from starling.protocol.gossip.voter_messages import VoterState
from tests.cluster.core.failover.elections.cores import SLOTS, ask, candidate, voter
from tests.cluster.core.failover.write_acks.records import (
    R2,
    is_stored,
    primary,
    propose,
    record,
    send_record,
)
from tests.cluster.core.single_core import (
    add_member,
    deliver,
    link_status,
    make_core,
    node_id,
    rumor,
    run,
    sent,
)

SHARD = node_id(1)
VERSION = 7


def adopt(core: Core, *records: bus.SyncRecord, version: int = VERSION) -> None:
    """Delivers the slot owners as a list of voters, and the records that come with it."""
    voters = bus.VoterList(0, version, core.members.primary_ids)
    epoch = max((each.vote_fence for each in records), default=0)
    deliver(core, 2, VoterState(node_id(2), epoch, voters, 0, epoch, (), (), (), records, (), (), 0, None))
    assert core.voters.saved.agreed == voters


def announce(core: Core, number: int, epoch: int, *, of: int = 0) -> None:
    """Makes a member claim the shard's slots, or become a replica of member `of`."""
    version = core.peers[node_id(number)].claim_version + 1
    role = (node_id(of), 0) if of else ("", slotset.from_slots(SLOTS), SHARD)
    deliver(core, number, rumor(number, bus.ClaimFact(node_id(number), version, epoch, *role)))


def listed_voter() -> Core:
    core = voter()
    add_member(core, 4, of=1)
    adopt(core)
    return core


def test_a_record_applies_to_a_successor_that_it_does_not_list() -> None:
    core = listed_voter()
    assert is_stored(send_record(core, 1, record(1, 4)))
    announce(core, 2, 9)
    for number in (3, 4):
        announce(core, number, 0, of=2)
    assert not sent(ask(core, 3, 10, config_epoch=9, force=True), bus.Vote)
    assert sent(ask(core, 4, 11, config_epoch=9, force=True), bus.Vote)


@pytest.mark.parametrize("has_record", [False, True])
def test_an_old_primary_is_not_re_elected_when_a_successor_with_a_record_steps_down(has_record: bool) -> None:
    core = listed_voter()
    core.peers[node_id(1)].failed = False
    announce(core, 2, 9)
    if has_record:
        assert is_stored(send_record(core, 2, record(2, 3, epoch=9)))
    announce(core, 2, 9, of=3)
    assert core.peers[node_id(1)].owned
    assert bool(sent(ask(core, 1, 12, force=True), bus.Vote)) != has_record


@pytest.mark.parametrize("source", ["restart", "list"])
def test_a_fence_binds_an_earlier_winner_after_the_old_primary_has_stepped_down(source: str) -> None:
    core = listed_voter()
    if source == "restart":
        assert sent(ask(core, 3, 10), bus.Vote)
        core = make_core(saved=saved_text(core.state))
    else:
        adopt(core, replace(record(1, 2, 3, fence=10), shard_id=SHARD), version=VERSION + 1)
    announce(core, 2, 9)
    announce(core, 1, 2, of=2)
    run(core, 2 * core.settings.node_timeout_ms)
    assert not is_stored(send_record(core, 2, record(2, 1, epoch=9)))
    announce(core, 3, 10)
    assert is_stored(send_record(core, 3, record(3, 1, epoch=10)))


@pytest.mark.parametrize("fence", [0, 9])
def test_a_record_that_came_with_a_list_is_acked_only_without_a_fence(fence: int) -> None:
    core = listed_voter()
    adopt(core, record(1, 3, fence=fence), version=VERSION + 1)
    assert is_stored(send_record(core, 1, record(1, 3))) == (not fence)


def test_a_vote_is_not_repeated_under_the_next_list() -> None:
    core = listed_voter()
    assert sent(ask(core, 2, 9), bus.Vote)
    adopt(core, version=VERSION + 1)
    assert not sent(ask(core, 2, 9), bus.Vote)
    assert sent(ask(core, 2, 10), bus.Vote)


def ack_record(core: Core) -> None:
    own = core.votes.records[core.me.node_id]
    deliver(core, 4, bus.InSyncAck(node_id(4), 0, own.config_epoch, own.version, True, 0, (), VERSION))


def test_a_re_elected_primary_has_no_in_sync_set_until_that_of_its_new_term_is_agreed() -> None:
    core = primary()
    adopt(core)
    propose(core, R2)
    ack_record(core)
    assert core.agreed_in_sync == (R2,)
    core._components.reelection.start_soon()
    run(core, 1)
    epoch = core.current_epoch
    for number in (4, 5):
        deliver(core, number, bus.Vote(node_id(number), epoch, epoch, voters_version=VERSION))
    run(core, 1)
    assert (core.me.config_epoch, core.agreed_in_sync) == (epoch, None)
    ack_record(core)
    assert core.agreed_in_sync == (R2,)


@pytest.mark.parametrize("fence", [0, 9])
def test_a_primary_counts_its_own_epoch_grant_only_without_a_fence_on_its_shard(fence: int) -> None:
    core = primary()
    adopt(core, replace(record(2, 3, epoch=0, fence=fence), shard_id=core.members.shard_id(core.me)))
    core._components.config_epoch.collided_epoch = core.me.config_epoch
    core.tick(core.now_ms)
    epoch = core.current_epoch
    deliver(core, 4, bus.EpochGrant(node_id(4), epoch, epoch, (), VERSION))
    assert core.me.config_epoch == (1 if fence else epoch)


@pytest.mark.parametrize("knows_reelection", [False, True])
@pytest.mark.parametrize("has_synced", [False, True])
def test_a_replica_that_has_synced_from_an_overtaken_winner_does_not_take_over(
    has_synced: bool, knows_reelection: bool
) -> None:
    core = candidate(write_acks=1)
    adopt(core)
    announce(core, 4, 5)
    core.execute(core.now_ms, link_status(core, 500, has_synced, core.now_ms))
    if knows_reelection:
        announce(core, 1, 6)
    core.execute(core.now_ms, link_status(core, 500, False, core.now_ms))
    core.execute(core.now_ms, FailoverCommand("FORCE"))
    run(core, 1)
    epoch, records = core.current_epoch, (bus.SyncRecord(node_id(1), 6, 1, 0, (core.me.node_id,), SHARD),)
    for number in (2, 3):
        vote = bus.Vote(
            node_id(number), epoch, epoch, records, voters_version=VERSION, shard_record=records[0]
        )
        deliver(core, number, decode(encode(vote)))
    run(core, 400)
    assert core.me.is_replica == has_synced


@pytest.mark.parametrize("source", ["author", "list"])
def test_a_shard_keeps_its_record_when_the_author_leads_another_shard(source: str) -> None:
    core = listed_voter()
    assert is_stored(send_record(core, 1, record(1, 2, 4)))
    announce(core, 2, 9)
    for number in (3, 4):
        announce(core, number, 0, of=2)
    deliver(core, 1, rumor(1, bus.ClaimFact(node_id(1), 99, 10, "", slotset.from_slots([9000]), node_id(8))))
    if source == "author":
        assert is_stored(send_record(core, 1, record(1, 5, epoch=10)))
    else:
        adopt(core, replace(record(1, 5, epoch=10), shard_id=node_id(8)), version=VERSION + 1)
    assert not sent(ask(core, 3, 11, config_epoch=9, force=True), bus.Vote)
    assert sent(ask(core, 4, 12, config_epoch=9, force=True), bus.Vote)
