"""FT.SEARCH and FT.TAGVALS."""

from __future__ import annotations

from functools import cache, partial
from importlib import import_module
from types import ModuleType

from starling.cluster.commands.search.access import find_index, run_query, search_command
from starling.cluster.server.context import Context
from starling.protocol.resp.types import Reply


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
    index = find_index(ctx, name, b"Unknown Index name")
    return run_query(ctx, index, partial(_results().tag_values, field), None)
