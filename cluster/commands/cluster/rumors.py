"""CLUSTER RUMORS: how gossip has come to this node.

Redis does not have it, as CLUSTER EVENTS.
"""

from __future__ import annotations

from typing import Final

from starling.cluster.commands.arguments import integer
from starling.cluster.commands.cluster.members import core_of
from starling.cluster.commands.cluster.nodes import CHANGING
from starling.cluster.core.gossip.rumor_trace import TracedRumor
from starling.cluster.server.context import Context
from starling.cluster.spec.command import command
from starling.protocol.gossip.messages import ClaimFact, Fact, FailFact, MemberFact, SuspectFact
from starling.protocol.resp.types import Reply

_NAMES: Final[dict[type[Fact], bytes]] = {
    MemberFact: b"member",
    ClaimFact: b"claim",
    SuspectFact: b"doubt",
    FailFact: b"fail",
}


@command(
    "CLUSTER RUMORS",
    "id:integer",
    group="cluster",
    since="0.1.0",
    flags="LOADING STALE",
    complexity="O(N) for N rumors, of which 256 are kept",
    tips=CHANGING,
)
def cluster_rumors(ctx: Context, since: bytes) -> Reply:
    """Tells the rumors that were new to this node after an id, and who told it. They are kept from when this
    is asked first until nobody has asked for a minute."""
    core = core_of(ctx)
    return [_told(heard) for heard in core.rumor_trace.read(core.now_ms, integer(since))]


def _told(heard: TracedRumor) -> Reply:
    """`from` is left out where the rumor began here. A claim has `slots`, how many, or whose replica its node
    is."""
    fact = heard.fact
    told: dict[bytes, Reply] = {
        b"id": heard.id,
        b"time": heard.at_ms,
        b"rumor": _NAMES[type(fact)],
        b"node": fact.node_id.encode(),
        b"version": fact.version,
    }
    if heard.sender_id:
        told[b"from"] = heard.sender_id.encode()
    if isinstance(fact, ClaimFact) and fact.primary_id:
        told[b"primary"] = fact.primary_id.encode()
    elif isinstance(fact, ClaimFact):
        told[b"slots"] = fact.slots.bit_count()
    return told
