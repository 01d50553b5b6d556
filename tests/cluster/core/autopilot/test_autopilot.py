"""Tests for the rules that a single node applies to the autopilot's messages."""

from __future__ import annotations

from dataclasses import replace

import pytest

from starling.cluster.core import nodes_format
from starling.cluster.core.admin_commands import AddSlots, Replicate
from starling.cluster.core.autopilot import config_rules
from starling.cluster.core.coordination.timing import COORDINATOR_LEASE_MS
from starling.cluster.core.data.autopilot_io import NodeStatus
from starling.cluster.core.effects import Persist, Send
from starling.protocol.gossip.autopilot_messages import (
    Outcome,
    Poll,
    Report,
    Request,
    StepCommand,
    TermReply,
    TermRequest,
    Witness,
)
from starling.protocol.gossip.autopilot_state import (
    KEEP,
    NO_RECORD,
    NO_SHAPE,
    Change,
    ChangeKind,
    ClusterConfig,
    Progress,
    Record,
    Shape,
    Step,
    StepKind,
)
from starling.protocol.gossip.messages import COUNTER_MAX, VERSION_MAX, Vote, VoteRequest
from starling.protocol.gossip.usage import Usage
from starling.protocol.spread import DatedSpread
from tests.cluster.core.single_core import add_member, deliver, execute, make_core, node_id, pass_time, sent

CONFIG = ClusterConfig(1, "c" * 40, Shape(3, 1))
HUGE = VERSION_MAX - 1


def member(**settings):
    """Returns a node without slots that knows the primaries 1 and 2."""
    core = make_core(**settings)
    add_member(core, 1, slots=range(5000), epoch=1)
    add_member(core, 2, slots=range(5000, 10000), epoch=2)
    return core


def voter(**settings):
    core = member(node_timeout_ms=60_000, **settings)
    execute(core, AddSlots(tuple(range(10000, 16384))))
    return core


def poll(core, term, record=None, number=1):
    return deliver(core, number, Poll(node_id(number), 0, term, core.now_ms, 1, Progress(), record, CONFIG))


def command(core, step, request=Request.RUN, *, term=1, age_ms=0):
    """Delivers a step, and returns the node's result for it."""
    poll(core, 1)
    deliver(core, 1, StepCommand(node_id(1), 0, term, step, request, core.now_ms - age_ms))
    return sent(poll(core, 1), Report)[0].message.condition.step


def attach(core, number=5):
    return Step(StepKind.ATTACH, core.me.node_id, node_id(2), number=number)


def restarted(core):
    return make_core(core.now_ms, nodes_format.saved_text(core.state))


def test_a_term_is_promised_once_and_on_disk_before_the_reply():
    core = voter()
    first, reply = [
        each for each in deliver(core, 1, TermRequest(node_id(1), 0, 7)) if isinstance(each, Persist | Send)
    ]
    assert first.durable
    assert (reply.message.term, reply.message.record) == (7, NO_RECORD)
    assert sent(deliver(core, 2, TermRequest(node_id(2), 0, 7)), TermReply)[0].message.record is None
    assert restarted(core).autopilot.term == 7


def test_a_voter_that_hears_the_coordinator_ignores_other_candidates():
    core = voter()
    poll(core, 1)
    assert not sent(deliver(core, 2, TermRequest(node_id(2), 0, 2)), TermReply)
    core.tick(core.now_ms + COORDINATOR_LEASE_MS)
    assert sent(deliver(core, 2, TermRequest(node_id(2), 0, 2)), TermReply)


def test_a_record_of_an_earlier_term_is_not_stored():
    core = voter()
    deliver(core, 2, TermRequest(node_id(2), 0, 2))
    [report] = sent(poll(core, 1, Record(1, 9, CONFIG)), Report)
    assert report.message.term == 2
    assert core.autopilot.record == NO_RECORD


def test_a_huge_term_is_ignored():
    core = voter()
    deliver(core, 1, TermRequest(node_id(1), 0, HUGE))
    assert core.autopilot.term == 0


