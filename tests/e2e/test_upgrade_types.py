"""Nodes of the latest release never get a value of a type that they cannot hold."""

import pytest

from tests.e2e.mixed import MixedCluster
from tests.support import releases
from tests.support.server_process import STARLING, command_of
from tests.support.waiting import until

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(600)]

CREATIONS = [
    "TS.ADD k 1 1",
    "CF.ADD k a",
    "CMS.INITBYDIM k 5 5",
    "TOPK.RESERVE k 1",
    "TDIGEST.CREATE k",
    "ARSET k 0 a",
]
REFUSAL = b"need release 3.0 on all nodes"


def test_a_replica_of_2_0_stops_their_creation_and_is_not_synced_once_they_exist(launch):
    primary, replica = launch(STARLING), launch(STARLING, command=releases.node_command())
    primary.run("SET old 1", "CMS.INITBYDIM sketch 5 5")
    payload = primary.run("DUMP sketch").partition(b"\r\n")[2][:-2]
    primary.run("DEL sketch")
    replica.run(f"REPLICAOF 127.0.0.1 {primary.port}")
    replica.catch_up(primary)
    for request in (*map(str.split, CREATIONS), ("RESTORE", "k", 0, payload)):
        assert REFUSAL in primary.do(*request)
    primary.run("BF.ADD filter a", "SAVE")
    assert primary.run("EXISTS k") == b":0\r\n"

    replica.run("SAVE")
    replica.shutdown()
    until("the replica to be gone", lambda: primary.do("TS.ADD", "k", 1, 1) == b":1\r\n")
    replica.start()
    replica.run(f"REPLICAOF 127.0.0.1 {primary.port}")
    until("the refusal", lambda: "cannot hold time series" in primary.log)
    assert replica.run("GET old") == b"$1\r\n1\r\n"

    replica.shutdown()
    replica.command = command_of(STARLING)
    replica.start()
    replica.run(f"REPLICAOF 127.0.0.1 {primary.port}")
    replica.catch_up(primary)
    assert replica.run("TYPE k") == b"+TSDB-TYPE\r\n"


@pytest.mark.release
def test_a_cluster_has_them_once_its_last_member_is_upgraded(tmp_path):
    with MixedCluster(tmp_path) as cluster:
        *others, last = cluster.remaining()
        for port in others:
            cluster.replace(port, upgrade=True)
        asked = next(port for port in others if cluster.myself(port).slots)
        key = next(key for key in range(1000) if cluster.client(asked).pipeline([("EXISTS", key)]) == [0])

        def add():
            return cluster.client(asked).pipeline([("TS.ADD", key, 1, 1, "LABELS", "a", "b")])[0]

        assert f"127.0.0.1:{last} runs 2.0" in str(add())
        assert cluster.client(asked).call("TS.QUERYINDEX", "a=b") == []
        cluster.replace(last, upgrade=True)
        until("the series", lambda: add() == 1)
        assert cluster.client(last).call("TS.QUERYINDEX", "a=b") == [b"%d" % key]
