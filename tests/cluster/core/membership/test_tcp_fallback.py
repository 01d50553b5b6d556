from __future__ import annotations

from starling.cluster.core.core import Core
from starling.cluster.core.effects import Address, Effect, Trace
from starling.cluster.core.membership.tcp_fallback import LOST_MAX, TRY_PERIOD_MS
from starling.protocol.gossip import messages as bus
from starling.protocol.gossip.messages import MemberFact
from tests.cluster.core.single_core import introduce, make_core, node_id, rumor, sent, tell


class Filtered:
    """A core, and a member that gets what goes by links, and datagrams only if `passes`; nothing if
    `is_deaf`."""

    def __init__(self) -> None:
        self.core = make_core()
        self.passes = False
        self.is_deaf = False
        self.logged: list[str] = []
        introduce(self.core, 1)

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
            if (send.reliable or self.passes) and not self.is_deaf:
                assert isinstance(send.message, bus.Probe)
                answer = bus.Ack(node_id(1), 0, send.message.number, core.view_hash, 0, 0, False)
                core.receive(core.now_ms, send.to._replace(by_link=send.reliable), answer)
                self._answer(core.take_effects())


def test_who_answers_by_links_only_is_written_to_by_links_until_a_datagram_gets_through() -> None:
    member = Filtered()
    member.run(3000)
    assert member.core.by_link == {node_id(1)}
    assert not member.core.peers[node_id(1)].suspected
    member.run(2 * TRY_PERIOD_MS)
    assert len(member.logged) == 1
    member.passes = True
    member.run(TRY_PERIOD_MS + 2000)
    assert not member.core.by_link
    assert member.logged[1:] == ["Datagrams (UDP) reach all nodes again."]


def test_who_defends_itself_is_asked_by_a_link_again() -> None:
    """Its first answer by a link is lost, and others tell of it in time that it is there."""
    member = Filtered()
    member.is_deaf = True
    member.run(1200)
    assert member.core.peers[node_id(1)].suspected
    member.is_deaf = False
    for incarnation in range(2, 5):
        tell(member.core, 1, rumor(1, MemberFact(node_id(1), incarnation, "10.0.0.1", 7101, 17101)))
        assert not member.core.peers[node_id(1)].suspected
        member.run(950)
    assert member.core.by_link == {node_id(1)}


def test_a_datagram_that_is_lost_now_and_then_changes_nothing() -> None:
    member = Filtered()
    member.passes = True
    datagrams = member.core._prober._datagrams
    peer = member.core.peers[node_id(1)]
    for number in range(10):
        for _ in range(LOST_MAX - 1):
            datagrams.sent_by_link(peer, number)
            assert datagrams.answered(peer, number)
        assert not datagrams.answered(peer, 1000 + number)
    assert not member.core.by_link


def test_what_comes_by_a_link_is_answered_by_a_link() -> None:
    core: Core = make_core()
    address = introduce(core, 1)
    for by_link in (True, False):
        probe = bus.Probe(node_id(1), 0, 7, core.view_hash, 0, 0)
        core.receive(core.now_ms, Address(*address[:2], by_link), probe)
        assert [send.reliable for send in sent(core.take_effects(), bus.Ack)] == [by_link]


def test_a_member_that_is_forgotten_is_no_longer_counted() -> None:
    member = Filtered()
    member.run(3000)
    member.core._forgotten(node_id(1))
    assert not member.core.by_link
