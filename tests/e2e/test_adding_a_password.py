"""Tests that a password can be added to the files of a running cluster, node by node."""

import pytest
import redis

from tests.e2e.unsharded import UnshardedCluster
from tests.support.waiting import until

pytestmark = pytest.mark.e2e


def test_replicas_with_the_password_get_the_writes_of_a_primary_without_it(tmp_path, by_tls):
    with UnshardedCluster(tmp_path, tls=by_tls, **{"cluster-write-acks": "0"}) as cluster:
        primary, replicas = cluster.wait_for_roles()

        def ask(port, *request):
            with cluster.redis_to(port, password="pw", retry=None) as client:
                try:
                    return client.execute_command(*request) or {}
                except redis.RedisError:
                    return {}

        def add_password(port):
            cluster.node_dir(port).add_config("requirepass pw", "masterauth pw")
            cluster.terminate(port)
            cluster.local.start(cluster.node_dir(port))
            until("the link", lambda: ask(port, "INFO").get("master_link_status") == "up", 60)

        for port in replicas:
            add_password(port)
        until("a write", lambda: cluster.client(primary).pipeline([("SET", "k", "v")]) == [b"OK"], 60)
        add_password(primary)
        until("the value", lambda: b"v" in [ask(port, "GET", "k") for port in replicas], 60)
