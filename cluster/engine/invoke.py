"""The call of a command's handler."""

from __future__ import annotations

from collections.abc import Callable

from starling.cluster.server.context import Context
from starling.protocol.resp.types import Reply


def invoke(handler: Callable[..., Reply], context: Context, argv: list[bytes], first: int) -> Reply:
    """With the arguments from `first` on, which come after the command's own words. The commonest
    numbers of them are spelled out: a call with a star takes three times as long."""
    if first == 1:
        words = len(argv)
        if words == 2:
            return handler(context, argv[1])
        if words == 3:
            return handler(context, argv[1], argv[2])
        if words == 4:
            return handler(context, argv[1], argv[2], argv[3])
        if words == 1:
            return handler(context)
    return handler(context, *argv[first:])
