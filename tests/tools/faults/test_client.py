"""Compares what the history client records after each error with what simulated nodes have executed."""

from types import SimpleNamespace

import pytest

from starling.tools.faults.client import ChaosClient
from starling.tools.lib.client.connection import NO_AUTH
from starling.tools.lib.histories.linearizability import NEVER_US, Kind, Operation
from starling.tools.sim.nodes.cluster import PORT
from starling.tools.sim.nodes.process import SimProcess
from tests.cluster.node.replication.shard import KEY, Shard

pytestmark = pytest.mark.slow


def append(cluster, entry=None):
    """Returns the error and the history of one write, which is first sent to `entry` or the primary."""
    node = SimpleNamespace(host=(entry or cluster.primary).host, port=PORT)
    client = ChaosClient(SimpleNamespace(nodes=[node], access=NO_AUTH), 0)
    errors, history, parts = [], [], [Operation(1, Kind.APPEND, KEY, "v", 0)]
    SimProcess(cluster, "10.9.9.8", lambda own: errors.append(client.perform(parts, history, own.sleep)))
    cluster.until(lambda: errors, 10_000)
    return errors[0], history


def test_a_redirected_write_is_recorded_once():
    cluster = Shard(1)
    error, (write,) = append(cluster, cluster.replica)
    assert (error, write.result, cluster.held_by(cluster.primary)) == (None, 1, [b"v"])


@pytest.mark.parametrize(
    ("code", "cause", "remedy"),
    [
        ("BUSY", ["EVAL", "while true do end", "0"], "SCRIPT KILL"),
        ("NOREPLICAS", ["CONFIG", "SET", "min-replicas-to-write", "2"], "CONFIG SET min-replicas-to-write 0"),
        ("CLUSTERDOWN", ["CLUSTER", "DELSLOTS", "0"], "CLUSTER ADDSLOTS 0"),
    ],
)
def test_a_refused_write_is_neither_recorded_nor_executed(code, cause, remedy):
    cluster = Shard(1, busy_reply_threshold="100")
    cluster.send(cluster.primary.host, *cause)
    cluster.run(20)
    error, history = append(cluster)
    assert (error.code, history) == (code, [])
    assert cluster.primary.call(*remedy.split()) == b"OK"
    cluster.until(lambda: not cluster.primary.node.server.scripting.is_suspended, 5000)
    cluster.settle()
    assert cluster.held_by(cluster.primary) == []


@pytest.mark.parametrize(("timeout_ms", "text"), [("100", "UNCERTAIN"), ("5000", "does not answer")])
def test_an_unconfirmed_write_is_recorded_without_an_outcome(timeout_ms, text):
    cluster = Shard(cluster_write_acks="1", cluster_write_acks_timeout_ms=timeout_ms)
    cluster.replica.world.pause()
    error, (write,) = append(cluster)
    assert text in str(error)
    assert write.returned_us == NEVER_US
    cluster.replica.world.resume()
    cluster.settle()
    assert cluster.held_by(cluster.primary) == [b"v"]


@pytest.mark.parametrize("fault", ["kill", "pause"])
def test_a_write_that_was_never_sent_is_not_recorded(fault):
    cluster = Shard(1)
    getattr(cluster.primary.world, fault)()
    error, history = append(cluster)
    assert error
    assert history == []
