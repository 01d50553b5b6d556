"""Tests clusters behind NAT or a sidecar proxy, where a source address identifies no node."""

from __future__ import annotations

import pytest

from tests.cluster.core.discovery.seeded import core, restart, wipe
from tests.cluster.node.bus.translated import GATEWAY, SECRET, SIDECAR, Translated

NETWORKS = {
    "sidecar": {"proxy": SIDECAR},
    "sidecar-announced": {"proxy": SIDECAR, "announce": True},
    "sidecar-without-udp": {"proxy": SIDECAR, "announce": True, "udp": False},
    "proxy": {"proxy": GATEWAY},
    "nat": {"proxy": GATEWAY, "announce": True, "masquerade": True},
}
pytestmark = [pytest.mark.slow, pytest.mark.parametrize("secret", ["", SECRET], ids=["plain", "secret"])]
networks = pytest.mark.parametrize("network", NETWORKS)
BY_HAND = {"cluster_seeds": "", "cluster_shards": "0"}


@networks
@pytest.mark.ci_cases(5)
def test_a_cluster_is_founded_fails_over_and_takes_in_a_wiped_node(network, secret):
    cluster = Translated(**NETWORKS[network], cluster_secret=secret, cluster_write_acks="1")
    cluster.until_healthy(10_000)
    cluster.run(5000)
    assert cluster.rejected() == 0
    cluster.set("key", "value")
    primary = next(host for host in cluster.hosts if host.call("EXISTS", "key") == 1)
    primary.crash()
    cluster.until(lambda: sum(bool(core(host).me.owned) for host in cluster.alive()) == 3, 10_000)
    restart(primary)
    cluster.until_healthy(10_000)
    wipe(primary)
    cluster.until(cluster.is_whole, 2000)
    assert cluster.get("key") == b"value"


@networks
@pytest.mark.ci_cases(5)
def test_nodes_that_all_have_new_addresses_reunite_through_their_seeds(network, secret):
    cluster = Translated(**NETWORKS[network], cluster_secret=secret)
    cluster.until_healthy()
    cluster.set("key", "value")
    cluster.move_all(cluster_seeds="10.0.1.4:7000 10.0.1.5:7000")
    cluster.until_healthy(15_000)
    assert cluster.get("key") == b"value"


@pytest.mark.parametrize(("network", "by"), [("sidecar", "hostnames"), ("proxy", "seeds"), ("nat", "seeds")])
@pytest.mark.ci_cases(3)
def test_a_cluster_is_formed_by_hand_and_reunites_at_new_addresses(network, secret, by):
    cluster = Translated(**NETWORKS[network], cluster_secret=secret, **BY_HAND)
    if by == "hostnames":
        for number, host in enumerate(cluster.hosts, 1):
            restart(host, cluster_announce_hostname=f"n{number}")
    cluster.form(3)
    cluster.until_healthy(10_000)
    cluster.run(100)
    cluster.move_all(cluster_seeds="n1:7000" if by == "seeds" else "")
    cluster.until_healthy(20_000)
