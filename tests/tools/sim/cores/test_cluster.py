from __future__ import annotations

import pytest

from starling.cluster.core.effects import Send
from starling.protocol.gossip.codec import encode
from starling.tools.sim.cores.cluster import SOCKET_BYTES, CoreCluster
from starling.tools.sim.cores.network import LinkConditions
from starling.tools.sim.cores.nodes import SimNode


def loaded(seed: int = 1, count: int = 9, loss: float = 0.0) -> CoreCluster:
    cluster = CoreCluster(seed, conditions=LinkConditions(500, 500, loss))
    cluster.load(count, 3)
    return cluster


def test_loaded_cluster_is_healthy_and_converged() -> None:
    cluster = loaded()
    cluster.run(3000)
    assert all(node.core.is_ok for node in cluster.nodes.values())
    assert cluster.agree()
    assert len(cluster.views) == 1
    assert cluster.views.total() == 9


def test_cluster_can_be_formed_with_meet() -> None:
    cluster = CoreCluster(1)
    cluster.form(3, 1)
    assert cluster.agree()
    assert [node.core.me.is_replica for node in cluster.nodes.values()] == [False] * 3 + [True] * 3


def test_same_seed_gives_the_same_run() -> None:
    def history(seed: int) -> tuple[int, list[str], dict[str, int]]:
        cluster = loaded(seed, loss=0.1)
        cluster.trace = []
        cluster.run(1500)
        cluster.kill("n1")
        cluster.run(4000)
        return cluster.events, cluster.trace, dict(cluster.traffic.bytes)

    assert history(3) == history(3)
    assert history(3) != history(4)


def test_traffic_counts_the_encoded_frame_sizes() -> None:
    cluster = loaded()
    encoded_bytes = 0

    def count_bytes(_node: SimNode, effect: Send) -> None:
        nonlocal encoded_bytes
        encoded_bytes += len(encode(effect.message))

    cluster.on_send = count_bytes
    cluster.traffic.clear()
    cluster.run(2000)
    assert encoded_bytes == cluster.traffic.bytes.total() > 0


def test_a_dead_primary_is_replaced_and_comes_back_as_a_replica() -> None:
    cluster = loaded()
    cluster.run(1500)
    replicas = [name for name, node in cluster.nodes.items() if node.core.me.primary_id == cluster.id("n1")]
    cluster.kill("n1")
    assert cluster.run_until(lambda: any(not cluster.core(name).me.is_replica for name in replicas), 8000)
    cluster.restart("n1", host="10.0.9.9")
    assert cluster.run_until(lambda: cluster.core("n1").me.is_replica and cluster.agree(), 8000)
    assert cluster.core("n2").peers[cluster.id("n1")].host == "10.0.9.9"


def test_power_cut_keeps_fsynced_state_and_wipe_keeps_nothing() -> None:
    cluster = loaded()
    cluster.run(1500)
    cluster.nodes["n1"].disk, cluster.nodes["n1"].durable = "newer", "older"
    cluster.power_cut("n1")
    assert cluster.nodes["n1"].disk == "older"
    before = cluster.id("n2")
    cluster.wipe("n2")
    cluster.restart("n2")
    assert cluster.id("n2") != before
    assert len(cluster.core("n2").peers) == 1


def test_messages_for_a_paused_node_queue_in_its_socket_buffer() -> None:
    cluster = loaded()
    cluster.run(1500)
    cluster.stop("n1")
    cluster.run(600)
    node = cluster.nodes["n1"]
    assert node.held
    assert node.held_bytes <= SOCKET_BYTES
    cluster.resume("n1")
    assert not node.held
    assert cluster.run_until(cluster.agree, 5000) is not None


@pytest.mark.parametrize("rate", [0.9, 1.1])
def test_node_clock_can_drift(rate: float) -> None:
    cluster = loaded()
    node = cluster.nodes["n1"]
    cluster.run(1000)
    begin_ms = node.now_ms(cluster.now_us)
    node.drift(rate, cluster.now_us)
    assert node.now_ms(cluster.now_us) == begin_ms
    cluster.run(10_000)
    assert node.now_ms(cluster.now_us) - begin_ms == pytest.approx(10_000 * rate, abs=2)
    due_us = node.when_us(begin_ms + 20_000, cluster.now_us)
    assert node.now_ms(due_us) == begin_ms + 20_000


def test_slow_fsync_delays_outgoing_messages() -> None:
    cluster = loaded()
    cluster.run(1500)
    node = cluster.nodes["n1"]
    node.fsync_us = 300_000
    node.core.me.incarnation = node.core.members.saved_incarnation + 1
    incarnation = cluster.core("n2").peers[cluster.id("n1")].incarnation
    cluster.set_hostname("n1", "slow.one")
    assert node.busy_until_us == cluster.now_us + 300_000
    cluster.run(290)
    assert cluster.core("n2").peers[cluster.id("n1")].incarnation == incarnation
    assert cluster.run_until(lambda: cluster.core("n2").peers[cluster.id("n1")].hostname == "slow.one", 2000)
