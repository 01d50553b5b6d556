"""The call of a command's handler."""

from __future__ import annotations

from collections.abc import Callable

from starling.cluster.server.context import Context
from starling.protocol.resp.types import Reply


def invoke(handler: Callable[..., Reply], context: Context, argv: list[bytes], first: int) -> Reply:
    """With the arguments from `first` on, which come after the command's own words. The commonest
    numbers of them are spelled out: a call with a star takes three times as long."""
    count = len(argv) - first
    if count == 1:
        return handler(context, argv[first])
    if count == 2:
        return handler(context, argv[first], argv[first + 1])
    if count == 3:
        return handler(context, argv[first], argv[first + 1], argv[first + 2])
    return handler(context, *argv[first:])
