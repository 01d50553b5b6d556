"""Tests logins on a node that has shared users and is loading its data."""

import pytest
import redis

from tests.e2e.unsharded import UnshardedCluster
from tests.support.waiting import until

pytestmark = pytest.mark.e2e


def test_a_probe_works_during_the_load_and_a_retired_password_reaches_no_data(tmp_path, by_tls):
    with UnshardedCluster(tmp_path, tls=by_tls, appendonly="no", **{"cluster-write-acks": "0"}) as cluster:
        primary, (replica, _) = cluster.wait_for_roles()
        admin = cluster.client(primary)
        for rules in ("probe on >pw +ping +info", "app on >old ~* +keys", "default -keys"):
            admin.call("CLUSTER", "SHARED", "ACL", "SETUSER", *rules.split())
        admin.call("EVAL", "for i = 1, 5000 do redis.call('SET', i, i) end", 0)
        until("the keys", lambda: cluster.client(replica).call("DBSIZE") == 5000, 60)
        cluster.save(replica)
        cluster.terminate(replica)
        admin.call("CLUSTER", "SHARED", "ACL", "SETUSER", "app", "<old", ">new")
        slow = {"key-load-delay": "3000"}
        cluster.local.start(cluster.node_dir(replica), slow)

        with cluster.redis_to(replica, retry=None) as client:
            until("the load", lambda: client.info()["loading"], despite=redis.ConnectionError)
        for protocol in (2, 3):
            with cluster.redis_to(
                replica, username="probe", password="pw", protocol=protocol, retry=None
            ) as probe:
                assert probe.info()["loading"]
        with cluster.redis_to(replica, single_connection_client=True) as app:
            assert app.auth("old", "app")
            cluster.client(replica).call("CONFIG", "SET", "key-load-delay", 0)
            cluster.wait_for_roles()
            with pytest.raises(redis.exceptions.NoPermissionError):
                app.keys()
