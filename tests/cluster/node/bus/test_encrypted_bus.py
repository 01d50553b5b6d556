"""Two buses that have secrets."""

from __future__ import annotations

import pytest

from starling.cluster.node.bus.bus import HANDSHAKE_TIMEOUT_MS, HANDSHAKING_LINKS_MAX, NOTICES_MAX
from starling.protocol.gossip.codec import encode
from starling.protocol.gossip.envelope import ENCRYPTED_DATAGRAM, KEY_ID_END, REFUSAL, UNKNOWN_KEY
from starling.tools.sim.nodes.cluster import SimCluster
from tests.cluster.node.bus.bus_pair import FIRST, SECOND, Two, large_view, probe

ONE, OTHER = "one" * 6, "other" * 4


@pytest.mark.parametrize("secret", [ONE, ""])
def test_messages_arrive_as_they_do_without_a_secret(secret: str) -> None:
    """An empty secret is for links that are encrypted already."""
    two = Two((secret,), (secret,))
    assert two.send(probe(1)) == [(FIRST, probe(1))]
    assert two.buses[0].links == 1
    assert two.send(probe(2))[1:] == [(FIRST, probe(2))]
    assert two.buses[0].stats.datagrams_sent == 1
    assert two.send(large_view())[2:] == [(FIRST._replace(by_link=True), large_view())]
    assert two.send(probe(3), reliable=True)[3:] == [(FIRST._replace(by_link=True), probe(3))]
    assert two.buses[0].links == 1
    assert two.buses[0].stats.bytes_sent == two.buses[1].stats.bytes_received
    assert encode(probe(2)) not in two.datagrams[0]


def test_one_link_brings_the_keys_for_both_directions() -> None:
    two = Two((ONE,), (ONE,))
    two.send(probe())
    two.buses[1].send(FIRST, probe(8))
    two.simulation.run_for(50)
    assert two.got[0] == [(SECOND, probe(8))]
    assert [bus.links for bus in two.buses] == [1, 1]
    assert two.buses[1].stats.datagrams_sent == 1


def test_both_may_begin_at_once() -> None:
    two = Two((ONE,), (ONE,))
    for number in range(4):
        two.buses[1].send(FIRST, probe(number))
        two.send(probe(number))
    assert two.got == [[(source, probe(number)) for number in range(4)] for source in (SECOND, FIRST)]
    assert [bus.stats.unauthenticated for bus in two.buses] == [0, 0]


def test_a_peer_that_was_restarted_gets_what_was_sent_by_its_old_key() -> None:
    two = Two((ONE,), (ONE,))
    two.send(probe(1))
    two.restart(1, ONE)
    assert two.send(probe(2))[1:] == [(FIRST, probe(2))]
    assert two.send(probe(3))[2:] == [(FIRST, probe(3))]
    assert two.buses[0].stats.datagrams_sent == 2


def test_a_link_that_is_there_already_brings_no_new_key() -> None:
    two = Two((ONE,), (ONE,))
    two.send(probe(0))
    assert two.buses[1].keyring is not None
    two.buses[1].keyring.set_secrets(())
    two.buses[1].keyring.set_secrets((ONE.encode(),))
    for number in range(1, 4):
        two.send(probe(number))
    assert two.got[1] == [(FIRST, probe(number)) for number in range(4)]
    assert two.buses[0].stats.datagrams_sent == 3


def test_a_datagram_is_taken_once_and_unaltered() -> None:
    two = Two((ONE,), (ONE,))
    two.send(probe(1))
    two.send(probe(2))
    (sealed,) = two.datagrams
    altered = [
        sealed[:place] + bytes([sealed[place] ^ 1]) + sealed[place + 1 :] for place in range(len(sealed))
    ]
    cut = [sealed[:end] for end in range(len(sealed))]
    for data in [sealed, *altered, *cut, encode(probe(3))]:
        two.inject(data, FIRST[:2])
    assert len(two.got[1]) == 2
    assert two.buses[1].stats.unauthenticated == 2 * len(sealed) + 2
    assert two.buses[1].stats.corrupt == 0
    assert two.send(probe(4))[2:] == [(FIRST, probe(4))]


def test_notices_about_unknown_keys_are_few_and_shorter_than_what_came() -> None:
    two = Two((ONE,), (ONE,))
    for number in range(2 * NOTICES_MAX):
        two.inject(ENCRYPTED_DATAGRAM + number.to_bytes(9, "big"))
    stats = two.buses[1].stats
    assert stats.datagrams_sent == NOTICES_MAX
    assert stats.bytes_sent < stats.bytes_received
    two.buses[1].tick()
    two.inject(ENCRYPTED_DATAGRAM + bytes(9))
    assert stats.datagrams_sent == NOTICES_MAX + 1


def test_a_notice_counts_only_with_the_id_of_the_key_in_use() -> None:
    two = Two((ONE,), (ONE,))
    two.send(probe(1))
    two.buses[1].send(FIRST, probe(2))
    two.inject(UNKNOWN_KEY + bytes(8))
    assert two.buses[1].links == 1
    two.send(probe(3))
    two.inject(UNKNOWN_KEY + two.datagrams[-1][len(ENCRYPTED_DATAGRAM) : KEY_ID_END])
    two.simulation.run_for(50)
    assert two.buses[1].links == 2
    assert two.got[0] == [(SECOND, probe(2))] * 2


