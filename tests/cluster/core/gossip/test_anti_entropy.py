from __future__ import annotations

import pytest

from starling.cluster.core.admin_commands import Forget
from starling.cluster.core.core import Core
from starling.cluster.core.effects import Send
from starling.cluster.core.gossip import anti_entropy
from starling.protocol.gossip import messages as bus
from starling.protocol.gossip.codec import fact_bytes
from tests.cluster.core.recorded import formed, loaded
from tests.cluster.core.single_core import (
    add_member,
    beside_two_primaries,
    deliver,
    make_core,
    node_id,
    rumor,
    sent,
)

pytestmark = pytest.mark.slow


def probe(view: int) -> bus.Probe:
    return bus.Probe(node_id(1), 0, 1, view, 0, 0)


def differ(core: Core, number: int = 1) -> list[Send]:
    """After 250 ms, delivers a probe whose hash of the cluster view differs from that of the node under test.

    Returns the requests to reconcile views that the node sends in response.
    """
    core.state.env.now_ms += 250
    return sent(deliver(core, number, probe(core.members.view_hash ^ 1)), bus.ViewRequest)


def test_only_a_lasting_mismatch_starts_an_exchange() -> None:
    core = make_core(members=1)
    assert not differ(core)
    assert not sent(deliver(core, 1, probe(core.members.view_hash)), bus.ViewRequest)
    assert not differ(core)
    assert not sent(deliver(core, 1, probe(core.members.view_hash ^ 1)), bus.ViewRequest)
    (request,) = differ(core)
    assert request.reliable


def test_a_matching_neighbor_does_not_hide_mismatches_with_others() -> None:
    core = make_core(members=3)
    assert not differ(core, 1)
    assert not sent(deliver(core, 2, probe(core.members.view_hash ^ 1)), bus.ViewRequest)
    assert not sent(deliver(core, 3, probe(core.members.view_hash)), bus.ViewRequest)
    assert differ(core, 1)


def test_mismatches_with_different_members_add_up() -> None:
    core = make_core(members=3)
    assert not differ(core, 1)
    assert differ(core, 2)


def test_exchanges_are_rate_limited() -> None:
    core = make_core(members=1)
    pulls = 0
    for _ in range(1000):
        core.state.env.now_ms += 1
        pulls += len(sent(deliver(core, 1, probe(core.members.view_hash ^ 1)), bus.ViewRequest))
    assert 2 <= pulls <= 5


def test_a_reply_has_only_the_differing_parts_with_member_facts_first() -> None:
    core = beside_two_primaries()
    far = f"{0xF << 156:040x}"
    deliver(core, 1, rumor(1, bus.MemberFact(far, 1, "10.0.0.1", 7999, 17999)))
    deliver(core, 1, rumor(1, bus.FailFact(node_id(2), 1, 2, 1, 0b11)))
    own, *others = core.members.view.parts(16)
    (answer,) = sent(deliver(core, 1, bus.ViewRequest(node_id(1), 0, (own ^ 1, *others), False)), bus.View)
    view = answer.message
    assert (view.count, view.parts, view.more) == (16, (0,), False)
    kinds = [type(fact) for fact in view.facts]
    member_count = len(kinds) // 2
    assert kinds == [bus.MemberFact] * member_count + [bus.ClaimFact] * member_count + [bus.FailFact]
    assert far not in {fact.node_id for fact in view.facts}


def test_a_reply_is_answered_with_our_newer_facts() -> None:
    core = make_core()
    add_member(core, 1, slots=range(10), epoch=1)
    add_member(core, 2)
    newer = bus.MemberFact(node_id(2), 9, "10.0.0.1", 7102, 17102)
    claim = core.peers[node_id(2)].claim_fact()
    mine: list[bus.Fact] = [core.me.member_fact(), core.me.claim_fact()]
    first: list[bus.Fact] = [core.peers[node_id(1)].member_fact()]
    (answer,) = sent(
        deliver(core, 1, bus.View(node_id(1), 0, (newer, claim, *mine, *first), 1, (0,), False, False)),
        bus.View,
    )
    assert core.peers[node_id(2)].incarnation == 9
    assert answer.message.facts == (core.peers[node_id(1)].claim_fact(),)
    assert answer.message.count == 0
    assert not deliver(core, 1, bus.View(node_id(1), 0, (newer,), 0, (), False, False))


@pytest.mark.parametrize("parts", [(0, 0), (1,)])
def test_a_reply_with_repeated_or_invalid_parts_is_not_answered(parts: tuple[int, ...]) -> None:
    core = make_core(members=1)
    assert not deliver(core, 1, bus.View(node_id(1), 0, (), 1, parts, False, False))


@pytest.mark.parametrize("count", [0, 3, 2048])
def test_an_invalid_number_of_parts_is_not_answered(count: int) -> None:
    core = make_core(members=1)
    assert not deliver(core, 1, bus.ViewRequest(node_id(1), 0, (1,) * count, False))
    assert not deliver(core, 1, bus.View(node_id(1), 0, (), count, (5000,), True, False))


