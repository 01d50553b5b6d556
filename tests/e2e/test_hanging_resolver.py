"""Tests that real nodes fail over, restart and stop while every name lookup hangs."""

import shutil
import subprocess
from functools import partial
from pathlib import Path

import pytest

from starling.tools.lib.errors import AdminError
from starling.tools.lib.local.processes import NODE_COMMAND
from tests.e2e.managed import TIMEOUT_S
from tests.e2e.unsharded import UnshardedCluster
from tests.support.platforms import needs_linux
from tests.support.waiting import until

pytestmark = [
    pytest.mark.e2e,
    pytest.mark.skipif(not shutil.which("gcc"), reason="needs gcc"),
    needs_linux,
]


def named_cluster(folder, hang_file, directive):
    """Returns a cluster with the mock resolver, whose nodes announce their seed names by `directive`."""
    library, source = folder / "resolver.so", Path(__file__).with_name("hanging_resolver.c")
    subprocess.run(
        ["gcc", "-shared", "-fPIC", f'-DHANG_FILE="{hang_file}"', "-o", library, source, "-ldl"], check=True
    )
    cluster = UnshardedCluster(folder / "nodes", command=("env", f"LD_PRELOAD={library}", *NODE_COMMAND))
    ports = cluster.ports
    cluster.local.layout.options["cluster-seeds"] = " ".join(f"n{port}.test:{port}" for port in ports)
    for port in ports:
        cluster.node_dir(port).add_config(f"{directive} n{port}.test")
    return cluster


@pytest.mark.parametrize("directive", ["cluster-announce-hostname", "cluster-announce-ip"])
def test_nothing_waits_for_the_resolver(tmp_path, directive):
    hang_file = tmp_path / "hang"
    with named_cluster(tmp_path, hang_file, directive) as cluster:
        ports = cluster.ports

        def primaries():
            return [port for port in ports if len(cluster.in_sync(port)) == 2]

        until("both replicas to be in sync", primaries, TIMEOUT_S)
        primary, *replicas = sorted(ports, key=lambda port: port not in primaries())
        hang_file.touch()
        until("all nodes to look up all seeds", lambda: hang_file.stat().st_size >= 9, TIMEOUT_S)
        cluster.kill(primary)
        for port in replicas:
            until("a write", partial(cluster.plain_call, port, "SET", "k", 1), TIMEOUT_S, despite=AdminError)
        assert hang_file.stat().st_size == 9
        if directive == "cluster-announce-hostname":  # Otherwise nodes.conf has only names.
            cluster.restart(primary)
            until(
                "a write", partial(cluster.plain_call, primary, "SET", "k", 1), TIMEOUT_S, despite=AdminError
            )
        cluster.terminate(replicas[0])
