"""Tests that a node refuses members of a release before 2.0, and that no slot gets two servers by that."""

from __future__ import annotations

from dataclasses import replace

import pytest

from starling.cluster.core.effects import Trace
from starling.cluster.core.membership.capabilities import LOG_PERIOD_MS
from starling.cluster.core.state.outbox import is_about_capabilities
from starling.protocol.gossip import messages as bus
from starling.protocol.gossip.capabilities import RELEASE_2_0
from tests.cluster.core.recorded import RecordedCluster

pytestmark = pytest.mark.slow

RELEASE_1_4 = RELEASE_2_0 & (1 << 28) - 1
NAMES = frozenset(f"n{number}" for number in range(1, 7))


class Mixed(RecordedCluster):
    """Three shards of two nodes. Those in `old` give the others the capabilities `advertised`."""

    def __init__(self, seed: int = 1, advertised: int = RELEASE_1_4, write_acks: int = 0, **options) -> None:
        super().__init__(seed, **options)
        self.old: set[str] = set()
        self.advertised, self.settings.write_acks = advertised, write_acks
        self.form(3, 1)
        self.run(3000)

    def _deliver(self, target, source, message, size):
        is_answer = isinstance(message, bus.RumorAcks) and not message.acks
        if is_answer and self.name_of(message.sender) in self.old and target.name not in self.old:
            message = replace(message, capabilities=self.advertised)
        super()._deliver(target, source, message, size)

    def refused_by(self, name: str) -> set[str]:
        return {self.name_of(peer.node_id) for peer in self.core(name).members.others if peer.is_refused}

    def warnings(self, name: str) -> list[str]:
        return [each.text for each in self.emitted(name, Trace) if each.text.startswith("Refusing")]

    def until_healthy(self) -> None:
        self.until_all(lambda core: core.is_ok and not core.members.failing, 10_000)
        self.until(self.agree, 10_000)
        assert not any(map(self.refused_by, self.nodes))


@pytest.mark.parametrize("advertised", [0, RELEASE_1_4])
def test_the_others_refuse_an_old_primary_replace_it_and_say_what_to_do(advertised):
    cluster = Mixed(advertised=advertised)
    cluster.old = {"n1"}
    cluster.restart("n1")
    cluster.until(lambda: cluster.servers(0) == ["n4"], 10_000)
    cluster.sent.clear()
    cluster.run(LOG_PERIOD_MS // 4)
    assert cluster.core("n2").is_ok
    assert cluster.core("n2").queries.refused_addresses() == ["10.0.0.1:7000"]
    assert all(is_about_capabilities(message) for *_, to, message in cluster.sent if to == "n1")
    assert cluster.warnings("n2") == [
        "Refusing the node at 10.0.0.1:7000: it runs a release before 2.0. Bring every node to 2.0 first, "
        "including any newer one, or stop the whole cluster and start it with this release."
    ]


@pytest.mark.parametrize("host", ["", "10.9.0.1"], ids=["same address", "moved"])
def test_a_refused_member_is_accepted_once_it_is_upgraded(host):
    cluster = Mixed()
    cluster.old = {"n4"}
    cluster.restart("n4")
    cluster.run(5000)
    assert cluster.refused_by("n1") == {"n4"}
    cluster.old = set()
    cluster.restart("n4", host=host)
    cluster.until_healthy()


@pytest.mark.parametrize("write_acks", [0, 1])
@pytest.mark.parametrize("seed", range(3))
def test_a_primary_that_is_upgraded_alone_never_serves_and_can_go_back(seed, write_acks):
    cluster = Mixed(seed, write_acks=write_acks)
    cluster.old = set(NAMES - {"n1"})
    core = cluster.restart("n1").core
    assert cluster.run_until(lambda: core.is_ok, 10_000) is None
    assert cluster.refused_by("n1") == cluster.old
    assert cluster.servers(0) == ["n4"]
    cluster.old = set()
    cluster.restart("n1")
    cluster.until_healthy()
    assert cluster.core("n1").me.primary_id == cluster.id("n4")


def test_acks_that_came_before_a_refusal_do_not_let_a_restarted_primary_serve():
    cluster = Mixed(node_timeout_ms=5000)
    cluster.old = set(NAMES - {"n1"})
    cluster.drops = lambda source, message: source == "n1" and is_about_capabilities(message)
    core = cluster.restart("n1").core
    cluster.run(500)
    assert core.identity.is_held and not cluster.refused_by("n1")
    cluster.drops = lambda _source, _message: False
    assert cluster.run_until(lambda: core.is_ok, 10_000) is None


def test_a_refusal_does_not_outlast_a_stop_and_start_of_the_whole_cluster():
    cluster = Mixed()
    cluster.old = {"n4", "n5"}
    for name in sorted(cluster.old):
        cluster.restart(name)
    cluster.run(5000)
    for name in sorted(NAMES):
        cluster.kill(name)
    cluster.old = set()
    # Release 1.3 saves the features of its members.
    cluster.nodes["n1"].disk = cluster.nodes["n1"].disk.replace(" end 1", f" features {3 << 21} end 1")
    for name in sorted(NAMES):
        cluster.restart(name)
    cluster.until_healthy()
