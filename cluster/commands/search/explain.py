"""FT.EXPLAIN and FT.EXPLAINCLI."""

from __future__ import annotations

__lazy_modules__ = [
    "starling.cluster.search.aggregation.request",
    "starling.cluster.search.collecting.request",
    "starling.cluster.search.explaining",
]

from collections.abc import Callable
from functools import partial
from typing import TYPE_CHECKING

from starling.cluster.commands.querying.slices import Calls, run_steps
from starling.cluster.commands.search.access import check_access, find_index, search_command
from starling.cluster.commands.search.settings import with_settings
from starling.cluster.commands.search.shards.fan_out import FanOut, fan_out
from starling.cluster.commands.search.shards.share import share_of
from starling.cluster.search.aggregation.request import parse_request
from starling.cluster.search.collecting.request import SearchRequest
from starling.cluster.search.explaining import explain
from starling.cluster.server.context import Context
from starling.cluster.spec.errors import QUOTED_BYTES_MAX, CommandError
from starling.protocol.resp.types import Reply, Status

if TYPE_CHECKING:
    from starling.cluster.search.schema import Schema

_explaining = partial(search_command, flags="READONLY", complexity="O(N) for N terms of the query")


@_explaining("FT.EXPLAIN", "index query [option]+")
def ft_explain(ctx: Context, name: bytes, query: bytes, *args: bytes) -> Reply:
    """Returns the syntax tree of a query as text."""
    return _explain(ctx, name, query, args, bytes)


@_explaining("FT.EXPLAINCLI", "index query [option]+")
def ft_explain_cli(ctx: Context, name: bytes, query: bytes, *args: bytes) -> Reply:
    """Returns the syntax tree of a query as an array of lines."""
    return _explain(ctx, name, query, args, _lines)


def _lines(text: bytes) -> Reply:
    return [line if b"\r" in line else Status(line) for line in text.split(b"\n")]


def _explain(
    ctx: Context, name: bytes, query: bytes, args: tuple[bytes, ...], convert: Callable[[bytes], Reply]
) -> Reply:
    missing, args = b"%b: no such index" % name[:QUOTED_BYTES_MAX], with_settings(ctx, args)

    def answer(schema: Schema) -> Calls[Reply]:
        try:  # The options can be those of either command.
            options = parse_request([*args]).options
        except CommandError:
            options = SearchRequest(schema, b"*", [*args]).options
        return convert((yield from explain(query, schema, options)))

    def ask_shards(shards: FanOut) -> Calls[Reply]:
        yield from shards.spread()  # This node's definitions may be outdated.
        if not shards.definitions.of_index(name):
            raise CommandError(missing)
        check_access(ctx, schema := shards.schema())
        return (yield from answer(schema))

    if not ctx.server.is_spread(0):
        return run_steps(ctx, answer(find_index(ctx, name, missing).schema))
    share = share_of(ctx)
    return fan_out(ctx, ask_shards) if share is None else share.reply()
