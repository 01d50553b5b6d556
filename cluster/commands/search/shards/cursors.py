"""Passes FT.CURSOR on to the node that has the cursor. Clients and load balancers do not keep to one node."""

from __future__ import annotations

from typing import Final

from starling.cluster.commands.querying.slices import DEFAULT_TIMEOUT_MS, Calls, run_calls
from starling.cluster.search.aggregation.cursors import node_mark
from starling.cluster.server.context import Context
from starling.cluster.server.node_calls import NodeCall, NodeCalls
from starling.cluster.spec.errors import ABORTED
from starling.protocol.integers import parse_integer
from starling.protocol.resp.types import Encoded, ErrorReply, Reply

_PAUSES_MS: Final = (0, 5, 20, 100, 400, 1000, 2000)
"""The first attempts fail while the tunnel opens."""
_LOST: Final = ErrorReply(
    ABORTED + b"The cursor's node did not answer, so rows may be missing. Repeat the query"
)


def forward_cursor(ctx: Context, text: bytes, missing: str) -> Reply:
    """Returns None if this node is to answer."""
    server, id_ = ctx.server, parse_integer(text)
    if server.core is None or not server.is_spread(0) or id_ is None or id_ in server.queries.cursors.open:
        return None
    if ctx.session.origin.stream is not None or server.runner.is_nested():
        return None
    node_ids = [
        each.node_id for each in server.core.members.others if node_mark(each.node_id) == id_ & 0xFFFF
    ]
    return run_calls(ctx, _ask(ctx.argv, node_ids, missing.encode())) if node_ids else None


def _ask(argv: list[bytes], node_ids: list[str], missing: bytes) -> Calls[Reply]:
    error = missing
    for node_id in node_ids:
        for pause_ms in _PAUSES_MS:
            yield NodeCalls((), pause_ms)
            yield NodeCalls([call := NodeCall(node_id, argv)], DEFAULT_TIMEOUT_MS)
            if call.may_have_run:
                break
        if call.obstacle:
            error = _LOST if call.may_have_run else call.obstacle
        elif (reply := b"".join(call.reply)) != b"-%b\r\n" % missing:
            return Encoded(reply)
    return ErrorReply(error)
