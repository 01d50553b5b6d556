"""The cluster events (joins, failures, elections, slot moves) that each node emits."""

from __future__ import annotations

import pytest

from starling.cluster.core.admin_commands import Forget, Reset
from starling.cluster.core.data.statistics import LONG_MS
from starling.cluster.core.effects import ClusterEvent
from starling.protocol.gossip import messages as bus
from tests.cluster.core.recorded import RecordedCluster, formed
from tests.cluster.core.single_core import deliver, execute, make_core, node_id, tick


def events_of(cluster: RecordedCluster, name: str, *kinds: str) -> list[ClusterEvent]:
    return [event for event in cluster.emitted(name, ClusterEvent) if not kinds or event.kind in kinds]


def take_events(cluster: RecordedCluster, by: str) -> list[tuple[str, str, str]]:
    """Removes and returns a node's events, each as (kind, subject's name, other node's name)."""
    events = events_of(cluster, by)
    cluster.effects[by].clear()
    return [(event.kind, cluster.name_of(event.node_id), cluster.name_of(event.other_id)) for event in events]


def test_forming_a_cluster_emits_join_and_role_events() -> None:
    cluster = formed(2, 1)
    events = events_of(cluster, "n1", "started", "joined", "follows")
    names = [(event.kind, cluster.name_of(event.node_id)) for event in events]
    assert names[0] == ("started", "n1")
    assert sorted(names[1:]) == [
        *(("follows", name) for name in ("n3", "n4")),
        *(("joined", name) for name in ("n2", "n3", "n4")),
    ]
    assert {event.address for event in events} == {"", "10.0.0.2:7000", "10.0.0.3:7000", "10.0.0.4:7000"}


@pytest.mark.slow
def test_an_idle_cluster_emits_no_events() -> None:
    cluster = formed(3, 1)
    cluster.effects.clear()
    cluster.run(60_000)
    assert not any(events_of(cluster, name) for name in cluster.nodes)


def test_events_of_a_failover_and_the_old_primarys_return() -> None:
    cluster = formed(3, 1)
    cluster.effects.clear()
    cluster.kill("n1")
    cluster.until(lambda: cluster.core("n4").me.owned > 0, 60_000)
    cluster.run(1000)
    (fail,) = events_of(cluster, "n4", "fail")
    assert {cluster.name_of(voter) for voter in fail.voters} == {"n2", "n3"}
    (slots,) = events_of(cluster, "n2", "slots")
    assert slots.slots == cluster.core("n4").me.owned
    assert take_events(cluster, "n4") == [
        ("pfail", "n1", "?"),
        ("fail", "n1", "?"),
        ("cluster-fail", "?", "?"),
        ("election", "n4", "n1"),
        ("election-won", "n4", "n1"),
        ("promoted", "n4", "?"),
        ("slots", "n4", "n1"),
        ("cluster-ok", "?", "?"),
    ]
    assert ("vote", "n4", "n1") in take_events(cluster, "n2")
    cluster.restart("n1")
    cluster.until(lambda: cluster.core("n2").peers[cluster.id("n1")].is_replica, 60_000)
    assert take_events(cluster, "n2") == [
        ("pfail-cleared", "n1", "?"),
        ("fail-cleared", "n1", "?"),
        ("follows", "n1", "n4"),
    ]


def test_forgetting_a_member_emits_events_for_it_and_its_slots() -> None:
    cluster = formed(3)
    cluster.effects.clear()
    forgotten_id = cluster.id("n3")
    cluster.run_admin("n1", Forget(forgotten_id))
    events = [(event.kind, event.node_id, event.other_id) for event in events_of(cluster, "n1")]
    assert ("forgotten", forgotten_id, "") in events
    assert ("slots", "", forgotten_id) in events
    assert not [kind for kind, *_ in events if kind == "promoted"]


def test_an_election_without_votes_is_reported_as_lost() -> None:
    cluster = formed(3, 1)
    cluster.effects.clear()
    cluster.kill("n1")
    cluster.until(lambda: events_of(cluster, "n4", "election"), 60_000)
    cluster.split({"n4"}, {"n2", "n3", "n5", "n6"})
    cluster.until(lambda: events_of(cluster, "n4", "election-lost"), 60_000)
    (started,) = events_of(cluster, "n4", "election")
    (lost,) = events_of(cluster, "n4", "election-lost")
    assert started.epoch == lost.epoch > 0


def test_a_long_view_mismatch_and_its_end_are_reported_once() -> None:
    core = make_core(members=1)

    def receive_hash(view: int) -> list[str]:
        effects = deliver(core, 1, bus.Probe(node_id(1), 0, 1, view, 0, 0))
        return [effect.kind for effect in effects if isinstance(effect, ClusterEvent)]

    assert receive_hash(core.members.view_hash ^ 1) == []
    tick(core, LONG_MS)
    assert receive_hash(core.members.view_hash ^ 1) == ["views-differ"]
    assert receive_hash(core.members.view_hash ^ 1) == []
    assert receive_hash(core.members.view_hash) == ["views-agree"]


def test_a_reset_is_reported_with_the_new_id() -> None:
    core = make_core()
    core.take_effects()
    (event,) = (effect for effect in execute(core, Reset(True, 0)) if isinstance(effect, ClusterEvent))
    assert (event.kind, event.node_id, event.address) == ("reset", core.me.node_id, "10.0.0.1:7001")
