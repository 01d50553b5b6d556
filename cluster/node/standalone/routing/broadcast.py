"""The commands without keys that go to several nodes, and how their replies are merged."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from starling.cluster.node.standalone.routing.node_stream import LOST
from starling.cluster.node.standalone.routing.pipeline import Pipeline
from starling.cluster.node.standalone.routing.request import (
    Pieces,
    Procedure,
    Request,
    decode,
    first_error,
    for_node,
    is_error,
    to_integer,
    to_pieces,
)
from starling.cluster.node.standalone.routing.tunnels import Tunnels
from starling.cluster.session.session import NO_KEYS

Merge = Callable[[list[bytes], list[Pieces]], Pieces]


def _first(_argv: list[bytes], replies: list[Pieces]) -> Pieces:
    return replies[0]


def _sum(_argv: list[bytes], replies: list[Pieces]) -> Pieces:
    return to_pieces(sum(map(to_integer, replies)))


def _minimum(_argv: list[bytes], replies: list[Pieces]) -> Pieces:
    return min(replies, key=to_integer)


def _union(_argv: list[bytes], replies: list[Pieces]) -> Pieces:
    return to_pieces(list(dict.fromkeys(name for reply in replies for name in decode(reply))))


def _count_distinct(_argv: list[bytes], replies: list[Pieces]) -> Pieces:
    return to_pieces(len({name for reply in replies for name in decode(reply)}))


def _sum_by_name(_argv: list[bytes], replies: list[Pieces]) -> Pieces:
    columns = enumerate(zip(*map(decode, replies), strict=True))
    return to_pieces([sum(column) if index % 2 else column[0] for index, column in columns])


def _newest(argv: list[bytes], replies: list[Pieces]) -> Pieces:
    count = int(argv[2]) if len(argv) > 2 else 10
    entries = sorted((each for reply in replies for each in decode(reply)), key=lambda each: -each[1])
    return to_pieces(entries if count < 0 else entries[:count])


ON_ALL_NODES: Final[dict[str, Merge]] = {
    **dict.fromkeys(("script|load", "script|flush", "script|kill", "function|kill", "slowlog|reset"), _first),
    "config|resetstat": _first,
    "pubsub|channels": _union,
    "pubsub|shardchannels": _union,
    "pubsub|numsub": _sum_by_name,
    "pubsub|shardnumsub": _sum_by_name,
    "pubsub|numpat": _count_distinct,
    "slowlog|get": _newest,
    "slowlog|len": _sum,
}
"""These succeed if any node does. A node that is down has no scripts or subscribers."""

ON_ALL_PRIMARIES: Final[dict[str, Merge]] = {
    **dict.fromkeys(("save", "bgsave", "bgrewriteaof"), _first),
    "lastsave": _minimum,
}
"""These fail if any primary does."""


def on_all_nodes(tunnels: Tunnels, argv: list[bytes], merge: Merge) -> Procedure:
    core = tunnels.core
    parts = [for_node(peer.node_id, argv) for peer in (core.me, *core.members.others)]
    yield parts
    if replies := [part.reply for part in parts if not is_error(part.reply)]:
        return merge(argv, replies)
    # For SCRIPT KILL, the node that runs the script has the relevant error.
    return min(parts, key=lambda part: (part.was_refused, part.reply[0].startswith(b"-NOTBUSY"))).reply


def is_for_user(argv: list[bytes]) -> bool:
    """Whether CLIENT KILL has a USER filter, and no client IDs, which are valid on one node only."""
    filters = {each.lower() for each in argv[2::2]}
    return b"user" in filters and filters.isdisjoint((b"id", b"not-id"))


def kill_user(tunnels: Tunnels, argv: list[bytes]) -> Procedure:
    """CLIENT KILL USER revokes access, so it must reach the clients of every entry node."""
    parts = [for_node(node_id, argv) for node_id, peer in tunnels.core.peers.items() if not peer.seems_down()]
    yield parts
    replies = [part.reply for part in parts if not b"".join(part.reply).startswith(b"-ERR No such user")]
    return (first_error(replies) or _sum(argv, replies)) if replies else parts[0].reply


def on_all_primaries(tunnels: Tunnels, argv: list[bytes], merge: Merge) -> Procedure:
    parts = [for_node(peer.node_id, argv) for peer in tunnels.core.members.primaries]
    parts = parts or [Request(argv, NO_KEYS, writes=False)]
    yield parts
    replies = [part.reply for part in parts]
    return first_error(replies) or merge(argv, replies)


def wait(tunnels: Tunnels, pipeline: Pipeline, argv: list[bytes]) -> Procedure:
    """Runs WAIT or WAITAOF wherever the client has written, and returns the lowest counts.

    They are 0 if a node with unconfirmed writes is lost or no longer a primary, since nobody can vouch for
    those.
    """
    pipeline.forget_closed_streams()
    is_lost, streams = pipeline.has_lost_writes, []
    for stream in pipeline.streams.values():
        peer = tunnels.core.peers.get(stream.node_id)
        if peer is None or not peer.owned:
            is_lost |= stream.has_unconfirmed_writes
            stream.has_written = stream.has_unconfirmed_writes = False
        elif stream.has_written:
            streams.append(stream)
    parts = [for_node(each.node_id, argv) for each in streams] or [Request(argv, NO_KEYS, writes=False)]
    pipeline.has_lost_writes = is_lost
    yield parts
    replies = [part.reply for part in parts if not (part.was_refused or decode(part.reply) == LOST)]
    if error := first_error(replies):
        return error
    pipeline.has_lost_writes = False
    wanted = argv[1:-1]
    if is_lost or len(replies) < len(parts):
        return to_pieces(0 if len(wanted) == 1 else [0, 0])
    rows = [[each] if isinstance(each, int) else each for each in map(decode, replies)]
    counts = [min(column) for column in zip(*rows, strict=True)]
    if all(count >= int(each) for count, each in zip(counts, wanted, strict=True)) and any(counts):
        for stream in streams:
            stream.has_unconfirmed_writes = False
    return to_pieces(counts[0] if len(wanted) == 1 else counts)
