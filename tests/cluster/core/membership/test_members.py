from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest

from starling.cluster.core.admin_commands import CommandRefused, Forget, Meet, Replicate, Reset
from starling.cluster.core.data.view_hash import PARTS_MAX
from starling.cluster.core.effects import Address, Persist, Trace
from starling.cluster.core.membership.members import LATE_WELCOME_MS
from starling.protocol.gossip import messages as bus
from tests.cluster.core.recorded import RecordedCluster, formed
from tests.cluster.core.single_core import (
    add_member,
    deliver,
    execute,
    make_core,
    node_id,
    refusal,
    rumor,
    sent,
)

pytestmark = pytest.mark.slow


def test_a_chain_of_meets_forms_a_full_mesh() -> None:
    cluster = RecordedCluster(2, loss=0.1, nodes=10)
    for number in range(1, 10):
        cluster.meet(f"n{number}", f"n{number + 1}")
    took_ms = cluster.until_all(lambda core: len(core.members.others) == 9, 5000)
    assert took_ms < 4000


def test_two_clusters_become_one() -> None:
    cluster = RecordedCluster(2, nodes=8)
    for other in ("n2", "n3", "n4"):
        cluster.meet("n1", other)
    for other in ("n6", "n7", "n8"):
        cluster.meet("n5", other)
    cluster.run(2000)
    cluster.meet("n2", "n7")
    took_ms = cluster.until_all(lambda core: len(core.members.others) == 7, 5000)
    assert took_ms < 2000


def test_nodes_that_listen_on_all_interfaces_learn_their_address() -> None:
    cluster = RecordedCluster()
    cluster.add_on_port(1, host="")
    cluster.add_on_port(2, host="")
    assert cluster.core("n1").queries.nodes_text().split()[1] == ":7001@17001"
    cluster.run_admin("n1", Meet("10.0.0.4", 7002, 17002))
    cluster.run(1000)
    assert cluster.agree()
    for name in ("n1", "n2"):
        assert {peer.host for peer in cluster.core(name).peers.values()} == {"10.0.0.4"}


@pytest.mark.parametrize(
    ("host", "port", "bus_port"), [("999.1.1.1", 70, 71), ("localhost", 70, 71), ("127.0.0.1", 70000, 80000)]
)
def test_meet_rejects_an_invalid_address(host: str, port: int, bus_port: int) -> None:
    with pytest.raises(CommandRefused, match=f"^ERR Invalid node address specified: {host}:{port}$"):
        make_core().execute(1_000_000, Meet(host, port, bus_port))


def test_a_handshake_that_is_not_answered_is_dropped() -> None:
    core = make_core()
    core.execute(core.now_ms, Meet("10.0.0.9", 7009, 17009))
    core.execute(core.now_ms, Meet("10.0.0.9", 7009, 17009))
    assert core.queries.nodes_text().count("handshake") == 1
    meets = 0
    while core.now_ms < 1_002_000:
        core.tick(core.deadline_ms() or 0)
        meets += len(sent(core.take_effects(), bus.Meet))
    assert meets > 2
    assert len(core.peers) == 1


def test_a_repeated_meet_restarts_the_handshake_timeout() -> None:
    core = make_core()
    for now_ms in (1_000_000, 1_000_900):
        core.execute(now_ms, Meet("10.0.0.9", 7009, 17009))
    core.tick(1_001_500)
    assert sent(core.take_effects(), bus.Meet)
    core.tick(1_002_000)
    assert len(core.peers) == 1


def test_an_unsolicited_welcome_is_ignored() -> None:
    core = make_core()
    member = bus.MemberFact(node_id(5), 1, "10.0.0.5", 7005, 17005)
    claim = bus.ClaimFact(node_id(5), 1, 9, "", 1)
    core.receive(
        core.now_ms, Address("10.0.0.5", 17005), bus.Welcome(node_id(5), 9, member, claim, "", node_id(6))
    )
    assert len(core.peers) == 1
    assert core.current_epoch == 0


def test_a_node_that_meets_itself_stays_alone() -> None:
    cluster = RecordedCluster(nodes=1)
    cluster.meet("n1", "n1")
    cluster.run(2000)
    assert len(cluster.core("n1").peers) == 1


def test_a_node_that_restarts_on_another_port_is_found_there() -> None:
    cluster = formed(3, 1, run_ms=1000)
    cluster.kill("n4")
    cluster.run(500)
    moved = cluster.add_on_port(14, "10.0.0.4", saved=cluster.nodes["n4"].disk)
    assert moved.me.node_id == cluster.id("n4")
    cluster.until(cluster.agree, 3000)
    for other in cluster.running():
        assert other.core.peers[moved.me.node_id].port == 7014


