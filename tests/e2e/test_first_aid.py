"""Tests readiness and CONFIG SET on real processes whose disks are all full or hanging."""

import os
import subprocess
from contextlib import ExitStack, closing, contextmanager, suppress

import pytest

from starling.tools.lib.client.connection import ServerError, config, info
from starling.tools.lib.local.ports import free_port
from tests.e2e.http_client import get
from tests.e2e.managed import TIMEOUT_S, SeededCluster
from tests.e2e.unsharded import UnshardedCluster
from tests.support.slow_disk import SlowDisks
from tests.support.waiting import until

pytestmark = pytest.mark.e2e

UNSTORED = "cluster_unstored_settings"
STOP_WRITES = "stop-writes-on-bgsave-error"


@pytest.fixture
def disk(tmp_path):
    mount = ["mount", "-t", "tmpfs", "-o", "size=16m", "tmpfs", tmp_path]
    if os.geteuid() or subprocess.run(mount, check=False).returncode:
        pytest.skip("needs root, to mount a filesystem")
    yield tmp_path
    subprocess.run(["umount", "--lazy", tmp_path], check=True)


@contextmanager
def filled(disk):
    with suppress(OSError):
        (disk / "filler").write_bytes(bytes(16 << 20))
    try:
        yield
    finally:
        (disk / "filler").unlink()


def until_all(cluster, what, holds):
    until(what, lambda: all(holds(info(cluster.client(port))) for port in cluster.running_ports()), TIMEOUT_S)


def readiness(port):
    return get(port, "/ready", TIMEOUT_S)[0]


def test_with_all_disks_full_the_nodes_stay_ready_and_first_aid_works(disk):
    cluster = UnshardedCluster(disk / "nodes", save="3600 1", appendonly="no")
    metrics = {port: free_port() for port in cluster.standalone_ports}
    for port, metrics_port in metrics.items():
        cluster.node_dir(port).add_config(f"metrics-port {metrics_port}")
    with cluster, closing(cluster.plain_client(cluster.wait_for_roles()[1][0])) as client:
        client.call("SET", "key", value := os.urandom(100_000))
        with filled(disk):
            for port in metrics:
                cluster.client(port).call("BGSAVE")
            until_all(cluster, "failed saves", lambda fields: fields["rdb_last_bgsave_status"] == "err")
            with pytest.raises(ServerError, match="MISCONF"):
                client.call("SET", "key", 2)
            assert f"{STOP_WRITES} no" in cluster.starling("status", cluster.address)
            until("ready nodes", lambda: {*map(readiness, metrics.values())} == {200})
            assert client.call("GET", "key") == value
            assert client.call("CONFIG", "SET", STOP_WRITES, "no") == b"OK"
            assert client.call("SET", "key", 2) == b"OK"
            assert info(client)[UNSTORED] == STOP_WRITES
            assert f"{STOP_WRITES} is not stored" in cluster.starling("status", cluster.address)
        until_all(cluster, "the setting to be stored", lambda fields: UNSTORED not in fields)
        cluster.kill(*metrics)
        for port in metrics:
            cluster.local.start(cluster.node_dir(port))
        with closing(cluster.plain_client(cluster.wait_for_roles()[0])) as again:
            assert config(again, STOP_WRITES) == "no"


def test_the_aof_of_a_sharded_cluster_can_be_turned_off_on_full_disks(disk):
    options = {"cluster-replicas": "0", "cluster-write-acks": "0", "cluster-node-timeout": "15000"}
    with SeededCluster(disk / "nodes", 3, tls=False, **options) as cluster:
        cluster.wait_for_status("three shards", lambda status: status.is_stable)
        cluster.wait_until_ok(TIMEOUT_S)

        def write_to_each_shard():
            written = 0
            for port in cluster.running_ports():
                for key in "abc":
                    with suppress(ServerError):
                        written += cluster.client(port).call("SET", key, bytes(100_000)) == b"OK"
            return written

        with filled(disk):
            until("writes to be refused", lambda: not write_to_each_shard())
            assert "not stored" in cluster.starling("config", "set", cluster.address, "appendonly", "no")
            assert write_to_each_shard() == 3
        until_all(cluster, "the setting to be stored", lambda fields: UNSTORED not in fields)


def test_settings_change_while_all_fsyncs_hang(tmp_path):
    disks = SlowDisks(tmp_path)
    with UnshardedCluster(tmp_path / "nodes", command=disks.command()) as cluster:
        primary, (relay, _) = cluster.wait_for_roles()
        with ExitStack() as stack, closing(cluster.plain_client(relay)) as client:
            for port in cluster.standalone_ports:
                disks.hang(port)
                stack.callback(disks.recover, port)
            for name in ("appendfsync", "appendonly"):
                assert client.call("CONFIG", "SET", name, "no") == b"OK"
                assert client.call("SET", "key", name) == b"OK"
            assert info(client)[UNSTORED] == "appendfsync,appendonly"
        until_all(cluster, "the settings to be stored", lambda fields: UNSTORED not in fields)
        assert cluster.wait_for_roles()[0] == primary