@pytest.mark.parametrize(
    "record", [Record(HUGE, 1), Record(1, HUGE), Record(1, 1, replace(CONFIG, revision=HUGE))]
)
def test_a_record_with_a_huge_counter_is_ignored(record):
    core = voter()
    poll(core, 1, record)
    assert core.autopilot.record == NO_RECORD
    assert core.autopilot.screened(Vote(node_id(1), 0, 1, (), (), 1, record)) == Vote(node_id(1), 0, 1)


def test_a_huge_step_number_does_not_block_later_steps():
    core = member()
    command(core, attach(core, number=HUGE), Request.CANCEL)
    assert command(core, attach(core)).outcome is Outcome.DONE


def test_a_node_catches_up_with_a_term_that_was_pushed_to_the_limit():
    core = voter()
    poll(core, COUNTER_MAX + 1)
    assert core.autopilot.term == COUNTER_MAX + 1


def test_a_poll_from_the_far_future_blocks_others_for_one_lease():
    core = voter()
    deliver(core, 1, Poll(node_id(1), 0, 1, HUGE, 1, Progress(), None, None))
    assert not sent(poll(core, 1), Report)
    core.tick(core.now_ms + COORDINATOR_LEASE_MS)
    assert sent(poll(core, 1), Report)


@pytest.mark.parametrize("flaw", ["none", "other voters", "we may be replaced"])
def test_a_promise_counts_only_from_a_node_with_the_same_voters(flaw):
    core = voter(shards=3)
    term = sent(pass_time(core, 1000), TermRequest)[0].message.term
    witness = core.autopilot._witnesses.witness()
    witness = {
        "none": witness,
        "other voters": Witness(witness.voters ^ 1),
        "we may be replaced": replace(witness, voted_out=(core.me.node_id,)),
    }[flaw]
    inherited = Record(0, 4, CONFIG, Step(StepKind.REMOVE, node_id(9), number=4))
    deliver(core, 1, TermReply(node_id(1), 0, term, inherited, witness))
    assert core.autopilot.is_coordinator == (flaw == "none")
    assert core.autopilot.record == (
        replace(inherited, term=term, spread=DatedSpread(term)) if flaw == "none" else NO_RECORD
    )


def test_a_step_runs_once_even_across_a_restart():
    core = member()
    assert command(core, attach(core)).outcome is Outcome.DONE
    assert core.me.primary_id == node_id(2)
    assert restarted(core).management.saved.last_step == 5


@pytest.mark.parametrize(("term", "age_ms"), [(0, 0), (1, COORDINATOR_LEASE_MS + 1), (1, -1)])
def test_a_command_of_an_earlier_term_or_from_long_ago_is_ignored(term, age_ms):
    core = member()
    assert command(core, attach(core), term=term, age_ms=age_ms).number == 0
    assert not core.me.is_replica


def test_a_cancelled_step_never_starts():
    core = member()
    assert command(core, attach(core), Request.CANCEL).outcome is Outcome.FAILED
    command(core, attach(core))
    command(core, attach(core, number=4))
    assert not core.me.is_replica


def test_a_node_with_keys_or_slots_is_not_attached():
    core = member()
    core.execute(core.now_ms, NodeStatus(Usage(keys=1)))
    assert command(core, attach(core)).error == "the node has keys"
    core = voter()
    assert command(core, attach(core)).error == "the node is not a spare"


def test_a_replica_is_not_released_without_its_primarys_approval():
    core = member()
    core.execute(core.now_ms, Replicate(node_id(2), 0))
    step = Step(StepKind.RELEASE, core.me.node_id, node_id(2), number=5)
    assert command(core, step).error == "its shard may need its data"
    assert command(core, replace(step, number=6), Request.RUN_APPROVED).outcome is Outcome.DONE
    assert not core.me.is_replica
    assert core.members.shard_id(core.me) != node_id(2)


@pytest.mark.parametrize(("synced", "outcome"), [((3,), Outcome.FAILED), ((3, 4), Outcome.DONE)])
def test_a_primary_approves_a_release_only_if_another_replica_is_in_sync(synced, outcome):
    core = voter()
    for number in (3, 4):
        add_member(core, number, of=int(core.me.node_id, 16))
    core.execute(core.now_ms, NodeStatus(synced_replicas=tuple(map(node_id, synced))))
    step = Step(StepKind.RELEASE, node_id(3), core.me.node_id, number=1)
    assert command(core, step, Request.APPROVE).outcome is outcome


