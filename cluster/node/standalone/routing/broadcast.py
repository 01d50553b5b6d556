"""The commands without keys that go to several nodes, and how their replies are merged.

A command for all nodes goes on without a node that does not answer a probe. One frozen replica would
otherwise stall SCRIPT LOAD for the node timeout.
"""

from __future__ import annotations

from collections.abc import Callable, Generator
from typing import Final

from starling.cluster.node.standalone.routing.node_stream import LOST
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
from starling.cluster.node.standalone.routing.survey import Survey
from starling.cluster.node.standalone.routing.tunnels import NO_OWNER, Tunnels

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
    "script|show": _first,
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

ON_ANY_PRIMARY: Final = frozenset(("role", "function|list", "function|dump"))
_INSISTING: Final = ("script|kill", "function|kill", "script|flush", "slowlog|reset", "config|resetstat")


def on_all_nodes(survey: Survey, name: str, argv: list[bytes]) -> Procedure:
    parts = yield from survey.ask(argv, insists=name in _INSISTING)
    if replies := [part.reply for part in parts if not is_error(part.reply)]:
        return ON_ALL_NODES[name](argv, replies)
    # For SCRIPT KILL, the node that runs the script has the relevant error.
    return min(parts, key=lambda part: (part.was_refused, part.reply[0].startswith(b"-NOTBUSY"))).reply


def on_all_primaries(tunnels: Tunnels, argv: list[bytes], merge: Merge) -> Procedure:
    """A primary that has stopped is awaited, or its successor."""
    replies: dict[str, Pieces] = {}
    while True:
        ids = [peer.node_id for peer in tunnels.core.members.primaries if peer.owned] or [NO_OWNER]
        parts = {each: for_node(each, argv) for each in ids if each not in replies}
        if not parts:
            return first_error([*replies.values()]) or merge(argv, [*replies.values()])
        yield list(parts.values())
        replies |= {each: part.reply for each, part in parts.items() if not part.was_refused}
        if any(part.was_refused for part in parts.values()):
            yield []


def on_any_primary(survey: Survey, argv: list[bytes]) -> Procedure:
    return (yield from ask_any_primary(survey, argv))[1]


def ask_any_primary(survey: Survey, argv: list[bytes]) -> Generator[list[Request], None, tuple[str, Pieces]]:
    """Runs a command that changes nothing, and turns to another primary if the first does not answer.
    Returns the id of the one that did, and its reply.
    """
    while True:
        node_id = survey.tunnels.any_primary_id()
        (part,) = yield from survey.ask(argv, [node_id], insists=True)
        if not (part.was_refused or (is_error(part.reply) and decode(part.reply) == LOST)):
            return node_id, part.reply
        yield []
