"""The events that a cluster tells of, as its nodes see them."""

from __future__ import annotations

from starling.cluster.core.admin_commands import Forget, Reset
from starling.cluster.core.effects import ClusterEvent
from starling.cluster.core.gossip.statistics import LONG_MS
from starling.protocol.gossip import messages as bus
from tests.cluster.core.cluster import Cluster
from tests.cluster.core.single_core import introduce, make_core, node_id, tell


def told(cluster: Cluster, by: str) -> list[tuple[str, str, str]]:
    """What a node has told since it was last asked: kind, whom it is about, and the other one concerned."""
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


def test_a_cluster_that_forms() -> None:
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


def test_nothing_happens_to_a_cluster_at_rest() -> None:
    cluster = formed(3, 1)
    cluster.run(60_000)
    assert not any(node.events for node in cluster.nodes.values())


def test_a_primary_dies_is_replaced_and_comes_back() -> None:
    cluster = formed(3, 1)
    cluster.kill("n1")
    cluster.run_until(lambda: cluster.core("n4").me.owned > 0, 60_000)
    cluster.run(1000)
    (fail,) = (event for event in cluster.nodes["n4"].events if event.kind == "fail")
    assert {cluster.name_of(voter) for voter in fail.voters} == {"n2", "n3"}
    (slots,) = (event for event in cluster.nodes["n2"].events if event.kind == "slots")
    assert slots.slots == cluster.core("n4").me.owned
    assert told(cluster, "n4") == [
        ("pfail", "n1", "?"),
        ("fail", "n1", "?"),
        ("cluster-fail", "?", "?"),
        ("election", "n4", "n1"),
        ("election-won", "n4", "n1"),
        ("promoted", "n4", "?"),
        ("slots", "n4", "n1"),
        ("cluster-ok", "?", "?"),
    ]
    assert ("vote", "n4", "n1") in told(cluster, "n2")
    cluster.restart("n1")
    cluster.run_until(lambda: cluster.core("n2").peers[cluster.id("n1")].is_replica, 60_000)
    assert told(cluster, "n2") == [
        ("pfail-cleared", "n1", "?"),
        ("fail-cleared", "n1", "?"),
        ("follows", "n1", "n4"),
    ]


def test_a_member_that_is_forgotten() -> None:
    cluster = formed(3)
    leaver = cluster.id("n3")
    cluster.execute("n1", Forget(leaver))
    events = [(event.kind, event.node_id, event.other_id) for event in cluster.nodes["n1"].events]
    assert ("forgotten", leaver, "") in events
    assert ("slots", "", leaver) in events
    assert not [kind for kind, *_ in events if kind == "promoted"]


def test_an_election_that_nobody_votes_in() -> None:
    cluster = formed(3, 1)
    cluster.kill("n1")
    cluster.run_until(lambda: any(event.kind == "election" for event in cluster.nodes["n4"].events), 60_000)
    cluster.split({"n4"}, {"n2", "n3", "n5", "n6"})
    cluster.run_until(
        lambda: any(event.kind == "election-lost" for event in cluster.nodes["n4"].events), 60_000
    )
    (asked,) = (event for event in cluster.nodes["n4"].events if event.kind == "election")
    (lost,) = (event for event in cluster.nodes["n4"].events if event.kind == "election-lost")
    assert asked.epoch == lost.epoch > 0


def test_views_that_differ_for_long() -> None:
    core = make_core()
    introduce(core, 1)

    def hear(view: int) -> list[str]:
        effects = tell(core, 1, bus.Probe(node_id(1), 0, 1, view, 0, 0))
        return [effect.kind for effect in effects if isinstance(effect, ClusterEvent)]

    assert hear(core.view_hash ^ 1) == []
    core.tick(core.now_ms + LONG_MS)
    core.take_effects()
    assert hear(core.view_hash ^ 1) == ["views-differ"]
    assert hear(core.view_hash ^ 1) == []
    assert hear(core.view_hash) == ["views-agree"]


def test_a_reset() -> None:
    core = make_core()
    core.take_effects()
    core.execute(core.now_ms, Reset(True, 0))
    (event,) = (effect for effect in core.take_effects() if isinstance(effect, ClusterEvent))
    assert (event.kind, event.node_id, event.address) == ("reset", core.me.node_id, "10.0.0.1:7001")
