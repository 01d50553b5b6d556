"""Tests that a key-by-key reshard does not cost every node a gossip round and a file write for each slot."""

from dataclasses import replace

from starling.cluster.core.admin_commands import AddSlots, SetSlotNode
from starling.cluster.core.effects import Address, Persist
from starling.cluster.core.gossip.claim_bursts import HOLD_MS
from starling.cluster.core.state.outbox import SLOT_SAVE_DELAY_MS
from starling.protocol.gossip import slotset
from starling.protocol.gossip.messages import ClaimFact, MemberFact, Rumor, Rumors
from tests.cluster.core.single_core import add_member, make_core, node_id, sent, tick

STEP_MS = 20


def effects_of(core, commands, then_ms):
    """Runs one command every STEP_MS, waits, and returns all effects."""
    core.take_effects()
    effects = []
    for command in [*commands, *[None] * (then_ms // STEP_MS)]:
        if command is not None:
            core.execute(core.now_ms, command)
        effects += tick(core, STEP_MS)
    return effects


def test_a_claim_that_gains_a_slot_is_never_held_back():
    core = make_core()
    core.settings.node_timeout_ms = 15_000
    add_member(core, 1, slots=range(100, 200), epoch=4)
    effects = effects_of(core, [AddSlots((slot,)) for slot in range(50)], HOLD_MS)
    facts = [rumor.fact for each in sent(effects, Rumors) for rumor in each.message.rumors]
    claims = {fact.slots for fact in facts if isinstance(fact, ClaimFact) and fact.node_id == core.me.node_id}
    assert core.me.claims in claims
    assert len(claims) == 50


def test_slots_that_move_between_other_nodes_share_a_write():
    core = make_core()
    add_member(core, 1, slots=range(100), epoch=4)
    add_member(core, 2, slots=range(100, 200), epoch=5)
    effects_of(core, [], SLOT_SAVE_DELAY_MS)
    effects = effects_of(core, [SetSlotNode((slot,), node_id(2)) for slot in range(10)], SLOT_SAVE_DELAY_MS)
    assert sum(isinstance(each, Persist) for each in effects) == 1


def kinds_sent(core, node):
    """Returns the kinds of facts about `node` in each queued message of rumors."""
    batches = [each.message.rumors for each in sent(core.take_effects(), Rumors)]
    kinds = [{type(rumor.fact) for rumor in batch if rumor.fact.node_id == node} for batch in batches]
    return [each for each in kinds if each]


def test_a_claim_that_needs_tcp_shares_its_message_with_the_member_fact():
    core = make_core()
    add_member(core, 1, slots=range(1), epoch=4)
    core.execute(core.now_ms, AddSlots(tuple(range(2, 16384, 2))))
    assert kinds_sent(core, core.me.node_id) == [{ClaimFact, MemberFact}]


def test_a_forwarder_forwards_such_a_claim_and_member_fact_together():
    core = make_core()
    add_member(core, 1, slots=range(1), epoch=4)
    add_member(core, 2, slots=range(1, 2), epoch=5)
    author = core.peers[node_id(1)]
    claim = replace(author.claim_fact(), version=99, slots=slotset.from_slots(range(0, 16384, 2)))
    rumors = Rumor(claim), Rumor(replace(author.member_fact(), incarnation=99))
    core.receive(core.now_ms, Address(author.host, author.bus_port), Rumors(author.node_id, 5, 1, rumors))
    assert kinds_sent(core, author.node_id) == [{ClaimFact, MemberFact}]
