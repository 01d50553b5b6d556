"""Changes the voters of an unsharded cluster of real processes, and keeps earlier releases out of it."""

from __future__ import annotations

import shutil

import pytest
import redis

from starling.tools.up.ports import free_port
from tests.e2e.load import Appender
from tests.e2e.managed import TIMEOUT_S, SeededCluster
from tests.e2e.subcommands import INTERVAL_S, run
from tests.support import releases
from tests.support.platforms import needs_linux
from tests.support.waiting import until

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(900)]

UNSHARDED = {"cluster-unsharded": "yes", "cluster-shards": "0", "cluster-replicas": "2"}


def with_voters(cluster, count, members):
    return cluster.wait_for_status(
        f"{count} voters",
        lambda one: one.is_stable and (len(one.voters), len(one.members)) == (count, members),
    )


def test_the_voters_grow_shrink_and_replace_a_killed_primary(tmp_path, by_tls):
    options = UNSHARDED | {"cluster-replace-after-ms": "3000"}
    with SeededCluster(tmp_path, 5, tls=by_tls, **options) as cluster:
        with_voters(cluster, 3, 5)
        cluster.wait_until_ok()
        with Appender(cluster, INTERVAL_S) as writer:
            for replicas in (4, 2):
                writer.wait_for_writes(20)
                run(cluster, "scale", "--replicas", str(replicas), "--wait")
                status = with_voters(cluster, replicas + 1, 5)
            cluster.kill(status.member(status.coordinator).port)
            assert status.coordinator not in with_voters(cluster, 3, 4).voters
            writer.wait_for_writes(20)
        assert writer.lost() == []


@needs_linux  # 41037ec runs nowhere else.
@pytest.mark.parametrize("commit", [releases.FIRST_COMPATIBLE, releases.FIRST_SELF_MANAGING])
def test_an_earlier_release_does_not_join(start, tmp_path, commit):
    ports = {"old": (first := free_port(2)), "new": first + 1}
    seeds = ["--cluster-seeds", f"127.0.0.1:{ports['new']}"]

    def start_node(name, *args):
        common = ["--port", str(ports[name]), "--cluster-enabled", "yes", "--cluster-node-timeout", "1000"]
        command = releases.node_command(commit) if name == "old" else None
        return start(*common, *args, folder=tmp_path / name, command=command)

    alone = ["--cluster-replicas", "0", "--cluster-settle-ms", "100"]
    new = start_node("new", *seeds, "--cluster-unsharded", "yes", *alone)
    new.wait_for("The wanted shape is now one primary", TIMEOUT_S)
    has_seeds = commit == releases.FIRST_SELF_MANAGING
    old = start_node("old", *seeds * has_seeds)
    old.wait_for("Ready to accept connections", TIMEOUT_S)
    if has_seeds:
        old.wait_for("has cluster-name ':cluster-unsharded'", TIMEOUT_S)
    clients = {name: redis.Redis(port=port, socket_timeout=30) for name, port in ports.items()}
    for source, target in (("old", "new"), ("new", "old")):
        clients[source].execute_command("CLUSTER MEET", "127.0.0.1", ports[target])
    until(
        "both refusals",
        lambda: sum("cluster-unsharded" in each for each in new.lines if "meet" in each) >= 2,
    )
    for client in clients.values():
        with client:
            until("the handshake to end", lambda: len(client.execute_command("CLUSTER NODES")) == 1)  # noqa: B023

    old.kill()
    shutil.copy(tmp_path / "new" / "nodes.conf", tmp_path / "old")
    code, output = start_node("old").end()
    assert (code, "cluster-unsharded" in output) == (1, True)
