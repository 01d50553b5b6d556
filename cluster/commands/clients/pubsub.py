"""Pub/sub commands for channels and patterns. Sharded pub/sub is in shard_pubsub.py, and PUBLISH in
publish.py.
"""

from __future__ import annotations

from collections.abc import Callable

from starling.cluster.commands.helptext import help_of, wrong_subcommand
from starling.cluster.server.context import Context
from starling.cluster.session.session import Session
from starling.cluster.spec.command import command, container
from starling.protocol.glob import matcher
from starling.protocol.resp.types import NO_REPLY, Push, Reply

FLAGS = "PUBSUB NOSCRIPT LOADING STALE"
INSPECT_FLAGS = "PUBSUB LOADING STALE"


@command(
    "SUBSCRIBE",
    "channel+",
    group="pubsub",
    since="2.0.0",
    flags=FLAGS,
    complexity="O(N) where N is the number of channels.",
)
def subscribe(ctx: Context, *channels: bytes) -> Reply:
    """Subscribes the client to channels."""
    return _apply_and_confirm(ctx, b"subscribe", channels, ctx.server.pubsub_of(ctx.session).subscribe)


@command(
    "PSUBSCRIBE",
    "pattern=(pattern:pattern)+",
    group="pubsub",
    since="2.0.0",
    flags=FLAGS,
    complexity="O(N) where N is the number of the client's patterns.",
)
def psubscribe(ctx: Context, *patterns: bytes) -> Reply:
    """Subscribes the client to all channels that match the patterns."""
    return _apply_and_confirm(
        ctx, b"psubscribe", patterns, ctx.server.pubsub_of(ctx.session).subscribe_pattern
    )


@command(
    "UNSUBSCRIBE",
    "[channel+]",
    group="pubsub",
    since="2.0.0",
    flags=FLAGS,
    complexity="O(N) where N is the number of the client's channels.",
)
def unsubscribe(ctx: Context, *channels: bytes) -> Reply:
    """Unsubscribes the client from the given channels, or from all channels."""
    names = channels or tuple(ctx.session.channels)
    return _apply_and_confirm(ctx, b"unsubscribe", names, ctx.server.pubsub_of(ctx.session).unsubscribe)


@command(
    "PUNSUBSCRIBE",
    "[pattern:pattern+]",
    group="pubsub",
    since="2.0.0",
    flags=FLAGS,
    complexity="O(N + M) where N is the number of the client's patterns and M the total number of patterns.",
)
def punsubscribe(ctx: Context, *patterns: bytes) -> Reply:
    """Unsubscribes the client from the given patterns, or from all patterns."""
    names = patterns or tuple(ctx.session.patterns)
    return _apply_and_confirm(
        ctx, b"punsubscribe", names, ctx.server.pubsub_of(ctx.session).unsubscribe_pattern
    )


def _apply_and_confirm(
    ctx: Context, kind: bytes, names: tuple[bytes, ...], act: Callable[[Session, bytes], None]
) -> Reply:
    """Subscribes or unsubscribes the client by calling `act` for each channel or pattern in `names`, and
    sends the confirmation message for each. If `names` is empty, it sends one confirmation with a null name.
    """
    session = ctx.session
    for name in names:
        act(session, name)
        session.deliver(Push([kind, name, len(session.channels) + len(session.patterns)]))
    if not names:
        session.deliver(Push([kind, None, len(session.channels) + len(session.patterns)]))
    return NO_REPLY


container("PUBSUB", "Inspects pub/sub channels and patterns", group="pubsub", since="2.8.0")


def channel_filter(ctx: Context, pattern: tuple[bytes, ...]) -> Callable[[bytes], bool] | None:
    """Returns a function that matches channel names against the optional pattern of PUBSUB CHANNELS or
    SHARDCHANNELS, or None if no pattern was given. Raises CommandError for more than one.
    """
    if len(pattern) > 1:
        raise wrong_subcommand(ctx)
    return matcher(pattern[0]) if pattern else None


@command(
    "PUBSUB CHANNELS",
    "[pattern:pattern]",
    group="pubsub",
    since="2.8.0",
    flags=INSPECT_FLAGS,
    complexity="O(N) where N is the number of channels.",
)
def pubsub_channels(ctx: Context, *pattern: bytes) -> Reply:
    """Lists the channels that have subscribers."""
    matches = channel_filter(ctx, pattern)
    return [channel for channel in ctx.server.pubsub.channels if matches is None or matches(channel)]


@command(
    "PUBSUB NUMSUB",
    "[channel+]",
    group="pubsub",
    since="2.8.0",
    flags=INSPECT_FLAGS,
    complexity="O(N) where N is the number of channels given.",
)
def pubsub_numsub(ctx: Context, *channels: bytes) -> Reply:
    """Counts the subscribers of each channel, excluding pattern subscribers."""
    reply: list[Reply] = []
    for channel in channels:
        reply += [channel, ctx.server.pubsub.listeners(channel)]
    return reply


@command("PUBSUB NUMPAT", group="pubsub", since="2.8.0", flags=INSPECT_FLAGS)
def pubsub_numpat(ctx: Context) -> Reply:
    """Counts the patterns that have subscribers."""
    if ctx.session.origin.stream is not None:
        return [*ctx.server.pubsub.patterns]  # The entry node counts the distinct ones of all nodes.
    return ctx.server.pubsub.pattern_count


@command("PUBSUB HELP", group="pubsub", since="6.2.0", flags="LOADING STALE", acl="-PUBSUB")
def pubsub_help(_ctx: Context) -> Reply:
    """Lists the PUBSUB subcommands."""
    return help_of("PUBSUB")
