from __future__ import annotations

from starling.cluster.core.core import Core
from starling.cluster.core.effects import Address, Effect, Trace
from starling.cluster.core.membership.tcp_fallback import LOST_MAX, TRY_PERIOD_MS
from starling.protocol.gossip import messages as bus
from starling.protocol.gossip.messages import MemberFact
from tests.cluster.core.single_core import ack_of, add_member, deliver, make_core, node_id, rumor, sent


class FirewalledMember:
    """The node under test and one fake member, with a firewall between them that blocks UDP.

    Setting `allows_udp` lets UDP through. Setting `ignores_tcp` makes the member answer no probe at all.
    """

    def __init__(self) -> None:
        self.core = make_core()
        self.allows_udp = False
        self.ignores_tcp = False
        self.logged: list[str] = []
        add_member(self.core, 1)

    def run(self, duration_ms: int) -> None:
        end_ms = self.core.now_ms + duration_ms
        while (deadline_ms := self.core.deadline_ms() or end_ms) < end_ms:
            self.core.tick(deadline_ms)
            self._answer(self.core.take_effects())

    def _answer(self, effects: list[Effect]) -> None:
        core = self.core
        self.logged += [
            effect.text for effect in effects if isinstance(effect, Trace) and "UDP" in effect.text
        ]
        for send in sent(effects, bus.Probe):
            if (send.reliable or self.allows_udp) and not self.ignores_tcp:
                core.receive(core.now_ms, send.to._replace(by_link=send.reliable), ack_of(core, send))
                self._answer(core.take_effects())


def test_a_member_that_answers_only_over_tcp_uses_tcp_until_udp_works_again() -> None:
    member = FirewalledMember()
    member.run(3000)
    assert member.core.outbox.by_link == {node_id(1)}
    assert not member.core.peers[node_id(1)].suspected
    member.run(2 * TRY_PERIOD_MS)
    assert len(member.logged) == 1
    member.allows_udp = True
    member.run(TRY_PERIOD_MS + 2000)
    assert not member.core.outbox.by_link
    assert member.logged[1:] == ["Datagrams (UDP) reach all nodes again."]


def test_tcp_is_tried_again_after_a_member_refutes_its_suspicion() -> None:
    """The member's first ack over TCP is lost, so it becomes PFAIL, and only gossip shows that it is alive.
    The node must then try TCP again.
    """
    member = FirewalledMember()
    member.ignores_tcp = True
    member.run(1200)
    assert member.core.peers[node_id(1)].suspected
    member.ignores_tcp = False
    for incarnation in range(2, 5):
        deliver(member.core, 1, rumor(1, MemberFact(node_id(1), incarnation, "10.0.0.1", 7101, 17101)))
        assert not member.core.peers[node_id(1)].suspected
        member.run(950)
    assert member.core.outbox.by_link == {node_id(1)}


def test_occasional_datagram_loss_does_not_trigger_the_fallback() -> None:
    member = FirewalledMember()
    member.allows_udp = True
    fallback = member.core._components.prober._tcp_fallback
    peer = member.core.peers[node_id(1)]
    for number in range(10):
        for _ in range(LOST_MAX - 1):
            fallback.sent_by_link(peer, number)
            assert fallback.answered(peer, number)
        assert not fallback.answered(peer, 1000 + number)
    assert not member.core.outbox.by_link


def test_a_message_received_over_tcp_is_answered_over_tcp() -> None:
    core: Core = make_core()
    address = add_member(core, 1)
    for by_link in (True, False):
        probe = bus.Probe(node_id(1), 0, 7, core.members.view_hash, 0, 0)
        core.receive(core.now_ms, Address(*address[:2], by_link), probe)
        assert [send.reliable for send in sent(core.take_effects(), bus.Ack)] == [by_link]


def test_a_forgotten_member_is_removed_from_the_fallback_set() -> None:
    member = FirewalledMember()
    member.run(3000)
    member.core._components._forgotten(node_id(1))
    assert not member.core.outbox.by_link
