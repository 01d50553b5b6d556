"""The cluster events (joins, failures, elections, slot moves) that each node emits."""

from __future__ import annotations

import pytest

from starling.cluster.core.admin_commands import Forget, Reset
from starling.cluster.core.data.statistics import LONG_MS
from starling.cluster.core.effects import ClusterEvent
from starling.protocol.gossip import messages as bus
from tests.cluster.core.cluster import Cluster
from tests.cluster.core.single_core import add_member, deliver, make_core, node_id


def take_events(cluster: Cluster, by: str) -> list[tuple[str, str, str]]:
    """Removes and returns a node's events, each as (kind, subject's name, other node's name)."""
    events = cluster.nodes[by].events
    found: list[tuple[str, str, str]] = [
        (event.kind, cluster.name_of(event.node_id), cluster.name_of(event.other_id)) for event in events
    ]
    events.clear()
    return found


def formed(primaries: int, replicas: int = 0) -> Cluster:
    cluster = Cluster(1)
    cluster.form(primaries, replicas)
    for node in cluster.nodes.values():
        node.events.clear()
    return cluster


def test_forming_a_cluster_emits_join_and_role_events() -> None:
    cluster = Cluster(1)
    cluster.form(2, 1)
    events = [event for event in cluster.nodes["n1"].events if event.kind in ("started", "joined", "follows")]
    names = [(event.kind, cluster.name_of(event.node_id)) for event in events]
    assert names[0] == ("started", "n1")
    assert sorted(names[1:]) == [
        *(("follows", name) for name in ("n3", "n4")),
        *(("joined", name) for name in ("n2", "n3", "n4")),
    ]
    assert {event.address for event in events} == {"", "10.0.0.1:7002", "10.0.0.1:7003", "10.0.0.1:7004"}


@pytest.mark.slow
def test_an_idle_cluster_emits_no_events() -> None:
    cluster = formed(3, 1)
    cluster.run(60_000)
    assert not any(node.events for node in cluster.nodes.values())


def test_events_of_a_failover_and_the_old_primarys_return() -> None:
    cluster = formed(3, 1)
    cluster.kill("n1")
    cluster.run_until(lambda: cluster.core("n4").me.owned > 0, 60_000)
    cluster.run(1000)
    (fail,) = (event for event in cluster.nodes["n4"].events if event.kind == "fail")
    assert {cluster.name_of(voter) for voter in fail.voters} == {"n2", "n3"}
    (slots,) = (event for event in cluster.nodes["n2"].events if event.kind == "slots")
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
    cluster.run_until(lambda: cluster.core("n2").peers[cluster.id("n1")].is_replica, 60_000)
    assert take_events(cluster, "n2") == [
        ("pfail-cleared", "n1", "?"),
        ("fail-cleared", "n1", "?"),
        ("follows", "n1", "n4"),
    ]


def test_forgetting_a_member_emits_events_for_it_and_its_slots() -> None:
    cluster = formed(3)
    forgotten_id = cluster.id("n3")
    cluster.execute("n1", Forget(forgotten_id))
    events = [(event.kind, event.node_id, event.other_id) for event in cluster.nodes["n1"].events]
    assert ("forgotten", forgotten_id, "") in events
    assert ("slots", "", forgotten_id) in events
    assert not [kind for kind, *_ in events if kind == "promoted"]


def test_an_election_without_votes_is_reported_as_lost() -> None:
    cluster = formed(3, 1)
    cluster.kill("n1")
    cluster.run_until(lambda: any(event.kind == "election" for event in cluster.nodes["n4"].events), 60_000)
    cluster.split({"n4"}, {"n2", "n3", "n5", "n6"})
    cluster.run_until(
        lambda: any(event.kind == "election-lost" for event in cluster.nodes["n4"].events), 60_000
    )
    (started,) = (event for event in cluster.nodes["n4"].events if event.kind == "election")
    (lost,) = (event for event in cluster.nodes["n4"].events if event.kind == "election-lost")
    assert started.epoch == lost.epoch > 0


def test_a_long_view_mismatch_and_its_end_are_reported_once() -> None:
    core = make_core()
    add_member(core, 1)

    def receive_hash(view: int) -> list[str]:
        effects = deliver(core, 1, bus.Probe(node_id(1), 0, 1, view, 0, 0))
        return [effect.kind for effect in effects if isinstance(effect, ClusterEvent)]

    assert receive_hash(core.members.view_hash ^ 1) == []
    core.tick(core.now_ms + LONG_MS)
    core.take_effects()
    assert receive_hash(core.members.view_hash ^ 1) == ["views-differ"]
    assert receive_hash(core.members.view_hash ^ 1) == []
    assert receive_hash(core.members.view_hash) == ["views-agree"]


def test_a_reset_is_reported_with_the_new_id() -> None:
    core = make_core()
    core.take_effects()
    core.execute(core.now_ms, Reset(True, 0))
    (event,) = (effect for effect in core.take_effects() if isinstance(effect, ClusterEvent))
    assert (event.kind, event.node_id, event.address) == ("reset", core.me.node_id, "10.0.0.1:7001")