def test_a_replica_reconnects_when_its_primarys_address_changes() -> None:
    core = make_core(members=1)
    execute(core, Replicate(node_id(1), 0))
    effects = deliver(core, 1, rumor(1, bus.MemberFact(node_id(1), 5, "10.0.0.77", 7777, 17101)))
    assert any(getattr(effect, "host", None) == "10.0.0.77" for effect in effects)


def test_gossip_does_not_bring_back_a_forgotten_node() -> None:
    core = make_core(members=2)
    assert any(isinstance(effect, Persist) for effect in execute(core, Forget(node_id(2))))
    news = rumor(1, bus.MemberFact(node_id(2), 9, "10.0.0.1", 7102, 17102))
    deliver(core, 1, news)
    assert node_id(2) not in core.peers
    core.state.env.now_ms += 60_000
    deliver(core, 1, news)
    assert node_id(2) not in core.peers


def test_forget_refuses_myself_my_primary_and_unknown_nodes() -> None:
    core = make_core(members=1)
    core.execute(core.now_ms, Replicate(node_id(1), 0))
    for unwanted, text in (
        (core.me.node_id, "ERR I tried hard but I can't forget myself..."),
        (node_id(1), "ERR Can't forget my master!"),
        (node_id(8), f"ERR Unknown node {node_id(8)}"),
    ):
        assert refusal(core, Forget(unwanted)) == text


def test_only_a_hard_reset_changes_the_id_and_epoch() -> None:
    core = make_core()
    add_member(core, 1, slots=range(100), epoch=7)
    before = core.me.node_id
    core.execute(core.now_ms, Reset(False, 0))
    assert core.me.node_id == before
    assert len(core.peers) == 1
    assert core.queries.slots_assigned() == 0
    assert core.current_epoch == 7
    core.execute(core.now_ms, Reset(True, 0))
    assert core.me.node_id != before
    assert core.current_epoch == 0
    assert core.queries.nodes_text().count("\n") == 1
    with pytest.raises(CommandRefused, match="can't be called with master nodes containing keys"):
        core.execute(core.now_ms, Reset(True, 1))


def test_implausibly_large_counters_from_a_member_are_limited() -> None:
    core = make_core(members=1)
    claim = bus.MemberFact(core.me.node_id, bus.VERSION_MAX - 1, "10.0.0.1", 1, 1)
    before = core.me.incarnation
    deliver(core, 1, rumor(1, claim))
    deliver(core, 1, bus.Probe(node_id(1), bus.VERSION_MAX - 1, 1, 0, 0, bus.VERSION_MAX - 1))
    assert (core.me.incarnation, core.current_epoch) == (before, bus.COUNTER_MAX)


@pytest.mark.parametrize(
    "bad_fields",
    [
        {"member": bus.MemberFact(node_id(1), bus.COUNTER_MAX + 1, "10.0.0.1", 7101, 17101)},
        {"claim": bus.ClaimFact(node_id(1), 1, bus.COUNTER_MAX + 1, "", 1)},
        {"claim": bus.ClaimFact(node_id(2), 1, 1, "", 1)},
    ],
)
def test_a_meet_with_implausible_facts_is_ignored(bad_fields: dict[str, Any]) -> None:
    core = make_core()
    member = bus.MemberFact(node_id(1), 1, "10.0.0.1", 7101, 17101)
    meet = bus.Meet(node_id(1), 0, member, bus.ClaimFact(node_id(1), 1, 0, "", 0), "10.0.0.1", node_id(6))
    assert not sent(deliver(core, 1, replace(meet, **bad_fields)), bus.Welcome)
    assert core.members.get(node_id(1)) is None
    assert sent(deliver(core, 1, meet), bus.Welcome)


def test_elections_work_after_a_bogus_message_has_raised_the_epoch_to_its_limit() -> None:
    cluster = formed(3, 1)
    bogus = bus.MemberFact(node_id(9), 1, "10.0.0.9", 7109, 17109)
    meet = bus.Meet(
        node_id(9), bus.COUNTER_MAX, bogus, bus.ClaimFact(node_id(9), 1, 0, "", 0), "", node_id(6)
    )
    deliver(cluster.core("n3"), 9, meet)
    deliver(cluster.core("n3"), 9, bus.ViewRequest(node_id(9), 0, (0,), True))
    cluster.run_admin("n3", Forget(node_id(9)))
    cluster.run(3000)
    cluster.kill("n1")
    cluster.until(lambda: not cluster.core("n4").me.is_replica, 4000)
    cluster.until(lambda: cluster.core("n2").is_ok and cluster.core("n3").is_ok, 1000)
    assert cluster.core("n2").peers[cluster.id("n4")].config_epoch > bus.COUNTER_MAX


