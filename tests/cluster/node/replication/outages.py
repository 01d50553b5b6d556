"""Stops nodes of a simulated shard or breaks its replication, and reads what blocks a failover."""

from __future__ import annotations

from functools import partial

from starling.protocol.resp.primitives import encode_command
from tests.cluster.node.replication.shard import KEY, TIMEOUT_MS
from tests.cluster.node.simulated import info_fields

UNKNOWN = (b"VADD", b"{06S}vectors", b"VALUES", b"1", b"1", b"e")
WRONG_TYPE = (b"INCR", KEY.encode())


def obstacle(host):
    return info_fields(host.call("CLUSTER", "INFO")).get("cluster_failover_blocked")


def lose_primary_while_another_shard_is_stopped(shard):
    shard.write()
    stopped = shard.hosts[1::3]
    shard.primary.crash()
    for host in stopped:
        host.world.pause()
    shard.run(20 * TIMEOUT_MS)
    for host in stopped:
        host.world.resume()


def terminate(shard, *hosts, failover, gap_ms=0):
    for host in hosts:
        host.world.run(partial(host.node.shutdown, save=True, now=False, force=False, failover=failover))
        shard.run(gap_ms)
    shard.until(lambda: not any(host.world.alive for host in hosts), 60_000)


def shut_down(shard, host, *args):
    shard.send(host.host, "SHUTDOWN", *args)
    shard.until(lambda: not host.world.alive, 15_000)


def replicate(shard, argv):
    """Makes the primary send a command that the replica cannot apply."""
    shard.primary.node.replication.feed(encode_command(list(argv)))
    shard.run(200)
