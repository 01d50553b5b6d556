from __future__ import annotations

from starling.tools.lib.nodes.replicas import in_sync_replicas, missing, shortage
from tests.tools.lib.fake_cluster import HOST, FakeNode


def test_missing_replicas_are_described(fake) -> None:
    client = fake.client((HOST, 1))
    assert missing(client) == shortage(client, 0) == ""
    fake.nodes[1].write_acks = 2
    assert missing(client) == "cluster-write-acks is 2, and in sync with it: no replica"
    fake.nodes[5] = FakeNode(5, primary_id=fake.nodes[1].id)
    assert missing(client) == "cluster-write-acks is 2, and in sync with it: 5"
    assert "and it has 1 replica: add" in shortage(client, 1)
    assert shortage(client, 2) == ""
    fake.nodes[4] = FakeNode(4, primary_id=fake.nodes[1].id)
    assert in_sync_replicas(client) == [4, 5]
    assert missing(client) == ""


def test_server_without_config_is_assumed_to_have_enough_replicas(fake) -> None:
    fake.nodes[1].write_acks = 2
    fake.fail_once[1, "CONFIG"] = "ERR unknown command 'CONFIG', with args beginning with: 'GET' "
    assert missing(fake.client((HOST, 1))) == ""
