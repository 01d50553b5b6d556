"""Tests for REPLCONF data-check on simulated nodes."""

import pytest

from starling.protocol.data_check import BUCKET
from tests.cluster.node.replication.shard import AOF, KEY, Shard

pytestmark = pytest.mark.slow

CHECK = ("REPLCONF", "data-check")


def prepared(shard, host):
    client = shard.client(host.host)
    assert client.call(*CHECK, "prepare", shard.primary.node.replication.id, "token") == b"OK"
    return client


def test_a_check_that_starts_in_a_transaction_sees_all_of_it():
    shard = Shard()
    primary, replica = prepared(shard, shard.primary), prepared(shard, shard.replica)
    for request in (["MULTI"], ["RPUSH", KEY, "a"], [*CHECK, "start"], ["RPUSH", KEY, "b"], ["EXEC"]):
        primary.call(*request)
    shard.run(1000)
    ours, theirs = primary.call(*CHECK, "poll"), replica.call(*CHECK, "poll")
    assert ours[0] == b"done"
    assert any(ours[-1])
    assert ours[-1] == theirs[-1]


def test_a_lagging_replica_is_compared_as_of_the_marker():
    shard = Shard()
    primary, replica = prepared(shard, shard.primary), prepared(shard, shard.replica)
    shard.replica.world.pause()
    shard.write()
    primary.call("SET", f"{KEY}brief", "v", "PX", "200")
    primary.call("HSETEX", f"{KEY}fields", "PX", "200", "FIELDS", "1", "f", "v")
    primary.call(*CHECK, "start")
    shard.write()
    shard.run(500)
    shard.replica.world.resume()
    shard.run(1000)
    ours, theirs = primary.call(*CHECK, "poll"), replica.call(*CHECK, "poll")
    assert sum(count for count, _ in BUCKET.iter_unpack(ours[-1])) == 3
    assert ours[-1] == theirs[-1]


def test_the_marker_does_not_count_as_a_write():
    shard = Shard()
    shard.write()
    before = shard.replica.node.replication.position()
    replica = prepared(shard, shard.replica)
    prepared(shard, shard.primary).call(*CHECK, "start")
    shard.run(1000)
    assert replica.call(*CHECK, "poll")[0] == b"done"
    assert shard.replica.node.replication.position() == before


def test_bad_requests_and_a_second_check_are_refused():
    shard = Shard()
    first, id_ = prepared(shard, shard.primary), shard.primary.node.replication.id
    for host, request, error in [
        (shard.primary, "", b"syntax error"),
        (shard.primary, f"prepare {id_} {'t' * 65}", b"syntax error"),
        (shard.primary, f"prepare {id_} t 16384", b"Invalid bucket"),
        (shard.primary, f"prepare {id_} t x", b"Invalid bucket"),
        (shard.primary, f"prepare {id_} t", b"running another check"),
        (shard.primary, "poll", b"has not prepared"),
        (shard.primary, f"resync {id_}", b"not a replica"),
        (shard.replica, "resync other", b"primary has changed"),
        (shard.replica, "prepare other t", b"primary has changed"),
    ]:
        assert error in host.call(*CHECK, *request.split()), request
    first.close()
    shard.run(10)
    prepared(shard, shard.primary)


STAGES = {
    "handshake": lambda node: node.server.replica_side.link_state == "handshake",
    "transfer": lambda node: node.server.replica_side.syncing,
    "loaded": lambda node: node.server.replica_side.link_up,
}


@pytest.mark.parametrize("stage", STAGES)
@pytest.mark.parametrize("load", ["disabled", "swapdb"])
@pytest.mark.parametrize("restarts", [False, True])
@pytest.mark.ci_cases(6)
def test_no_acknowledged_write_is_lost_if_the_primary_dies_during_a_resync(stage, load, restarts):
    shard = Shard(cluster_write_acks="1", repl_diskless_load=load, **AOF)
    shard.write()
    node = shard.replica.node
    assert shard.replica.call(*CHECK, "resync", node.replication.id) == node.replication.data_generation
    shard.until(lambda: STAGES[stage](node), 5000)
    shard.primary.crash()
    if not restarts:
        shard.until(lambda: not node.core.me.is_replica, 30_000)
    shard.primary.start()
    shard.assert_nothing_lost()
    shard.write()
