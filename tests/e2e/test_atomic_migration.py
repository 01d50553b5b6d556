"""Atomic slot migration between real processes, with TLS, a cluster secret and a restricted ACL user."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from tests.e2e.cluster import RunningCluster
from tests.support.peers import peer_program
from tests.support.process import output_of
from tests.support.waiting import until

pytestmark = pytest.mark.e2e
KEYS = 3000


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[RunningCluster]:
    options = {"cluster-secret": "the-secret-of-this-test-cluster", "cluster-node-timeout": "15000"}
    with RunningCluster(tmp_path_factory.mktemp("atomic"), 3, 0, tls=True, **options) as running:
        for primary in running.primaries():
            node = running.redis_to(primary.address[1])
            node.execute_command("ACL SETUSER repl on >secret +replconf +psync +ping")
            node.execute_command("ACL SETUSER default -replconf")
            node.execute_command("CONFIG SET masteruser repl masterauth secret")
        with running.redis() as client:
            client.mset_nonatomic({f"key:{number}": number for number in range(KEYS)})
        yield running


def values(cluster: RunningCluster) -> list[int]:
    with cluster.redis() as client:
        assert client.dbsize(target_nodes=client.PRIMARIES) == KEYS
        return list(map(int, client.mget_nonatomic([f"key:{number}" for number in range(KEYS)])))


@pytest.mark.portable
def test_import(cluster: RunningCluster) -> None:
    port = next(primary.address[1] for primary in cluster.primaries() if primary.address[1] != cluster.port)
    target = cluster.client(port)
    task = target.call("CLUSTER", "MIGRATION", "IMPORT", "0", "999")

    def status() -> list[object]:
        return target.call("CLUSTER", "MIGRATION", "STATUS", "ID", task)[0]

    until("the migration to end", lambda: status()[21] != -1)
    assert status()[10:14] == [b"state", b"completed", b"last_error", b""]
    cluster.wait_until_ok()
    assert values(cluster) == list(range(KEYS))


def test_valkey_cli_reshard(cluster: RunningCluster) -> None:
    source, target, _ = cluster.primaries()
    command = [peer_program("valkey-9.1", "cli"), *cluster.command_of("redis-cli")[1:]]
    command += [
        "--cluster",
        "reshard",
        cluster.address,
        "--cluster-use-atomic-slot-migration",
        "--cluster-yes",
    ]
    command += ["--cluster-from", source.id, "--cluster-to", target.id, "--cluster-slots", "500"]
    output = output_of(*command)
    assert b"success" in cluster.client(source.address[1]).call("CLUSTER", "GETSLOTMIGRATIONS")[0]
    cluster.wait_until_ok()
    moved = next(primary for primary in cluster.primaries() if primary.id == target.id)
    assert moved.slots > target.slots, output[-2000:]
    assert values(cluster) == list(range(KEYS))
