"""Tests that an encrypted message reaches only the member for which it is meant, however it is routed."""

from __future__ import annotations

import pytest

from starling.cluster.core.effects import Address
from starling.cluster.node.bus.bus import REDIAL_MS
from starling.protocol.gossip.envelope import ENCRYPTED_DATAGRAM, KEY_ID_END, UNKNOWN_KEY
from starling.protocol.gossip.messages import (
    Ack,
    EpochGrant,
    InSyncAck,
    OwnerConfirmed,
    Probe,
    RumorAcks,
    Rumors,
    Vote,
)
from tests.cluster.node.bus.bus_pair import BUS_PORT, FIRST, IDS, SECOND, BusPair, probe
from tests.cluster.node.simulated import formed_cluster

SECRET = ("a-secret-of-16-characters",)
VOTER, MEANT, OTHER = *IDS, "c" * 40
THIRD = Address("10.0.0.3", BUS_PORT)
VOTE = Vote(VOTER, 5, 5)


class Redirected(BusPair):
    """Three buses. While `is_redirected` is set, the third gets the traffic for the second."""

    def __init__(self):
        super().__init__(SECRET, SECRET)
        self.got.append([])
        self.buses.append(self._start(2, 0, SECRET)[1])
        for bus, node_id in zip(self.buses, (VOTER, MEANT, OTHER), strict=True):
            bus.identify(node_id)
        self.is_redirected = True
        self.last_datagram = b""
        send, connect = self.network.send_datagram, self.network.connect

        def send_datagram(data, source, target):
            self.last_datagram = data
            send(data, source, self._route(target))

        self.network.send_datagram = send_datagram
        self.network.connect = lambda owner, target, *rest: connect(owner, self._route(target), *rest)

    def _route(self, target):
        return THIRD[:2] if self.is_redirected and target == SECOND[:2] else target

    def send(self, message, *, reliable=False, receiver=MEANT):
        self.buses[0].send(SECOND, message, reliable=reliable, receiver=receiver)
        self.simulation.run_for(50)

    def messages(self, index):
        return [message for _, message in self.got[index]]


@pytest.mark.parametrize("reliable", [False, True])
@pytest.mark.parametrize(
    "message",
    [
        VOTE,
        Ack(VOTER, 5, 1, 0, 0, 0, False),
        EpochGrant(VOTER, 5, 6, ()),
        InSyncAck(VOTER, 5, 1, 1, True, 0, ()),
        OwnerConfirmed(VOTER, 5, OTHER, 1, ()),
    ],
    ids=lambda message: message.kind,
)
def test_a_redirected_answer_reaches_no_other_node(message, reliable):
    net = Redirected()
    for _ in range(3):
        net.send(message, reliable=reliable)
    assert net.messages(2) == []
    assert net.buses[0].stats.frames_misdirected == 3
    net.is_redirected = False
    net.simulation.run_for(REDIAL_MS)
    net.send(message, reliable=reliable)
    assert net.messages(1) == [message]


def test_a_forged_notice_does_not_get_a_vote_sent_again_to_another_candidate():
    net = Redirected()
    net.is_redirected = False
    net.send(probe())
    net.send(VOTE)
    net.is_redirected = True
    notice = UNKNOWN_KEY + net.last_datagram[len(ENCRYPTED_DATAGRAM) : KEY_ID_END]
    net.network.send_datagram(notice, SECOND[:2], FIRST[:2])
    net.simulation.run_for(50)
    assert net.buses[0].stats.frames_misdirected == 1
    assert (net.messages(1), net.messages(2)) == ([probe(), VOTE], [])


def test_the_keys_of_a_handshake_that_carried_no_frame_are_usable():
    net = Redirected()
    net.send(VOTE)
    net.buses[0].close_links(*SECOND[:2], to=True, from_=True)
    net.simulation.run_for(50)
    net.send(VOTE, receiver=OTHER)
    assert net.messages(2) == [VOTE]
    assert net.buses[2].stats.unauthenticated == 0


def test_a_probe_reaches_the_node_that_has_the_address_now():
    net = Redirected()
    for number in range(3):
        net.send(probe(number))
    assert net.messages(2) == [probe(number) for number in range(3)]
    assert net.buses[0].stats.datagrams_sent == 2


def test_a_node_with_a_new_id_gets_no_message_for_its_former_id():
    net = Redirected()
    net.is_redirected = False
    net.send(probe())
    net.buses[1].identify("d" * 40)
    net.send(VOTE)
    net.send(VOTE, reliable=True)
    net.send(Vote(VOTER, 6, 6), receiver="d" * 40)
    assert net.messages(1) == [probe(), Vote(VOTER, 6, 6)]


def test_a_peer_that_gives_no_id_can_be_asked_for_its_capabilities():
    net = Redirected()
    net.is_redirected = False
    net.buses[1].identify("")
    query, answer = Rumors(VOTER, 0, 1, ()), RumorAcks(MEANT, 0, 1, 0, ())
    net.send(query)
    net.buses[1].send(FIRST, answer, receiver=VOTER)
    net.simulation.run_for(50)
    assert (net.messages(0), net.messages(1)) == ([answer], [query])


def test_a_node_that_sends_to_itself_rejects_nothing():
    net = Redirected()
    for number in range(3):
        net.buses[0].send(FIRST, probe(number))
        net.simulation.run_for(50)
    assert net.messages(0) == [probe(number) for number in range(3)]
    assert net.buses[0].stats.unauthenticated == 0


@pytest.mark.slow
def test_a_running_cluster_names_the_receiver_of_every_answer():
    cluster = formed_cluster(
        6, primaries=3, cluster_node_timeout="1000", cluster_secret=SECRET[0], cluster_write_acks="1"
    )
    cluster.until(lambda: all(host.node.server.replica_side.link_up for host in cluster.hosts[3:]), 20_000)
    named, unnamed = set(), set()
    for host in cluster.hosts:
        assert host.call("CONFIG", "SET", "cluster-shards", "3") == b"OK"

        def watched(to, message, *, send=host.node.cluster.bus.send, **how):
            (named if how["receiver"] else unnamed).add(type(message))
            send(to, message, **how)

        host.node.cluster.bus.send = watched
    cluster.simulation.run_for(5000)
    cluster.hosts[0].crash()
    cluster.until(lambda: cluster.hosts[3].node.core.agreed_in_sync is not None, 10_000)
    assert {Vote, Ack, InSyncAck} <= named
    assert any("autopilot" in kind.__module__ for kind in named)
    assert unnamed <= {Probe, Rumors}


def test_a_node_that_was_reset_can_join_again():
    cluster = formed_cluster(4, primaries=3, cluster_node_timeout="1000", cluster_secret=SECRET[0])
    first, last = cluster.hosts[0], cluster.hosts[3]
    assert last.call("CLUSTER", "RESET", "HARD") == b"OK"
    assert last.call("CLUSTER", "MEET", first.host, "7000") == b"OK"
    cluster.until(lambda: len(last.node.core.members.ids) == 5 and last.node.core.is_ok, 2000)
