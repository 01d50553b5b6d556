"""Tests how the addresses that nodes announce to clients spread, and which clients are given them."""

from __future__ import annotations

import pytest

from starling.cluster.core import client_addresses, nodes_format
from starling.cluster.core.peers import Peer
from starling.cluster.core.settings import NO_CLIENT_ENDPOINT, ClientEndpoint, Settings
from starling.cluster.spec.client_origin import ClientOrigin
from starling.tools.sim.cores.cluster import CoreCluster
from starling.tools.sim.cores.network import LinkConditions
from tests.cluster.core.recorded import formed
from tests.cluster.core.single_core import node_id

ENDPOINT = ClientEndpoint("192.0.2.1", "2001:db8::1", 9000, 9001)


@pytest.mark.parametrize(
    ("has_external_port", "origin", "expected"),
    [
        (False, ClientOrigin(), ("192.0.2.1", 9000)),
        (False, ClientOrigin(by_tls=True), ("192.0.2.1", 9001)),
        (False, ClientOrigin(by_ipv6=True), ("2001:db8::1", 9000)),
        (True, ClientOrigin(), ("10.0.0.1", 7000)),
        (True, ClientOrigin(by_tls=True, by_ipv6=True), ("10.0.0.1", 7001)),
        (True, ClientOrigin(by_external_port=True), ("192.0.2.1", 9000)),
        (True, ClientOrigin(by_tls=True, by_external_port=True), ("192.0.2.1", 9001)),
    ],
)
def test_the_address_depends_on_how_the_client_connected(has_external_port, origin, expected):
    settings = Settings(has_external_port=has_external_port)
    peer = Peer(node_id(1), "10.0.0.1", 7000, 17000, tls_port=7001, client_endpoint=ENDPOINT)
    host = client_addresses.endpoint(settings, peer, origin)
    assert (host, client_addresses.port(settings, peer, origin)) == expected


def test_parts_that_are_not_announced_come_from_the_internal_address():
    peer = Peer(node_id(1), "10.0.0.1", 7000, 17000, client_endpoint=ClientEndpoint("192.0.2.1"))
    assert client_addresses.ports(Settings(), peer, ClientOrigin()) == (7000, 0)
    assert client_addresses.ip(Settings(), peer, ClientOrigin(by_ipv6=True)) == "10.0.0.1"


def seen(cluster, name, *, without=()):
    cores = (node.core for node in cluster.running() if node.name not in without)
    return {core.peers[cluster.id(name)].client_endpoint for core in cores}


@pytest.mark.parametrize("seed", range(5))
@pytest.mark.slow
def test_changes_reach_every_member_despite_loss_and_restarts(seed):
    cluster = CoreCluster(seed, conditions=LinkConditions(loss=0.1, reordering=0.1))
    cluster.form(4, 1)
    for endpoint in (ENDPOINT, ENDPOINT._replace(port=9100), NO_CLIENT_ENDPOINT, ENDPOINT):
        cluster.kill("n3")
        cluster.configure("n2", "client_endpoint", endpoint._replace(tls_port=1))
        cluster.run(3)
        cluster.configure("n2", "client_endpoint", endpoint)
        cluster.run(100)
        cluster.restart("n3")
        assert cluster.run_until(lambda now=endpoint: seen(cluster, "n2") == {now}, 30_000) is not None
    # The restarted node has the default settings again.
    cluster.restart("n2")
    assert cluster.run_until(lambda: seen(cluster, "n2") == {NO_CLIENT_ENDPOINT}, 30_000) is not None


def test_a_restarted_node_knows_the_addresses_before_it_hears_from_anyone():
    cluster = formed(3)
    cluster.configure("n1", "client_endpoint", ENDPOINT)
    cluster.until(lambda: seen(cluster, "n1") == {ENDPOINT}, 5000)
    cluster.run(2000)
    core = cluster.restart("n2").core
    assert core.peers[cluster.id("n1")].client_endpoint == ENDPOINT


def test_the_fields_that_valkey_writes_to_nodes_conf_are_read():
    fields = "client-tls-port=9001,client-tcp-port=9000,client-ipv6=2001:db8::1,client-ipv4=192.0.2.1"
    text = f"{node_id(1)} :7000@17000,,{fields} myself,master - 0 0 0 connected\n"
    assert nodes_format.parse(text + "vars currentEpoch 0 lastVoteEpoch 0\n").me.client_endpoint == ENDPOINT