@pytest.mark.parametrize(("removed", "votes"), [(3, 0), (4, 1)])
def test_a_member_that_is_being_removed_gets_no_failover_vote(removed, votes):
    core = voter()
    add_member(core, 3, of=2)
    record = Record(1, 1, CONFIG, Step(StepKind.REMOVE, node_id(removed), number=1))
    poll(core, 1, record)
    request = VoteRequest(node_id(3), 9, 9, 2, core.peers[node_id(2)].owned, True)
    granted = [each.message for each in sent(deliver(core, 3, request), Vote)]
    assert [(each.coordinator_term, each.coordinator_record) for each in granted] == [(1, record)] * votes


@pytest.mark.parametrize("text", ["*", "AAAA", "/" * 200])
def test_a_damaged_autopilot_variable_is_reported(text):
    saved = nodes_format.saved_text(make_core().state).replace(" end 1", f" autopilot {text} end 1")
    with pytest.raises(nodes_format.CorruptNodesConf, match="bad autopilot"):
        nodes_format.parse(saved)


def test_directives_that_nodes_had_at_a_scale_command_never_undo_it():
    five, four = Shape(5, 1), Shape(4, 1)
    config = ClusterConfig(shape=four, configured=(five,))
    config = config_rules.with_change(config, Change(ChangeKind.SHAPE, Shape(3, 1, 6)), [four, five])
    config = config_rules.with_directives(config, [four, four])
    assert config.shape == Shape(3, 1, 6)
    assert config_rules.with_directives(config, [Shape(3, 1)]).shape == Shape(3, 1, 6)
    assert config_rules.with_directives(config, [five, four]) == config
    assert config_rules.with_directives(config, [five, five]).shape == five


def test_each_part_of_the_shape_follows_its_own_directive():
    config = ClusterConfig(shape=Shape(3, 1), configured=(Shape(3, 1),))
    config = config_rules.with_change(config, Change(ChangeKind.SHAPE, Shape(5, KEEP, KEEP)), [Shape(3, 1)])
    for files, expected in [
        ([Shape(3, 2), Shape(3, 1)], Shape(5, 1)),
        ([Shape(3, 2), Shape(6, 2)], Shape(5, 2)),
        ([Shape(3, 2)], Shape(5, 2)),
        ([Shape(4, 2)], Shape(4, 2)),
    ]:
        config = config_rules.with_directives(config, files)
        assert config.shape == expected
    config = config_rules.with_change(config, Change(ChangeKind.SHAPE, Shape(KEEP, 1, KEEP)), [Shape(4, 2)])
    assert config_rules.with_directives(config, [Shape(3, 2)]).shape == Shape(3, 1)


def test_the_first_files_of_a_grown_cluster_never_shrink_it():
    one = Shape(1, 2)
    config = config_rules.first_config(ClusterConfig(), [one, Shape(3, 1), Shape(3, 1)], is_sharded=False)
    assert config.shape == one
    config = config_rules.with_change(config, Change(ChangeKind.SHAPE, Shape(3, 1)), [one])
    for files in (one, Shape(3, 1), Shape(1, 1)):
        config = config_rules.with_directives(config, [files])
        assert config.shape == Shape(3, 1)


def test_a_member_without_the_directives_does_not_keep_the_autopilot_on_for_good():
    mixed = [Shape(3, 1), NO_SHAPE]
    founded = config_rules.first_config(ClusterConfig(), mixed, is_sharded=True)
    scaled = config_rules.with_change(CONFIG, Change(ChangeKind.SHAPE, Shape(4, 1)), mixed)
    for config in (founded, scaled):
        assert config_rules.with_directives(config, [NO_SHAPE] * 2).shape == NO_SHAPE


@pytest.mark.parametrize(("primary", "outcome"), [(2, Outcome.DONE), (1, Outcome.FAILED)])
def test_attaching_a_replica_succeeds_only_for_the_primary_that_it_has(primary, outcome):
    core = member()
    core.execute(core.now_ms, Replicate(node_id(primary), 0))
    assert command(core, attach(core)).outcome is outcome
    assert core.me.primary_id == node_id(primary)
