"""Tests that the shortcut for routine probes and acks saves work, and changes no decision."""

from dataclasses import replace

import pytest

from starling.cluster.core.components import Components
from starling.cluster.core.effects import InSyncChanged
from starling.cluster.core.steady import Steady
from starling.protocol.gossip.messages import Ack
from tests.cluster.core.recorded import formed


def messages_during_faults(write_acks):
    cluster = formed(3, 1, loss=0.02)
    for name in cluster.nodes:
        cluster.configure(name, "write_acks", write_acks)
    for fault, name in (
        (cluster.kill, "n1"), (cluster.restart, "n1"), (cluster.stop, "n2"), (cluster.resume, "n2"),
    ):  # fmt: skip
        cluster.run(4000)
        fault(name)
    cluster.run(4000)
    return cluster.sent


@pytest.mark.parametrize("write_acks", [0, 1])
def test_the_same_messages_are_sent_without_the_shortcut(monkeypatch, write_acks):
    sent = messages_during_faults(write_acks)
    monkeypatch.setattr(Steady, "is_healthy", lambda _: False)
    assert messages_during_faults(write_acks) == sent


NEWS = {"epoch": 99, "view": 1, "accused": 1, "stale": True, "health": 1, "priority": 7, "link_down": True}
NEWS["indexes"] = 2


@pytest.mark.parametrize("field", [None, *NEWS])
def test_only_an_ack_with_news_reaches_all_components(monkeypatch, field):
    cluster, updated = formed(3, run_ms=5000), []
    _, source, target, ack = next(each for each in reversed(cluster.sent) if isinstance(each[3], Ack))
    monkeypatch.setattr(Components, "update", lambda components: updated.append(components))
    message = replace(ack, **{field: NEWS[field]}) if field else ack
    cluster.core(target).receive(cluster.now_ms, cluster.nodes[source].address, message)
    assert bool(updated) == bool(field)


def test_a_steady_node_asks_all_components_once_a_second(monkeypatch):
    cluster, ticked, tick = formed(3, run_ms=5000), [], Components.tick
    monkeypatch.setattr(Components, "tick", lambda components: ticked.append(tick(components)))
    cluster.run(6000)
    assert 4 <= len(ticked) / len(cluster.nodes) <= 7


def test_the_server_is_notified_of_a_renewed_read_lease_only_if_it_had_ended():
    cluster = formed(3)
    for name in cluster.nodes:
        cluster.configure(name, "write_acks", 1)
    core = cluster.core("n1")
    cluster.run(2000)
    cluster.effects.clear()
    cluster.run(2000)
    assert core.read_lease_ends_ms() > cluster.now_ms
    assert not cluster.emitted("n1", InSyncChanged)

    cluster.drops = lambda _source, message: isinstance(message, Ack)
    cluster.until(lambda: core.read_lease_ends_ms() < cluster.now_ms, 1000)
    cluster.drops = lambda _source, _message: False
    cluster.effects.clear()
    cluster.until(lambda: core.read_lease_ends_ms() > cluster.now_ms, 1000)
    assert cluster.emitted("n1", InSyncChanged)