@pytest.mark.parametrize("secrets", [((ONE,), ()), ((), (ONE,)), ((ONE,), (OTHER,))])
def test_other_secrets_are_told_once_on_both_sides_and_nothing_is_heard(
    secrets: tuple[tuple[str, ...], ...],
) -> None:
    two = Two(*secrets)
    for number in range(3):
        two.send(probe(number))
        two.send(large_view())
        two.buses[1].send(FIRST, probe(number), reliable=True)
    two.simulation.run_for(50)
    assert two.got == [[], []]
    for index, other in ((0, SECOND), (1, FIRST)):
        (line,) = two.logged(index)
        had = "a different or missing cluster-secret or" if secrets[index] else "a cluster-secret or"
        assert f"cluster bus {other.host}:{other.port} has {had}" in line
        assert two.buses[index].stats.unauthenticated > 3


def test_a_secret_is_changed_without_a_message_lost() -> None:
    two = Two((ONE,), (ONE,))
    sent = 0
    steps = [(ONE, OTHER), (OTHER, ONE), (OTHER,)]
    for index, secrets in [(index, secrets) for secrets in steps for index in range(2)]:
        two.buses[index].set_secrets(secrets, by_tls=False)
        for is_reliable in (True, False, True):
            sent += 1
            two.buses[1].send(FIRST, probe(sent), reliable=is_reliable)
            two.send(probe(sent), reliable=is_reliable)
    for index in range(2):
        assert [message for _, message in two.got[index]] == [probe(number + 1) for number in range(sent)]
        assert not two.logged(index)


def test_a_secret_that_is_believed_no_more_opens_nothing() -> None:
    two = Two((ONE,), (ONE, OTHER))
    two.send(probe(1))
    two.send(probe(2), reliable=True)
    two.buses[1].set_secrets((OTHER,), by_tls=False)
    two.send(probe(3))
    two.send(probe(4), reliable=True)
    assert len(two.got[1]) == 2


def test_what_was_said_on_a_link_is_of_no_use_to_another() -> None:
    two = Two((ONE,), (ONE,))
    said: list[bytes] = []
    place, accept = two.network.streams[SECOND[:2]]

    def tapped() -> object:
        link = accept()
        receive = link.received
        link.received = lambda data: (said.append(data), receive(data))  # type: ignore
        return link

    two.network.streams[SECOND[:2]] = (place, tapped)  # type: ignore[assignment]
    two.send(probe(1))
    two.network.streams[SECOND[:2]] = (place, accept)
    assert len(said) == 2
    again = two.stranger(b"".join(said))
    assert len(again.heard) == 48
    assert not again.is_open
    assert len(two.got[1]) == 1
    assert two.buses[1].stats.unauthenticated == 1
    # Its greeting alone is answered, but shows nobody: the member's own keys stay in use, and no others.
    assert two.stranger(said[0]).is_open
    two.buses[1].send(FIRST, probe(2))
    two.simulation.run_for(HANDSHAKE_TIMEOUT_MS + 100)
    two.buses[1].tick()
    two.simulation.run_for(50)
    assert two.buses[1].keyring is not None
    assert len(two.buses[1].keyring._by_id) == 1
    assert two.got[0] == [(SECOND, probe(2))]


def test_strangers_are_few_and_do_not_stay() -> None:
    two = Two((ONE,), (ONE,))
    strangers = [two.stranger(b"STARLNG2", wait_ms=1) for _ in range(HANDSHAKING_LINKS_MAX + 50)]
    assert two.buses[1].links <= HANDSHAKING_LINKS_MAX
    assert [one.is_open for one in strangers[::100]] == [False, True, True, True]
    assert two.send(probe()) == [(FIRST, probe())]
    two.simulation.run_for(HANDSHAKE_TIMEOUT_MS + 100)
    two.buses[1].tick()
    two.simulation.run_for(50)
    assert two.buses[1].links == 1
    assert not any(one.is_open for one in strangers)


def test_who_is_refused_hears_so() -> None:
    two = Two((ONE,), (ONE,))
    refused = two.stranger(b"STARLNG1\x42\x68")
    assert refused.heard == REFUSAL
    assert not refused.is_open


def test_a_cluster_gets_a_secret_changes_it_and_fails_over() -> None:
    cluster = SimCluster(1, 6, cluster_node_timeout="2000")
    cluster.form(3)
    before = cluster.hosts[0].call("CLUSTER", "SLOTS")
    for secrets in (ONE, f"{ONE} {OTHER}", f"{OTHER} {ONE}", OTHER):
        for host in cluster.hosts:
            assert host.call("CONFIG", "SET", "cluster-secret", secrets) == b"OK"
            cluster.simulation.run_for(100)
        cluster.set("key", secrets)
        cluster.simulation.run_for(5000)
        assert all(host.node.core is not None and not host.node.core.failing for host in cluster.hosts)
    assert cluster.hosts[0].call("CLUSTER", "SLOTS") == before
    assert cluster.hosts[0].call("CONFIG", "GET", "cluster-secret") == [b"cluster-secret", OTHER.encode()]
    cluster.hosts[0].crash()
    cluster.until(lambda: cluster.hosts[3].node.replication.primary is None, 10_000)
