"""The run on real processes in `make test`. It needs no other program."""

from __future__ import annotations

import pytest

from starling.testing import Cluster, Options
from tests.support.connecting import USES_TLS
from tests.support.waiting import until

pytestmark = [pytest.mark.e2e, pytest.mark.smoke]


@pytest.mark.portable
def test_a_client_keeps_its_keys_through_a_reshard_and_a_failover(tmp_path):
    with Cluster(tmp_path, Options(replicas=1, tls=USES_TLS)) as cluster:
        client, keys = cluster.client(), [f"key:{number}" for number in range(200)]
        for key in keys:
            client.set(key, key)
        source, target = cluster.primary_of("b"), cluster.primary_of("a")
        before = target.admin.call("DBSIZE")
        cluster.move_slots(2000, source, target)
        assert target.admin.call("DBSIZE") > before
        (replica,) = cluster.replicas_of("a")
        target.kill()
        until("the failover", lambda: replica.admin.call("ROLE")[0] == b"master")
        target.start()
        cluster.wait_ok()
        client = cluster.client()
        assert [client.get(key).decode() for key in keys] == keys
