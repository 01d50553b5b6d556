"""Removes a node while a member is down, and adds it again."""

import pytest

from starling.tools.lib.local.cluster import HOST
from starling.tools.lib.nodes.topology import known_ids, view
from tests.e2e.cluster import REDIS_CLI, RunningCluster
from tests.support.waiting import until

pytestmark = [pytest.mark.e2e, pytest.mark.skipif(REDIS_CLI is None, reason="redis-cli is not installed")]


@pytest.mark.parametrize("tool", ["redis-cli", "starling"])
@pytest.mark.ci_cases(1)
def test_a_removal_lasts_until_the_node_is_added_again(tmp_path, tool):
    with RunningCluster(tmp_path, requirepass="pw") as cluster:
        login = "-a", "pw"
        absent, removed = (cluster.replica_of(each) for each in cluster.primaries()[:2])
        members = [port for port in cluster.ports if port != removed.address[1]]
        running = [port for port in members if port != absent.address[1]]

        def listing():
            return [port for port in members if removed.id in known_ids(view(cluster.client(port)))]

        cluster.kill(absent.address[1])
        if tool == "starling":
            assert "WARNING" not in cluster.starling("del-node", cluster.address, removed.id, *login)
        else:
            cluster.redis_cli(*login, "--cluster", "del-node", cluster.address, removed.id)
        cluster.kill(*running)
        cluster.restart(absent.address[1], *running)
        until("the member to drop the node", lambda: not listing())

        # Unlike `starling add-node`, redis-cli sends only one CLUSTER MEET.
        until(
            "the cluster",
            lambda: "[ERR]" not in cluster.starling("check", cluster.address, *login, code=None),
        )
        cluster.redis_cli(*login, "--cluster", "add-node", f"{HOST}:{removed.address[1]}", cluster.address)
        until("all members to list the node", lambda: listing() == members)
