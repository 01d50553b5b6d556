"""CLUSTER EVENTS: what has happened to the cluster, as this node saw it.

Redis does not have it. So it is there since a version of Starling, as a module's commands in Redis are since
one of the module.
"""

from __future__ import annotations

from starling.cluster.commands.arguments import integer, integer_between
from starling.cluster.commands.cluster.members import core_of
from starling.cluster.commands.cluster.nodes import CHANGING
from starling.cluster.server.cluster_events import EVENTS_KEPT, EventRecord
from starling.cluster.server.context import Context
from starling.cluster.spec.command import command
from starling.cluster.spec.errors import SYNTAX, CommandError
from starling.cluster.store.values.string import INT64_MAX
from starling.protocol.gossip import slotset
from starling.protocol.resp.types import Reply


@command(
    "CLUSTER EVENTS",
    "[COUNT count:integer] [SINCE id:integer]",
    group="cluster",
    since="0.1.0",
    flags="LOADING STALE",
    complexity="O(N+M) for N events, of which 1000 are kept, with M ranges of slots",
    tips=CHANGING,
)
def cluster_events(ctx: Context, *words: bytes) -> Reply:
    """Tells the latest events in the cluster, or the first ones after an id, the oldest first."""
    core_of(ctx)
    options = {name.upper(): value for name, value in zip(words[::2], words[1::2], strict=False)}
    if len(words) % 2 or not options.keys() <= {b"COUNT", b"SINCE"}:
        raise CommandError(SYNTAX)
    count, since = EVENTS_KEPT, None
    if b"COUNT" in options:
        count = integer_between(options[b"COUNT"], 1, INT64_MAX, "ERR count should be greater than 0")
    if b"SINCE" in options:
        since = integer(options[b"SINCE"])
    return [_told(entry) for entry in ctx.server.cluster_events.read(count, since)]


def _told(entry: EventRecord) -> Reply:
    """What there is nothing to say of is left out."""
    event = entry.event
    details: dict[bytes, Reply] = {
        b"node": event.node_id.encode(),
        b"from" if event.slots else b"primary": event.other_id.encode(),
        b"slots": [bound for bounds in slotset.to_ranges(entry.slots) for bound in bounds],
        b"voters": [voter.encode() for voter in event.voters],
        b"address": event.address.encode(),
    }
    return {
        b"id": entry.id,
        b"time": entry.at_ms,
        b"epoch": entry.epoch,
        b"event": event.kind.encode(),
        **{name: detail for name, detail in details.items() if detail},
    }
