"""The call of a command's handler."""

from __future__ import annotations

from starling.cluster.server.context import Context
from starling.cluster.spec.command import Handler
from starling.protocol.resp.types import Reply


def invoke(handler: Handler, context: Context, argv: list[bytes], first: int) -> Reply:
    """With the arguments from `first` on, which come after the command's own words. The commonest
    numbers of them are spelled out: a call with a star takes three times as long."""
    reply: Reply
    count = len(argv) - first
    if count == 1:
        reply = handler(context, argv[first])
    elif count == 2:
        reply = handler(context, argv[first], argv[first + 1])
    elif count == 3:
        reply = handler(context, argv[first], argv[first + 1], argv[first + 2])
    else:
        reply = handler(context, *argv[first:])
    return reply
