"""Tests that an unsharded cluster changes its voters in spite of old votes."""

import pytest

from starling.cluster.core.failover.voter_lists.voter_changes import VoterChanges
from tests.cluster.node.replication.unsharded import running


@pytest.mark.slow
def test_votes_of_a_lost_election_do_not_block_a_change_of_voters(monkeypatch):
    """Two of five voters have voted in a later epoch than the winner's, and then a third one leaves."""
    cluster = running(5, cluster_replicas="4")
    leaving, *fenced = (each.node_id for each in cluster.replicas[:3])
    epoch = cluster.primary.core.me.config_epoch

    def is_fenced(self, primary):
        return self._me.node_id in fenced and primary.config_epoch == epoch

    monkeypatch.setattr(VoterChanges, "_is_fenced", is_fenced)
    monkeypatch.setattr(VoterChanges, "_wanted", lambda _, ids: ids - {leaving})
    cluster.until(lambda: leaving not in cluster.primary.core.voters, 10_000)
