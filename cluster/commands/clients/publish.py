"""PUBLISH and SPUBLISH, the Pub/Sub commands on the request path."""

from __future__ import annotations

from starling.cluster.server.context import Context
from starling.cluster.spec.command import command
from starling.protocol.resp.primitives import command_bytes
from starling.protocol.resp.types import Reply

FLAGS = "PUBSUB LOADING STALE FAST MAY_REPLICATE"


@command(
    "PUBLISH",
    "channel message",
    group="pubsub",
    since="2.0.0",
    flags=FLAGS,
    complexity="O(N + M) where N is the number of subscribers and M the total number of patterns.",
)
def publish(ctx: Context, channel: bytes, message: bytes) -> Reply:
    """Sends a message to all subscribers of a channel."""
    return _publish(ctx, channel, message, sharded=False)


@command("SPUBLISH", "shardchannel message", group="pubsub", since="7.0.0", flags=FLAGS,
         keys="not_key @ index:1 range:0,1,0",
         complexity="O(N) where N is the number of the shard channel's subscribers.")  # fmt: skip
def spublish(ctx: Context, channel: bytes, message: bytes) -> Reply:
    """Sends a message to all subscribers of a shard channel."""
    return _publish(ctx, channel, message, sharded=True)


def _publish(ctx: Context, channel: bytes, message: bytes, sharded: bool) -> int:
    """Delivers a message to this node's subscribers and returns their number, to which one address adds those
    of the other nodes. They get it through the cluster bus, or in standalone mode through replication.
    """
    server = ctx.server
    pubsub, stats = server.pubsub, server.slot_stats
    receivers = pubsub.publish_to_shard(channel, message) if sharded else pubsub.publish(channel, message)
    if server.core is not None:
        if pubsub.count_remote is not None and not sharded and ctx.client.origin.is_standalone:
            receivers += pubsub.count_remote(channel)
        if server.is_sharded:
            server.core.unsent_publications.append((channel, message, sharded))
        elif not server.runner.is_nested():
            server.publications.send(channel, message, sharded)
        else:
            if not server.publications.nested:
                server.runner.after_request(server.publications.send_nested)
            server.publications.nested.append((channel, message, sharded))
        if sharded and stats.is_enabled:
            stats.add(ctx.client.slot, 0, 0, receivers * command_bytes([b"smessage", channel, message]))
    elif ctx.propagates() and not server.primary_side.is_archive_only:
        ctx.propagate_as(ctx.argv)
    return receivers
