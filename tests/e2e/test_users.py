"""Tests resharding, replication, failover and a restricted ACL user in a cluster whose default user is
disabled.
"""

from __future__ import annotations

import pytest
from redis.exceptions import NoPermissionError

from starling.tools.lib.client.connection import Access, Client
from starling.tools.lib.local.cluster import HOST
from starling.tools.lib.members.form import link_is_up
from starling.tools.lib.nodes.topology import view
from tests.e2e.cluster import RunningCluster
from tests.e2e.conftest import plain_and_tls
from tests.support.waiting import until

pytestmark = pytest.mark.e2e

ADMIN = ("admin", "secret")
LOGIN = ("--user", "admin", "--password", "secret")


def disable_default_user(cluster: RunningCluster) -> dict[int, Client]:
    """Creates the ACL users and disables the default one. Returns an admin client for each port."""
    clients = {}
    for node_dir in cluster.local.node_dirs:
        client = cluster.client(node_dir.port)
        client.call("ACL", "SETUSER", "admin", "on", ">secret", "allkeys", "allchannels", "allcommands")
        client.call(
            "ACL",
            "SETUSER",
            "app",
            "on",
            ">p",
            "~app:*",
            "+@read",
            "+@write",
            "+@connection",
            "+cluster|slots",
        )
        client.call("CONFIG", "SET", "masteruser", "admin", "masterauth", "secret")
        client.call("ACL", "SETUSER", "default", "off")
        clients[node_dir.port] = Client((HOST, node_dir.port), Access(ADMIN, cluster.local.access.tls))
    return clients


@plain_and_tls
def test_a_cluster_without_a_default_user(cluster: RunningCluster) -> None:
    source, target = (member.address[1] for member in cluster.primaries()[:2])
    clients = disable_default_user(cluster)
    app = cluster.redis(username="app", password="p")
    for number in range(500):
        app.set(f"app:{number}", number)
    with pytest.raises(NoPermissionError):
        app.get("other")
    text = cluster.starling(
        *("reshard", f"{HOST}:{source}", "--from", f"{HOST}:{source}", "--to", f"{HOST}:{target}"),
        *("--slots", "300", "--yes", *LOGIN),
    )
    assert "[OK] 300 slots moved" in text
    me = view(clients[target])[0].id
    (replica,) = (one.address[1] for one in view(clients[target]) if one.primary_id == me)
    clients[target].call("CLIENT", "KILL", "TYPE", "replica")
    until("the replica to log in again", lambda: link_is_up(clients[replica]))
    cluster.starling("failover", f"{HOST}:{replica}", *LOGIN)
    assert [app.get(f"app:{number}") for number in range(500)] == [b"%d" % n for n in range(500)]
    for client in (app, *clients.values()):
        client.close()
