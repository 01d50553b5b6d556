"""Tests that faults at protocol events find the losses and stale reads that a removed safeguard allows."""

from __future__ import annotations

from dataclasses import replace
from functools import partial
from unittest.mock import patch

import pytest

from starling.cluster.core.failover.voter_lists.voter_agreement import VoterAgreement
from starling.cluster.core.failover.write_acks.read_lease import ReadLease
from starling.cluster.engine import unsafe_writes
from starling.cluster.node.persistence.start.data_set import DataSet
from starling.cluster.node.server import ServerNode
from starling.tools.sim.autopilot.run import try_autopilot
from starling.tools.sim.history import aiming
from starling.tools.sim.history.events import LOG_TEXTS, event_in
from starling.tools.sim.history.run import try_history
from tests.support.seeds import known_first

pytestmark = pytest.mark.slow

unsharded = partial(try_autopilot, acks=1, unsharded=True)
five_shards = partial(try_history, acks=1, shards=5)


def with_full_syncs(seed, **options):
    """Restarted nodes do not resume from their AOF, as after an upgrade."""
    with patch.object(DataSet, "_resume_from_aof", return_value=False):
        return unsharded(seed, **options)


def acknowledge_before_the_first_aof(monkeypatch):
    data_replaced = ServerNode.data_replaced

    def claim_an_fsync(node):
        data_replaced(node)
        node.replication.synced_offset = 0

    monkeypatch.setattr(ServerNode, "data_replaced", claim_an_fsync)


def answer_scripts_at_once(monkeypatch):
    monkeypatch.setitem(unsafe_writes._SCOPES, "eval", unsafe_writes._SCOPES["function|list"])


def move_votes_with_slots(monkeypatch):
    monkeypatch.setattr(VoterAgreement, "_must_propose", lambda _: False)


def ignore_the_duration_of_promises(monkeypatch):
    probe_confirmed = ReadLease.probe_confirmed

    def assume_own_timeout(self, peer, sent_ms, ack):
        probe_confirmed(self, peer, sent_ms, replace(ack, promise_ms=0))

    monkeypatch.setattr(ReadLease, "probe_confirmed", assume_own_timeout)


@pytest.mark.parametrize(
    ("remove_safeguard", "run", "kinds"),
    [
        (
            acknowledge_before_the_first_aof,
            with_full_syncs,
            "events crash restart-replicas slow-rewrite blackout",
        ),
        (answer_scripts_at_once, unsharded, "blocked-replication partition scripts"),
        (move_votes_with_slots, five_shards, "regroup"),
        (move_votes_with_slots, five_shards, "regroup change-voters"),
        (ignore_the_duration_of_promises, unsharded, "regroup mixed-settings"),
    ],
)
def test_a_history_is_wrong_only_without_the_safeguard(monkeypatch, remove_safeguard, run, kinds):
    run = partial(run, kinds=frozenset(kinds.split()))
    with monkeypatch.context() as broken:
        remove_safeguard(broken)
        found = next(each for each in map(run, known_first(range(1, 61))) if each.wrong)
    assert run(found.seed).reason == ""


def test_nodes_log_every_kind_of_event(monkeypatch):
    missing = set(LOG_TEXTS.values())
    monkeypatch.setattr(aiming, "event_in", lambda line: missing.discard(event_in(line)))
    for seed in range(1, 11):
        if missing:
            try_history(seed, kinds=frozenset(("failover", "migrate-slots")), duration_ms=2000)
    assert not missing
