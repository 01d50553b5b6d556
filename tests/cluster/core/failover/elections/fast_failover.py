"""A simulated cluster with fast failover, and helpers that cause and time its failovers."""

from starling.protocol.resp.types import ErrorReply
from tests.cluster.node.replication.shard import KEY, Shard

TIMEOUT_MS = 15_000


def fast(replicas=1, acks=0, **settings):
    settings = {"cluster_node_timeout": str(TIMEOUT_MS), "cluster_fast_failover": "yes"} | settings
    shard = Shard(replicas=replicas, cluster_write_acks=str(acks), **settings)
    shard.write()
    shard.run(500)
    return shard


def events(shard, *kinds):
    logs = (host.node.server.cluster_events.read() for host in shard.hosts)
    return [entry for log in logs for entry in log if entry.event.kind in kinds]


def kill_and_time(shard, victim=None, key=KEY):
    """Kills a primary, and returns the milliseconds until its successor has accepted a write."""
    victim = victim or shard.owner()
    slots, start_ms = victim.node.core.me.owned, shard.simulation.now_ms
    victim.crash()
    shard.until(lambda: any(host.node.core.me.owned & slots for host in shard.alive()), 4 * TIMEOUT_MS)
    successor = next(host for host in shard.alive() if host.node.core.me.owned & slots)
    while isinstance(successor.call("SET", f"{key}:other", "1"), ErrorReply):
        assert shard.simulation.now_ms - start_ms < 4 * TIMEOUT_MS
        shard.run(10)
    return shard.simulation.now_ms - start_ms


def reject(shard, *hosts):
    inside, outside = [host.host for host in hosts], [it.host for it in shard.hosts if it not in hosts]
    shard.network.reject(inside, outside)
    shard.network.reject(outside, inside)
