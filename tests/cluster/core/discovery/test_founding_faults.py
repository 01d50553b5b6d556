"""Tests that a cluster survives the loss of any node, from the moment at which one of its nodes serves."""

import pytest

from starling.protocol.resp.types import ErrorReply
from tests.cluster.core.discovery.seeded import Seeded, core
from tests.cluster.node.replication.shard import KEY

pytestmark = pytest.mark.slow

TIMEOUT_MS = 2000
UNSHARDED = {"cluster_unsharded": "yes", "cluster_shards": "0"}


def just_founded(is_sharded, acks, seed):
    """Returns a cluster at the moment at which its first node becomes a member."""
    replicas = 1 + acks if is_sharded else 2
    cluster = Seeded(
        3 * (1 + replicas) if is_sharded else 3,
        seed,
        cluster_replicas=str(replicas),
        cluster_write_acks=str(acks),
        cluster_settle_ms="100",
        repl_diskless_sync_delay="0",
        hz="10",
        **{} if is_sharded else UNSHARDED,
    )
    # The first primary is slow. It commits last, and reads the other seeds' answers in one batch.
    slow = cluster.hosts[0]
    for is_due in (
        lambda: any(core(host).management.is_committed for host in cluster.hosts),
        lambda: core(slow).discovery.deadline_ms() > cluster.simulation.now_ms,
    ):
        cluster.until(is_due, 10_000)
        slow.world.pause()
        cluster.run(20)
        slow.world.resume()
    cluster.until(cluster.founded_ids, 10_000)
    return cluster


def write(hosts):
    """Returns the length of a list after adding to it, or 0 if no node accepts that."""
    replies = [host.call("RPUSH", KEY, "x") for host in hosts if core(host).serving[0]]
    return max((reply for reply in replies if not isinstance(reply, ErrorReply)), default=0)


def assert_survives(cluster, victim, fault):
    """Stops a node, and returns the result of the survivors' first write."""
    getattr(victim.world, fault)()
    survivors = [host for host in cluster.hosts if host is not victim]
    lost_id, ends_ms = core(victim).me.node_id, cluster.simulation.now_ms + 4 * TIMEOUT_MS
    while not (
        all(core(host).is_ok and lost_id not in core(host).members.primary_ids for host in survivors)
        and (length := write(survivors))
    ):
        assert cluster.simulation.now_ms < ends_ms, [core(host).discovery.reason for host in survivors]
        cluster.run(100)
    return length


@pytest.mark.parametrize("fault", ["kill", "pause"])
@pytest.mark.parametrize("acks", [0, 1])
@pytest.mark.parametrize(("is_sharded", "seed"), [(False, 1), (False, 2), (True, 1)])
def test_the_survivors_serve_if_the_primary_stops_after_its_first_write(is_sharded, seed, acks, fault):
    cluster = just_founded(is_sharded, acks, seed)
    primary = next(host for host in cluster.hosts if core(host).me.owned & 1)
    cluster.until(lambda: core(primary).is_ok and not primary.node.server.lacks_in_sync_replicas, 5000)
    assert write([primary]) == 1
    assert assert_survives(cluster, primary, fault) > acks


@pytest.mark.parametrize("index", range(3))
@pytest.mark.parametrize(("is_sharded", "acks"), [(False, 0), (False, 1), (True, 0)])
def test_the_survivors_serve_if_a_seed_dies_and_the_last_messages_are_lost(is_sharded, acks, index):
    cluster = just_founded(is_sharded, acks, seed=1)
    ports, cluster.network.datagrams = cluster.network.datagrams, {}
    cluster.run(20)
    cluster.network.datagrams = ports
    assert_survives(cluster, cluster.hosts[index], "kill")
