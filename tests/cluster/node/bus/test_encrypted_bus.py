"""Tests the cluster bus with `cluster-secret` set."""

from __future__ import annotations

import pytest

from starling.cluster.node.bus.bus import HANDSHAKE_TIMEOUT_MS, HANDSHAKING_LINKS_MAX, NOTICES_MAX
from starling.protocol.gossip.codec import encode
from starling.protocol.gossip.envelope import ENCRYPTED_DATAGRAM, KEY_ID_END, REFUSAL, UNKNOWN_KEY
from tests.cluster.node.bus.bus_pair import FIRST, IDS, SECOND, BusPair, count_links, large_view, probe
from tests.cluster.node.simulated import formed_cluster

ONE, OTHER = "one" * 6, "other" * 4


def test_messages_arrive_encrypted() -> None:
    pair = BusPair((ONE,), (ONE,))
    assert pair.send(probe(1)) == [(FIRST, probe(1))]
    assert count_links(pair.buses[0]) == 1
    assert pair.send(probe(2))[1:] == [(FIRST, probe(2))]
    assert pair.buses[0].stats.datagrams_sent == 1
    assert pair.send(large_view())[2:] == [(FIRST._replace(by_link=True), large_view())]
    assert pair.send(probe(3), reliable=True)[3:] == [(FIRST._replace(by_link=True), probe(3))]
    assert count_links(pair.buses[0]) == 1
    assert pair.buses[0].stats.bytes_sent == pair.buses[1].stats.bytes_received
    assert encode(probe(2)) not in pair.datagrams[0]


def test_one_link_negotiates_keys_for_both_directions() -> None:
    pair = BusPair((ONE,), (ONE,))
    pair.send(probe())
    pair.buses[1].send(FIRST, probe(8), receiver=IDS[0])
    pair.simulation.run_for(50)
    assert pair.got[0] == [(SECOND, probe(8))]
    assert [count_links(bus) for bus in pair.buses] == [1, 1]
    assert pair.buses[1].stats.datagrams_sent == 1


def test_both_nodes_may_start_a_handshake_at_once() -> None:
    pair = BusPair((ONE,), (ONE,))
    for number in range(4):
        pair.buses[1].send(FIRST, probe(number))
        pair.send(probe(number))
    assert pair.got == [[(source, probe(number)) for number in range(4)] for source in (SECOND, FIRST)]
    assert [bus.stats.unauthenticated for bus in pair.buses] == [0, 0]


def test_a_frame_sent_with_an_old_key_is_retransmitted_to_a_restarted_peer() -> None:
    pair = BusPair((ONE,), (ONE,))
    pair.send(probe(1))
    pair.restart(1, ONE)
    assert pair.send(probe(2))[1:] == [(FIRST, probe(2))]
    assert pair.send(probe(3))[2:] == [(FIRST, probe(3))]
    assert pair.buses[0].stats.datagrams_sent == 2


def test_an_established_link_is_replaced_to_negotiate_a_new_key() -> None:
    pair = BusPair((ONE,), (ONE,))
    pair.send(probe(0))
    assert pair.buses[1].keyring is not None
    pair.buses[1].keyring.set_secrets(())
    pair.buses[1].keyring.set_secrets((ONE.encode(),))
    for number in range(1, 4):
        pair.send(probe(number))
    assert pair.got[1] == [(FIRST, probe(number)) for number in range(4)]
    assert pair.buses[0].stats.datagrams_sent == 3


def test_replayed_altered_and_truncated_datagrams_are_rejected() -> None:
    pair = BusPair((ONE,), (ONE,))
    pair.send(probe(1))
    pair.send(probe(2))
    (encrypted,) = pair.datagrams
    altered = [
        encrypted[:index] + bytes([encrypted[index] ^ 1]) + encrypted[index + 1 :]
        for index in range(len(encrypted))
    ]
    cut = [encrypted[:end] for end in range(len(encrypted))]
    for data in [encrypted, *altered, *cut, encode(probe(3))]:
        pair.inject(data, FIRST[:2])
    assert len(pair.got[1]) == 2
    assert pair.buses[1].stats.unauthenticated == 2 * len(encrypted) + 2
    assert pair.buses[1].stats.corrupt == 0
    assert pair.send(probe(4))[2:] == [(FIRST, probe(4))]


def test_unknown_key_notices_are_rate_limited_and_do_not_amplify_traffic() -> None:
    pair = BusPair((ONE,), (ONE,))
    for number in range(2 * NOTICES_MAX):
        pair.inject(ENCRYPTED_DATAGRAM + number.to_bytes(9, "big"))
    stats = pair.buses[1].stats
    assert stats.datagrams_sent == NOTICES_MAX
    assert stats.bytes_sent < stats.bytes_received
    pair.buses[1].tick()
    pair.inject(ENCRYPTED_DATAGRAM + bytes(9))
    assert stats.datagrams_sent == NOTICES_MAX + 1


def test_an_unknown_key_notice_must_name_the_current_key() -> None:
    pair = BusPair((ONE,), (ONE,))
    pair.send(probe(1))
    pair.buses[1].send(FIRST, probe(2), receiver=IDS[0])
    pair.inject(UNKNOWN_KEY + bytes(8))
    assert count_links(pair.buses[1]) == 1
    pair.send(probe(3))
    pair.inject(UNKNOWN_KEY + pair.datagrams[-1][len(ENCRYPTED_DATAGRAM) : KEY_ID_END])
    pair.simulation.run_for(50)
    assert count_links(pair.buses[1]) == 2
    assert pair.got[0] == [(SECOND, probe(2))] * 2


