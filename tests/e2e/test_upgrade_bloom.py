"""Tests that Bloom filters never reach a node of release 1.3, and that nothing else minds such a node."""

import pytest

from starling.protocol.keyslot import key_slot
from starling.tools.up.processes import NODE_COMMAND
from tests.e2e.managed import SeededCluster
from tests.support import releases
from tests.support.bloom_requests import early_payload
from tests.support.waiting import until

pytestmark = pytest.mark.e2e

REFUSED = "BLOOM writes are refused"


@pytest.fixture
def old():
    return releases.node_command(releases.LATEST)


def test_an_old_replica_gets_documents_but_no_filters(launch, old):
    primary, replica = launch("starling"), launch("starling", command=old)
    replica.replicate(primary)
    primary.run("JSON.SET document $ 1")
    for request in (
        "BF.ADD a 1",
        "BF.MADD a 1",
        "BF.INSERT a ITEMS 1",
        "BF.RESERVE a 0.1 1",
        "BF.LOADCHUNK a 1 x",
    ):
        assert REFUSED in primary.do(*request.split()).decode()
    assert REFUSED in primary.do("RESTORE", "a", 0, early_payload(4, 9, 0.1, 5)).decode()
    replica.run("REPLICAOF NO ONE")
    primary.wait_for("replication", "connected_slaves", "0")
    primary.run("BF.ADD a 1", "SAVE")
    primary.kill()
    primary.start()
    replica.ok("REPLICAOF", "127.0.0.1", primary.port)
    replica.wait_for_log("Can't SYNC: there are BLOOM keys")
    primary.run("DEL a")
    replica.catch_up(primary)
    assert replica.run("JSON.GET document") == b"$1\r\n1\r\n" and "Failed to apply" not in replica.log


def test_an_old_member_is_reported_only_after_a_refused_write(tmp_path, by_tls, old):
    options = {"cluster-replicas": "0", "cluster-write-acks": "0"}
    with SeededCluster(tmp_path / "cluster", 3, tls=by_tls, **options) as cluster:
        cluster.wait_for_status("a stable cluster", lambda status: status.is_stable)
        cluster.wait_until_ok(60)
        owner, _, last = sorted(
            cluster.ports, key=lambda port: key_slot(b"a") not in cluster.myself(port).slots
        )

        def restart(command):
            cluster.terminate(last)
            cluster.local._command = command
            cluster.restart(last)
            cluster.wait_until_ok(60)

        def reply(*request):
            return str(cluster.client(owner).pipeline([request])[0])

        restart(old)
        until("its capabilities", lambda: "without_capabilities:1" in reply("CLUSTER", "INFO"))
        assert reply("JSON.SET", "{a}document", "$", "1") == "b'OK'"
        assert "older_release" not in reply("CLUSTER", "INFO")
        until("the refusal", lambda: f":{last} (" in reply("BF.ADD", "a", "1"))
        assert "cluster_older_release_lacks:BLOOM" in reply("CLUSTER", "INFO")
        restart(NODE_COMMAND)
        until("the write", lambda: reply("BF.ADD", "a", "2") == "1")
        assert "older_release" not in reply("CLUSTER", "INFO")