def test_a_large_difference_is_sent_in_several_replies(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(anti_entropy, "ANSWER_BYTES_MAX", 2000)
    cluster = loaded(60, run_ms=1000)
    names = sorted(cluster.nodes)
    cluster.split(set(names[:30]), set(names[30:]))
    for name in names:
        cluster.core(name)._components.announcer.member()
        cluster.core(name)._components.gossip.clear()
    cluster.run(100)
    cluster.heal()
    cluster.sent.clear()
    cluster.core(names[0])._components.anti_entropy.pull(cluster.core(names[0]).members.others[-1])
    cluster.run(50)
    views = cluster.messages(bus.View)
    assert sum(view.more for view in views) >= 3
    assert all(sum(map(fact_bytes, view.facts)) < 6000 for view in views)


def test_views_converge_even_if_every_rumor_is_lost() -> None:
    cluster = formed(3, 1, seed=3, run_ms=2000)
    for name in ("n3", "n4", "n5", "n6"):
        cluster.cut("n1", name)
    cluster.run_admin("n1", Forget(cluster.id("n6")))
    cluster.core("n1")._components.announcer.claim()
    cluster.core("n1")._components.gossip.clear()
    cluster.heal()
    cluster.kill("n6")
    cluster.until(cluster.agree, 5000)
    assert {len(each.core.members.others) for each in cluster.running()} == {4}


def test_views_converge_after_a_partition_whose_sides_marked_each_other_fail() -> None:
    for seed in range(6):
        cluster = formed(6, 1, seed=seed, loss=0.02, run_ms=1000)
        names = sorted(cluster.nodes)
        cluster.split(set(names[:7]), set(names[7:]))
        cluster.run(8000)
        cluster.heal()
        assert cluster.until(cluster.agree, 6000) < 6000


def known(core: Core, *numbers: int) -> tuple[bus.Fact, ...]:
    """Returns the address and slot records that the node under test holds for itself and for these
    members.
    """
    peers = [core.me, *(core.peers[node_id(number)] for number in numbers)]
    return tuple(fact for peer in peers for fact in (peer.member_fact(), peer.claim_fact()))


def test_remaining_parts_are_requested_while_exchanges_bring_new_facts() -> None:
    core = make_core(members=2)
    nothing_new = bus.View(node_id(1), 0, known(core, 1, 2), 1, (0,), True, False)
    assert not deliver(core, 1, nothing_new)
    lacks_a_member = bus.View(node_id(1), 0, known(core, 1), 1, (0,), True, False)
    effects = deliver(core, 1, lacks_a_member)
    assert sent(effects, bus.View)
    assert sent(effects, bus.ViewRequest)
    newer = bus.MemberFact(node_id(2), 9, "10.0.0.1", 7102, 17102)
    facts = (newer, core.peers[node_id(2)].claim_fact(), *known(core, 1))
    effects = deliver(core, 1, bus.View(node_id(1), 0, facts, 1, (0,), True, False))
    assert sent(effects, bus.ViewRequest)
    assert not sent(effects, bus.View)


@pytest.mark.parametrize("spread", [False, True])
def test_new_facts_are_gossiped_only_after_a_handshake(spread: bool) -> None:
    core = make_core(members=2)
    newer = bus.MemberFact(node_id(2), 9, "10.0.0.1", 7102, 17102)
    add_member(core, 3)
    effects = deliver(core, 1, bus.View(node_id(1), 0, (newer,), 0, (), False, spread))
    assert {send.to.port for send in sent(effects, bus.Rumors)} == ({17103} if spread else set())


def test_a_lone_joiner_does_not_gossip_the_clusters_own_facts_back() -> None:
    core = make_core(members=2)
    newcomer = bus.MemberFact(node_id(3), 1, "10.0.0.1", 7103, 17103)
    answer = bus.View(node_id(1), 0, (newcomer, *known(core, 1, 2)), 1, (0,), False, True)
    assert not sent(deliver(core, 1, answer), bus.Rumors)
    newer = bus.MemberFact(node_id(3), 2, "10.0.0.1", 7103, 17103)
    lacks_another = bus.View(node_id(1), 0, (newer, *known(core, 1)), 1, (0,), False, True)
    assert sent(deliver(core, 1, lacks_another), bus.Rumors)


def test_the_other_node_is_asked_to_gossip_only_if_it_sent_new_facts() -> None:
    core = make_core(members=2)
    for facts, asks_to_gossip in (
        ((), False),
        ((bus.MemberFact(node_id(3), 1, "10.0.0.1", 7103, 17103),), True),
    ):
        message = bus.View(node_id(1), 0, (*known(core, 1), *facts), 1, (0,), False, True)
        (answer,) = sent(deliver(core, 1, message), bus.View)
        assert answer.message.spread == asks_to_gossip


def test_a_reply_has_at_least_one_part_and_starts_at_a_random_one(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(anti_entropy, "ANSWER_BYTES_MAX", 1)
    core = make_core(members=1)
    for digit in range(1, 16):
        far = f"{digit << 156:040x}"
        deliver(core, 1, rumor(1, bus.MemberFact(far, 1, "10.0.0.1", 7200 + digit, 17200 + digit)))
    parts = set()
    for _ in range(50):
        nothing = bus.ViewRequest(node_id(1), 0, (0,) * 16, False)
        (answer,) = sent(deliver(core, 1, nothing), bus.View)
        assert answer.message.more
        assert answer.message.facts
        (part,) = answer.message.parts
        parts.add(part)
    assert len(parts) > 3


def test_a_lasting_difference_is_reconciled_although_a_replica_keeps_agreeing() -> None:
    core = make_core(members=2)
    effects = []
    for _ in range(6):
        core.tick(core.now_ms + 250)
        for number, view in ((1, 7), (2, core.members.view_hash)):
            effects += deliver(core, number, bus.Probe(node_id(number), 0, 1, view, 0, 0))
    assert sent(effects, bus.ViewRequest)
