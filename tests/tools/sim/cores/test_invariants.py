from __future__ import annotations

import pytest

from starling.cluster.core.effects import Address, Send
from starling.protocol.gossip.messages import Vote
from starling.tools.sim.cores.cluster import CoreCluster
from starling.tools.sim.cores.invariants import InvariantBroken, Invariants, check_converged


def checked_cluster() -> tuple[CoreCluster, Invariants]:
    cluster = CoreCluster(1)
    invariants = Invariants(cluster)
    cluster.load(6, 3)
    cluster.run(1500)
    return cluster, invariants


def check_node(cluster: CoreCluster, name: str) -> None:
    assert cluster.on_input is not None
    cluster.on_input(cluster.nodes[name])


def vote(cluster: CoreCluster, voter: str, epoch: int, candidate: str) -> None:
    assert cluster.on_send is not None
    to = cluster.nodes[candidate].address
    cluster.on_send(cluster.nodes[voter], Send(to, Vote(cluster.id(voter), epoch, epoch)))


def test_normal_failover_violates_no_invariant() -> None:
    cluster, _ = checked_cluster()
    cluster.kill("n1")
    cluster.run(5000)
    assert not cluster.core("n4").me.is_replica
    check_converged(cluster)


def test_second_vote_in_an_epoch_is_detected() -> None:
    cluster, _ = checked_cluster()
    vote(cluster, "n1", 9, "n4")
    vote(cluster, "n1", 9, "n4")
    vote(cluster, "n1", 10, "n5")
    with pytest.raises(InvariantBroken, match="n1 votes in epoch 9 for n5 after n4"):
        vote(cluster, "n1", 9, "n5")
    unknown_address = Address("10.9.9.9", 1)
    cluster.on_send(cluster.nodes["n2"], Send(unknown_address, Vote(cluster.id("n2"), 9, 9)))  # type: ignore[misc]


def test_second_winner_of_an_epoch_is_detected() -> None:
    cluster, _ = checked_cluster()
    for voter, name in (("n1", "n4"), ("n2", "n5")):
        vote(cluster, voter, 9, name)
        me = cluster.core(name).me
        me.is_replica, me.claims, me.config_epoch = False, 1, 9
    check_node(cluster, "n4")
    with pytest.raises(InvariantBroken, match="n4 and n5 both win epoch 9"):
        check_node(cluster, "n5")


def test_decreasing_config_epoch_is_detected() -> None:
    cluster, _ = checked_cluster()
    cluster.core("n2").me.config_epoch = 1
    with pytest.raises(InvariantBroken, match="n2's configEpoch goes from 2 to 1"):
        check_node(cluster, "n2")


@pytest.mark.parametrize(
    ("voters", "why"), [(["n1"], "by 1 of 3 votes"), (["n1", "n3"], "votes against n2 that n3 never gave")]
)
def test_fail_requires_real_failure_reports_from_a_majority(voters: list[str], why: str) -> None:
    cluster, _ = checked_cluster()
    peer = cluster.core("n1").peers[cluster.id("n2")]
    peer.suspected = True
    cluster.core("n1").members.failure_flags_changed(peer)
    check_node(cluster, "n1")
    peer.failed, peer.failed_incarnation, peer.failed_primary_count = True, peer.incarnation, 3
    core = cluster.core("n1")
    peer.failed_voters = sum(1 << (core.members.index(cluster.id(name)) or 0) for name in voters)
    core.fail_voters(peer.node_id)
    peer.failed_members_hash = core._components.suspicion._members_hash
    with pytest.raises(InvariantBroken, match=why):
        check_node(cluster, "n1")


def test_slot_with_two_owners_or_servers_is_detected() -> None:
    cluster, _ = checked_cluster()
    check_converged(cluster)
    cluster.core("n5").serving[0] = 1
    with pytest.raises(InvariantBroken, match="slot 0 is served by n1 n5"):
        check_converged(cluster)
    cluster.core("n5").serving[0] = 0
    cluster.core("n5").me.owned = 1
    with pytest.raises(InvariantBroken):
        check_converged(cluster)


def test_unowned_slot_is_detected_when_full_coverage_is_required() -> None:
    cluster, _ = checked_cluster()
    for node in cluster.running():
        node.core.me.owned &= ~1
    with pytest.raises(InvariantBroken):
        check_converged(cluster, covered=True)
