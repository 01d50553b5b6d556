"""Calls a command's handler with the request's arguments. The compiled build uses invoke.pyx instead."""

from __future__ import annotations

from collections.abc import Callable

from starling.cluster.server.context import Context
from starling.protocol.resp.types import Reply


def invoke(handler: Callable[..., Reply], context: Context, argv: list[bytes], first: int) -> Reply:
    """Calls `handler(context, *argv[first:])`, where `first` skips the command and subcommand names.

    The most common argument counts are spelled out, because a call with `*args` takes three times as long.
    """
    if first == 1:
        argc = len(argv)
        if argc == 2:
            return handler(context, argv[1])
        if argc == 3:
            return handler(context, argv[1], argv[2])
        if argc == 4:
            return handler(context, argv[1], argv[2], argv[3])
        if argc == 1:
            return handler(context)
    return handler(context, *argv[first:])
