"""Tests a TLS cluster with unauthenticated connections and with runtime changes to its TLS settings."""

from __future__ import annotations

import shutil
import socket
import time
from collections.abc import Iterator
from contextlib import ExitStack
from itertools import chain
from pathlib import Path

import pytest

from starling.hot_path import IS_COMPILED
from starling.tools.lib.client.connection import Client, info
from starling.tools.lib.client.waiting import wait_until
from starling.tools.lib.local.cluster import HOST
from starling.tools.lib.local.ports import free_port
from starling.tools.lib.nodes.topology import cluster_info, view
from tests.e2e.cluster import RunningCluster
from tests.support.certificates import Certificates
from tests.support.platforms import HAS_MALLINFO
from tests.support.waiting import until

pytestmark = pytest.mark.e2e


@pytest.fixture
def cluster(tmp_path: Path) -> Iterator[RunningCluster]:
    with RunningCluster(tmp_path, 3, 0, tls=True) as running:
        yield running


@pytest.mark.parametrize("offset", [0, 10000], ids=["clients", "bus"])
@pytest.mark.portable
def test_no_key_is_evicted_for_handshakes(cluster: RunningCluster, offset: int) -> None:
    client = cluster.client(cluster.port)

    def used_bytes() -> int:
        return int(info(client, "memory")["used_memory"])

    client.call_all([("SET", f"{{b}}{number}", "v") for number in range(100)])
    # Only mallinfo2() counts OpenSSL's memory.
    headroom = 3 << 20 if HAS_MALLINFO and not IS_COMPILED else 400 << 10
    limit = used_bytes() + headroom
    client.call("CONFIG", "SET", "maxmemory", limit, "maxmemory-policy", "allkeys-lru")
    with ExitStack() as stack:
        for _ in range(500):
            connection = stack.enter_context(socket.create_connection((HOST, cluster.port + offset)))
            connection.sendall(b"\x16\x03")  # The first bytes of a TLS handshake.
        until("the handshakes", lambda: used_bytes() > limit + headroom // 3)
        client.call("SET", "{b}0", "w")
        assert client.call("DBSIZE") == 100


def replace_reloaded_files(
    cluster: RunningCluster, clients: list[Client], certificates: Certificates
) -> None:
    """Lets some nodes reload their TLS files, and replaces those once they have UDP keys for all nodes."""
    paths = {name: cluster.local.node_dirs[0].log.with_name(name) for name in certificates.options()}
    for name, path in paths.items():
        shutil.copy(clients[0].call("CONFIG", "GET", name)[1].decode(), path)
    for client in clients:
        client.call("CONFIG", "SET", *chain(*((name, str(path)) for name, path in paths.items())))
        client.call("CONFIG", "SET", "tls-auto-reload-interval", 1)

    def newest_link_ms() -> int:
        return max((link[5] for client in clients for link in client.call("CLUSTER", "LINKS")), default=0)

    def datagrams() -> int:
        return int(cluster_info(clients[0])["cluster_stats_datagrams_sent"])

    # Nothing but the reload may open a link after this, or that handshake would find the new files.
    before = datagrams()
    until("probes over UDP", lambda: datagrams() > before + 10)
    until("links that outlive two reloads", lambda: 0 < newest_link_ms() < time.time() * 1000 - 2500)
    for name, path in paths.items():
        shutil.copy(certificates.options()[name], path)


@pytest.mark.parametrize("how", ["config-set", "auto-reload"])
def test_a_node_whose_ca_is_no_longer_trusted_is_marked_as_failed(
    cluster: RunningCluster, certificates: Certificates, how: str
) -> None:
    *renewed, _ = cluster.local.clients.values()
    if how == "config-set":
        for client in renewed:
            client.call("CONFIG", "SET", *chain(*certificates.options().items()))
    else:
        replace_reloaded_files(cluster, renewed, certificates)

    def problem() -> str:
        failed = [one.address[1] for client in renewed for one in view(client) if "fail" in one.flags]
        return "" if failed == [cluster.port + 2] * 2 else f"failed are {failed}"

    wait_until("the two to agree that the third has failed", problem, 30)


def test_the_bus_port_stays_when_the_client_port_changes(cluster: RunningCluster) -> None:
    client = cluster.client(cluster.port)
    client.call("CONFIG", "SET", "tls-port", free_port())
    client.call("CONFIG", "REWRITE")
    assert cluster.local.node_dirs[0].saved("cluster-port") == str(cluster.port + 10000)
