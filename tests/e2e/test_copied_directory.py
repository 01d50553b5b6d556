"""A real process on a copy of a running primary's directory."""

import shutil
import signal

import pytest
from redis import Redis, RedisError

from starling.tools.lib.local.ports import free_port
from tests.e2e.unsharded import UnshardedCluster
from tests.support.waiting import until


def test_a_copy_stays_out_until_its_original_is_gone(tmp_path, start):
    with UnshardedCluster(tmp_path / "cluster", appendonly="yes") as cluster:
        primary, (replica, _) = cluster.wait_for_roles()
        with cluster.paused(primary):
            folder = shutil.copytree(cluster.node_dir(primary).folder, tmp_path / "copy")
        port = free_port()
        seeds = cluster.local.layout.options["cluster-seeds"].split()
        kind = "--cluster-enabled", "yes", "--cluster-unsharded", "yes", "--cluster-seeds", *seeds
        settings = "--appendonly", "yes", "--cluster-node-timeout", "1000"
        start("--port", str(port), *kind, *settings, folder=folder).wait_for(
            "Another process has this node's id"
        )
        with Redis(port=port) as client:
            with pytest.raises(RedisError, match=f"{primary} has its node id"):
                client.set("key", "lost")
            cluster.wait_for_roles()
            cluster.plain_call(replica, "SET", "key", "kept")
            cluster.signal(primary, signal.SIGKILL)
            until("the copy to sync", lambda: client.info().get("master_link_status") == "up", 60)
            client.execute_command("READONLY")
            assert client.get("key") == b"kept"