def test_a_hard_reset_removes_the_old_id_from_the_view_hash() -> None:
    core = make_core()
    core.execute(core.now_ms, Reset(True, 0))
    assert len([part for part in core.members.view.parts(PARTS_MAX) if part]) == 1


def test_the_log_shows_the_tls_port_of_a_member_without_a_plain_port() -> None:
    core = make_core(members=1)
    moved = bus.MemberFact(node_id(1), 2, "10.0.0.1", 0, 17101, tls_port=7201)
    (line,) = [effect.text for effect in deliver(core, 1, rumor(1, moved)) if isinstance(effect, Trace)]
    assert line == f"Address updated for node {node_id(1)}, now 10.0.0.1:7201"


def with_expired_handshake():
    """Makes n4 meet n1, a paused member of a three-node cluster, and runs until the handshake expires."""
    cluster = formed(3)
    cluster.add("n4")
    cluster.run(100)
    cluster.stop("n1")
    cluster.meet("n4", "n1")
    cluster.run(100)
    cluster.until(lambda: len(cluster.core("n4").peers) == 1, 2000)
    return cluster


def sizes(cluster):
    """Lets the cluster settle, asserts that no node is PFAIL or FAIL, and returns each node's member
    count.
    """
    cluster.run(10_000)
    assert not any(node.core.members.failing for node in cluster.running())
    return [len(node.core.peers) for node in cluster.running()]


def test_a_meet_that_is_answered_after_the_handshake_expired_joins_both_sides():
    cluster = with_expired_handshake()
    cluster.resume("n1")
    cluster.sent.clear()
    assert sizes(cluster) == [4, 4, 4, 4]
    assert sum(message.kind == "view-req" and message.spread for *_, message in cluster.sent) == 1


@pytest.mark.parametrize("change", ["soft reset", "hard reset", "restart", "long wait"])
def test_a_late_answer_that_the_initiator_no_longer_expects_joins_neither_side(change):
    cluster = with_expired_handshake()
    if change == "restart":
        cluster.restart("n4")
    elif change == "long wait":
        cluster.run(LATE_WELCOME_MS)
    else:
        cluster.run_admin("n4", Reset(hard=change == "hard reset", keys=0))
    cluster.resume("n1")
    assert sizes(cluster) == [3, 3, 3, 1]


def test_forgetting_a_handshake_cancels_it_on_both_sides():
    cluster = RecordedCluster(nodes=2)
    cluster.stop("n1")
    cluster.meet("n2", "n1")
    cluster.run(100)
    (handshake,) = (peer for peer in cluster.core("n2").peers.values() if peer.handshake)
    cluster.run_admin("n2", Forget(handshake.node_id))
    cluster.resume("n1")
    assert sizes(cluster) == [1, 1]


def test_a_late_answer_does_not_bring_back_a_forgotten_node():
    cluster = with_expired_handshake()
    cluster.meet("n4", "n2")
    cluster.until(lambda: cluster.id("n1") in cluster.core("n4").peers, 1000)
    cluster.run_admin("n4", Forget(cluster.id("n1")))
    cluster.resume("n1")
    cluster.run(10_000)
    assert cluster.id("n1") not in cluster.core("n4").peers


def test_a_meet_whose_answers_are_all_lost_joins_neither_side():
    cluster = RecordedCluster(nodes=2)
    cluster.drops = lambda source, _: source == "n1"
    cluster.meet("n2", "n1")
    cluster.run(3000)
    assert cluster.messages(bus.Welcome)
    cluster.drops = lambda _source, _message: False
    assert sizes(cluster) == [1, 1]


def test_a_node_that_restarts_right_after_its_answer_is_met_again():
    cluster = RecordedCluster(nodes=2)
    cluster.meet("n2", "n1")
    cluster.until(lambda: any(message.kind == "welcome" for *_, message in cluster.sent), 1000)
    cluster.restart("n1")
    assert sizes(cluster) == [2, 2]


@pytest.mark.parametrize("command", ["reset", "forget"])
def test_a_completed_handshake_is_not_repeated(command):
    cluster = RecordedCluster(nodes=2)
    cluster.meet("n2", "n1")
    cluster.run(20)
    cluster.run_admin("n1", Reset(hard=False, keys=0) if command == "reset" else Forget(cluster.id("n2")))
    cluster.run(120_000)
    assert len(cluster.core("n1").peers) == 1


def test_a_reset_is_fsynced():
    core = make_core(members=1)
    core.execute(core.now_ms, Reset(hard=False, keys=0))
    assert [effect.durable for effect in core.take_effects() if isinstance(effect, Persist)] == [True]
