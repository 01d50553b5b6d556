"""Tests that an unsharded cluster converts the list of voters that release 2.0 has stored."""

import re

import pytest

from starling.cluster.core.failover.voter_lists.voter_agreement import VoterAgreement
from starling.cluster.core.failover.voter_lists.wanted import WantedVoters
from starling.protocol.gossip.capabilities import GROWTH
from starling.protocol.gossip.messages import VoterList
from starling.protocol.resp.types import OK
from starling.tools.sim.nodes.world import SimDisk
from tests.cluster.node.replication.shard import AOF
from tests.cluster.node.replication.unsharded import running

pytestmark = pytest.mark.slow


def upgraded(count=3, *, down=0, old=0):
    """Restarts a cluster from the nodes.conf of 2.0. Of its replicas, the first `down` stay down, and the
    first `old` advertise the capabilities of 2.0.
    """
    cluster = running(count, **AOF)
    listed = f" voters 1:7:{','.join(cluster.primary.core.voters.ids)}".encode()
    for host in cluster.hosts:
        host.crash()
        files = host.disk.contents
        files.pop("nodes.conf.recent", None)
        text = re.sub(rb" spread \S+", b"", files["nodes.conf"])
        files["nodes.conf"] = re.sub(rb" voterList \S+", listed, text)
    for host in cluster.hosts:
        if host not in cluster.replicas[:down]:
            host.start()
            assert host.core.voters.is_converting
            host.core.members.advertise(GROWTH, is_set=host not in cluster.replicas[:old])
    cluster.settle()
    return cluster


def is_converted(cluster):
    return all(each.core.voters.hand_over_state for each in cluster.alive())


def test_the_list_is_converted_once_every_member_is_upgraded():
    cluster = upgraded(old=1)
    cluster.run(5000)
    assert all(b" voters 1:7:" in each.disk.contents["nodes.conf"] for each in cluster.hosts)
    assert not cluster.primary.core.autopilot.warnings
    cluster.restart(cluster.replica)
    cluster.until(lambda: is_converted(cluster), 5000)
    cluster.settle()
    assert {*cluster.voters()} == {*cluster.hosts}
    assert not any(b" voters " in each.disk.contents["nodes.conf"] for each in cluster.hosts)
    cluster.write()
    cluster.assert_nothing_lost()


def test_the_old_list_elects_a_successor():
    cluster = upgraded(old=1)
    cluster.primary.crash()
    cluster.until(
        lambda: any(each.core.me.owned and each.core.agreed_in_sync for each in cluster.alive()), 9000
    )
    cluster.write()
    assert cluster.owner().core.voters.is_converting
    cluster.assert_nothing_lost()


def test_a_warning_names_the_member_that_keeps_a_new_voter_out():
    cluster = upgraded(old=1)
    cluster.replicas[1].crash()
    cluster.replicas[1].disk = SimDisk()
    cluster.replicas[1].start()
    text = f"no voter can be added or replaced until {cluster.replica.host}:7000 has been upgraded"
    cluster.until(lambda: any(text in each for each in cluster.primary.core.autopilot.warnings), 30_000)
    cluster.write()
    cluster.restart(cluster.replica)
    cluster.until(lambda: {*cluster.voters()} == {*cluster.hosts}, 60_000)
    cluster.assert_nothing_lost()


def test_a_member_that_never_returns_holds_up_the_conversion_only_until_it_is_replaced():
    cluster = upgraded(4, down=1)
    assert cluster.primary.core.voters.is_converting
    cluster.until(lambda: {*cluster.voters()} == {*cluster.alive()}, 60_000)
    cluster.until(lambda: is_converted(cluster), 1000)
    cluster.assert_nothing_lost()


def test_the_voters_finish_a_conversion_whose_proposer_has_died(monkeypatch):
    cluster = upgraded(old=1)
    with monkeypatch.context() as patch:
        patch.setattr(VoterAgreement, "receive_state", lambda *_: None)
        cluster.restart(cluster.replica)
        cluster.until(lambda: all(each.core.voters.are_changing for each in cluster.hosts), 5000)
        cluster.primary.crash()
    cluster.until(lambda: is_converted(cluster), 5000)
    cluster.until(lambda: any(each.core.me.owned for each in cluster.alive()), 10_000)
    cluster.assert_nothing_lost()


@pytest.mark.parametrize("role", ["candidate", "proposer"])
def test_a_voter_answers_an_older_list_only_with_its_own(role, monkeypatch):
    cluster = upgraded(old=1)
    voter = cluster.replicas[1]
    asker, silent = (cluster.replica, cluster.primary)[:: 1 if role == "candidate" else -1]
    silent.world.pause()
    # In this list, the two are no majority.
    newer = VoterList(1, 8, tuple(sorted((*voter.core.voters.ids, "f" * 40))))
    voter.core.voters.adopt_old(newer)
    if role == "candidate":
        assert asker.call("CLUSTER", "FAILOVER", "FORCE") == OK
    else:
        monkeypatch.setattr(WantedVoters, "conversion_waits_for", lambda _: [])
    cluster.run(1500)
    assert asker.core.voters.old_list == newer
    assert cluster.replica.core.me.is_replica


def test_a_takeover_keeps_a_list_that_release_2_0_can_follow():
    cluster = upgraded(old=1)
    for host in cluster.replicas:
        host.crash()
    cluster.run(5000)
    assert cluster.primary.call("CLUSTER", "FAILOVER", "TAKEOVER") == OK
    assert cluster.primary.core.voters.old_list.ids == (cluster.primary.node_id,)
    for host in cluster.replicas:
        host.start()
        host.core.members.advertise(GROWTH, is_set=False)
    cluster.until(
        lambda: all(each.core.voters.ids == (cluster.primary.node_id,) for each in cluster.hosts), 5000
    )
