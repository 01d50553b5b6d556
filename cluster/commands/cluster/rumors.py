"""CLUSTER RUMORS: lists the rumors that this node has received. A rumor is a gossip update about one node,
such as its failure or its slots. Redis has no such command.
"""

from __future__ import annotations

from typing import Final

from starling.cluster.commands.arguments import integer
from starling.cluster.commands.cluster.members import core_of
from starling.cluster.commands.cluster.nodes import NONDETERMINISTIC
from starling.cluster.core.data.rumor_trace import TracedRumor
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
    complexity="O(N) for N rumors (at most 256)",
    tips=NONDETERMINISTIC,
)
def cluster_rumors(ctx: Context, since: bytes) -> Reply:
    """Lists the gossip updates (rumors) received after a given trace ID, with their senders.

    Each recorded rumor has an increasing ID, so a client polls with the last ID that it has seen. Recording
    starts with the first call and stops one minute after the last call.
    """
    core = core_of(ctx)
    return [_rumor_reply(rumor) for rumor in core.rumor_trace.read(core.now_ms, integer(since))]


def _rumor_reply(rumor: TracedRumor) -> Reply:
    """Builds the CLUSTER RUMORS entry for one rumor (a gossip update about one node).

    The `from` field is omitted if the rumor started locally. A rumor about a node's role and slots has one
    more field. For a replica, `primary` is its primary's ID. For a primary, `slots` is its number of slots.
    """
    fact = rumor.fact
    reply: dict[bytes, Reply] = {
        b"id": rumor.id,
        b"time": rumor.at_ms,
        b"rumor": _NAMES[type(fact)],
        b"node": fact.node_id.encode(),
        b"version": fact.version,
    }
    if rumor.sender_id:
        reply[b"from"] = rumor.sender_id.encode()
    if isinstance(fact, ClaimFact) and fact.primary_id:
        reply[b"primary"] = fact.primary_id.encode()
    elif isinstance(fact, ClaimFact):
        reply[b"slots"] = fact.slots.bit_count()
    return reply