@pytest.mark.parametrize("secrets", [((ONE,), ()), ((), (ONE,)), ((ONE,), (OTHER,))])
def test_a_secret_mismatch_blocks_all_messages_and_is_logged_once(
    secrets: tuple[tuple[str, ...], ...],
) -> None:
    pair = BusPair(*secrets)
    for number in range(3):
        pair.send(probe(number))
        pair.send(large_view())
        pair.buses[1].send(FIRST, probe(number), reliable=True)
    pair.simulation.run_for(50)
    assert pair.got == [[], []]
    for index, other in ((0, SECOND), (1, FIRST)):
        (line,) = pair.logged(index)
        had = "a different or missing cluster-secret or" if secrets[index] else "a cluster-secret or"
        assert f"cluster bus {other.host}:{other.port} has {had}" in line
        assert pair.buses[index].stats.unauthenticated >= 3


def test_rotating_the_secret_loses_no_message() -> None:
    pair = BusPair((ONE,), (ONE,))
    sent = 0
    steps = [(ONE, OTHER), (OTHER, ONE), (OTHER,)]
    for index, secrets in [(index, secrets) for secrets in steps for index in range(2)]:
        pair.buses[index].set_secrets(secrets, by_tls=False)
        for is_reliable in (True, False, True):
            sent += 1
            pair.buses[1].send(FIRST, probe(sent), reliable=is_reliable)
            pair.send(probe(sent), reliable=is_reliable)
    for index in range(2):
        assert [message for _, message in pair.got[index]] == [probe(number + 1) for number in range(sent)]
        assert not pair.logged(index)


def test_a_removed_secret_is_no_longer_accepted() -> None:
    pair = BusPair((ONE,), (ONE, OTHER))
    pair.send(probe(1))
    pair.send(probe(2), reliable=True)
    pair.buses[1].set_secrets((OTHER,), by_tls=False)
    pair.send(probe(3))
    pair.send(probe(4), reliable=True)
    assert len(pair.got[1]) == 2


def test_a_replayed_link_is_rejected() -> None:
    pair = BusPair((ONE,), (ONE,))
    recorded: list[bytes] = []
    owner, accept = pair.network.streams[SECOND[:2]]

    def tapped() -> object:
        link = accept()
        receive = link.received
        link.received = lambda data: (recorded.append(data), receive(data))  # type: ignore
        return link

    pair.network.streams[SECOND[:2]] = (owner, tapped)  # type: ignore[assignment]
    pair.send(probe(1))
    pair.network.streams[SECOND[:2]] = (owner, accept)
    assert len(recorded) == 2
    again = pair.connect_outsider(b"".join(recorded))
    assert len(again.response) == 48
    assert not again.is_open
    assert len(pair.got[1]) == 1
    assert pair.buses[1].stats.unauthenticated == 1
    # A replayed hello gets a response but authenticates no one: only the real member's keys remain.
    assert pair.connect_outsider(recorded[0]).is_open
    pair.buses[1].send(FIRST, probe(2), receiver=IDS[0])
    pair.simulation.run_for(HANDSHAKE_TIMEOUT_MS + 100)
    pair.buses[1].tick()
    pair.simulation.run_for(50)
    assert pair.buses[1].keyring is not None
    assert len(pair.buses[1].keyring._by_id) == 1
    assert pair.got[0] == [(SECOND, probe(2))]


def test_unauthenticated_links_are_limited_and_time_out() -> None:
    pair = BusPair((ONE,), (ONE,))
    peers = [pair.connect_outsider(b"STARLNG2", wait_ms=1) for _ in range(HANDSHAKING_LINKS_MAX + 50)]
    assert count_links(pair.buses[1]) <= HANDSHAKING_LINKS_MAX
    assert [one.is_open for one in peers[::100]] == [False, True, True, True]
    assert pair.send(probe()) == [(FIRST, probe())]
    pair.simulation.run_for(HANDSHAKE_TIMEOUT_MS + 100)
    pair.buses[1].tick()
    pair.simulation.run_for(50)
    assert count_links(pair.buses[1]) == 1
    assert not any(one.is_open for one in peers)


def test_a_peer_without_the_secret_receives_a_refusal() -> None:
    pair = BusPair((ONE,), (ONE,))
    refused = pair.connect_outsider(b"STARLNG1\x42\x68")
    assert refused.response == REFUSAL
    assert not refused.is_open


@pytest.mark.slow
def test_a_cluster_can_enable_and_rotate_a_secret_and_still_fail_over() -> None:
    cluster = formed_cluster(6, primaries=3, cluster_node_timeout="2000")
    before = cluster.hosts[0].call("CLUSTER", "SLOTS")
    for secrets in (ONE, f"{ONE} {OTHER}", f"{OTHER} {ONE}", OTHER):
        for host in cluster.hosts:
            assert host.call("CONFIG", "SET", "cluster-secret", secrets) == b"OK"
            cluster.simulation.run_for(100)
        cluster.set("key", secrets)
        cluster.simulation.run_for(5000)
        assert all(
            host.node.core is not None and not host.node.core.members.failing for host in cluster.hosts
        )
    assert cluster.hosts[0].call("CLUSTER", "SLOTS") == before
    assert cluster.hosts[0].call("CONFIG", "GET", "cluster-secret") == [b"cluster-secret", OTHER.encode()]
    cluster.hosts[0].crash()
    cluster.until(lambda: cluster.hosts[3].node.replication.primary is None, 10_000)
