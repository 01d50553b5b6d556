"""FT.SEARCH and FT.TAGVALS."""

from __future__ import annotations

from functools import cache, partial
from importlib import import_module
from types import ModuleType

from starling.cluster.commands.search.access import find_index, run_query, search_command
from starling.cluster.commands.search.shards.fan_out import FanOut, fan_out
from starling.cluster.commands.search.shards.share import share_of
from starling.cluster.commands.search.slices import Calls
from starling.cluster.server.context import Context
from starling.protocol.resp.types import Reply, SetReply


@cache
def _results() -> ModuleType:
    """A node without an index does not need this module, nor its libraries."""
    return import_module("starling.cluster.search.results")


@search_command(
    "FT.SEARCH",
    "index query [option]+",
    flags="READONLY",
    complexity="O(N) where N is the number of documents that match a part of the query.",
)
def ft_search(ctx: Context, name: bytes, query: bytes, *args: bytes) -> Reply:
    """Returns the documents of an index that match a query."""
    index = find_index(ctx, name, name + b": no such index")
    results = _results()
    request = results.SearchRequest(index.schema, query, list(args))
    work = partial(
        results.search, request, ctx.session.protocol, ctx.encodes_replies, ctx.server.search.replies
    )
    return run_query(ctx, index, work, request.options.timeout_ms)


@search_command(
    "FT.TAGVALS", "index field", flags="READONLY", complexity="O(N) where N is the number of tags."
)
def ft_tagvals(ctx: Context, name: bytes, field: bytes) -> Reply:
    """Returns the distinct tags of a TAG field."""
    missing = b"Unknown Index name"
    if ctx.server.is_sharded:
        if share := share_of(ctx):
            return share.query(missing, lambda _: (partial(_results().tag_values, field), None))
        return fan_out(ctx, _merge_tags)
    index = find_index(ctx, name, missing)
    return run_query(ctx, index, partial(_results().tag_values, field), None)


def _merge_tags(shards: FanOut) -> Calls[Reply]:
    parts = yield from shards.gather()
    return SetReply(sorted({tag for part in parts for tag in part.chunks}))
