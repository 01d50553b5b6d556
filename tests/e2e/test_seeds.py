"""Tests founding, rejoining and CONFIG REWRITE with seed names on real processes."""

from __future__ import annotations

from pathlib import Path

import pytest
import redis

from starling.tools.lib.local.ports import free_port
from tests.support.process import Process, Start

pytestmark = pytest.mark.e2e


def test_nodes_found_a_cluster_and_a_new_node_joins_it(start: Start, tmp_path: Path) -> None:
    first = free_port(4)
    seeds = " ".join(f"localhost:{port}" for port in range(first, first + 3))

    def start_node(port: int, *arguments: str) -> Process:
        folder = tmp_path / str(port)
        folder.mkdir()
        (folder / "node.conf").write_text(
            f"port {port}\nbind 127.0.0.1\ncluster-enabled yes\ncluster-secret 0123456789abcdef\n"
            "cluster-shards 3\ncluster-replicas 0\ncluster-settle-ms 0\n"
        )
        return start("node.conf", *arguments, folder=folder)

    nodes = [start_node(port, "--cluster-seeds", seeds) for port in (first, first + 1)]
    nodes[0].wait_for(f"Not in a cluster yet: seed localhost:{first + 2} does not answer")
    nodes.append(start_node(first + 2, "--cluster-seeds", seeds))
    for node in nodes:
        node.wait_for("Cluster state changed: ok")
    with redis.RedisCluster("127.0.0.1", first) as client:
        assert client.set("key", "value")

    spare = start_node(first + 3)
    spare.wait_for("Ready to accept connections")
    with redis.Redis("127.0.0.1", first + 3) as client:
        client.config_set("cluster-seeds", seeds)
        client.config_rewrite()
    spare.wait_for("Cluster state changed: ok")
    assert f"localhost:{first + 2}" in (tmp_path / str(first + 3) / "node.conf").read_text()
