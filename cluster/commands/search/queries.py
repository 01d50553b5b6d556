"""FT.SEARCH and FT.TAGVALS."""

from __future__ import annotations

from functools import cache, partial
from importlib import import_module
from types import ModuleType
from typing import TYPE_CHECKING, Final

from starling.cluster.commands.querying.slices import Calls
from starling.cluster.commands.search.access import find_index, run_query, search_command
from starling.cluster.commands.search.settings import with_settings
from starling.cluster.commands.search.shards.fan_out import FanOut, fan_out
from starling.cluster.commands.search.shards.share import Prepared, share_of
from starling.cluster.search.collecting.merging import merge_page, merge_tags
from starling.cluster.search.collecting.pages import DAMAGED, WINDOW
from starling.cluster.server.context import Context
from starling.cluster.spec.errors import CommandError
from starling.protocol.resp.types import Reply

if TYPE_CHECKING:
    from starling.cluster.search.indexing.index import Index

_MARGINS: Final = (8, 512, 1 << 62)
"""The rows that a shard loads on each side of the page, in each further round. The last one loads all."""
_LISTS: Final = frozenset(b"RETURN PARAMS INKEYS INFIELDS FIELDS".split())
_FREE_ARGUMENTS: Final = {b"SORTBY": 1, b"FILTER": 1, b"GEOFILTER": 1, b"SEPARATOR": 1, b"TAGS": 2}
"""So many arguments after an option can be any text."""
_DIGITS_MAX: Final = 19


@cache
def _results() -> ModuleType:
    """A node without an index does not need this module, nor its libraries."""
    return import_module("starling.cluster.search.collecting.results")


@search_command(
    "FT.SEARCH",
    "index query [option]+",
    flags="READONLY",
    complexity="O(N) where N is the number of documents that match a part of the query.",
)
def ft_search(ctx: Context, name: bytes, query: bytes, *args: bytes) -> Reply:
    """Returns the documents of an index that match a query."""
    return _search(ctx, name, query, args)


def _search(ctx: Context, name: bytes, query: bytes, args: tuple[bytes, ...]) -> Reply:
    missing, args = name + b": no such index", with_settings(ctx, args)
    if ctx.server.is_spread(0):
        if share := share_of(ctx):
            return share.query(missing, partial(_prepare_part, ctx, share.question.task))
        argv = [*ctx.argv[:3], *args]
        return fan_out(ctx, partial(_gather_page, ctx.session.protocol), _timeout_ms(args), argv)
    index = find_index(ctx, name, missing)
    results = _results()
    request = results.parse(index.schema, query, list(args))
    work = partial(results.search, request, ctx.session.protocol, ctx.encodes_replies)
    return run_query(ctx, index, work, request.options.timeout_ms)


@search_command(
    "FT.TAGVALS", "index field", flags="READONLY", complexity="O(N) where N is the number of tags."
)
def ft_tagvals(ctx: Context, name: bytes, field: bytes) -> Reply:
    """Returns the distinct tags of a TAG field."""
    return _tag_values(ctx, name, field)


def _tag_values(ctx: Context, name: bytes, field: bytes) -> Reply:
    missing = b"Unknown Index name"
    if ctx.server.is_spread(0):
        if share := share_of(ctx):
            return share.query(missing, lambda _: Prepared(partial(_results().tag_values, field)))
        return fan_out(ctx, _gather_tags)
    index = find_index(ctx, name, missing)
    return run_query(ctx, index, partial(_results().tag_values, field), None)


def _prepare_part(ctx: Context, task: bytes, index: Index) -> Prepared:
    results = _results()
    request = results.parse(index.schema, ctx.argv[2], ctx.argv[3:])
    work = partial(results.search_part, request, ctx.session.protocol, task)
    return Prepared(work, request.options.timeout_ms, results.scored_tree(request))


def _timeout_ms(args: tuple[bytes, ...]) -> int | None:
    """Finds TIMEOUT without the parser, which needs the index. The shards report any bad argument."""
    timeout_ms, at = None, 0
    while at + 1 < len(args):
        option, value = args[at].upper(), args[at + 1]
        if option in _FREE_ARGUMENTS:
            at += _FREE_ARGUMENTS[option]
        elif (option in _LISTS or option == b"TIMEOUT") and len(value) <= _DIGITS_MAX and value.isdigit():
            if option in _LISTS:
                at += 1 + int(value)
            else:
                timeout_ms = int(value)
        at += 1
    return timeout_ms


def _gather_page(protocol: int, shards: FanOut) -> Calls[Reply]:
    """Each round is a whole query. It takes only a hint from the one before, which writes can spoil."""
    windows: dict[str, tuple[int, int]] = {}
    for margin in (0, *_MARGINS):
        parts = yield from shards.gather(partial(_window, windows, margin) if margin else b"")
        merged = yield from merge_page([part.chunks for part in parts], protocol)
        if not isinstance(merged, list):
            return merged
        windows.clear()
        for (node_id, chunks), (start, end) in zip(parts, merged, strict=True):
            other_start, other_end = windows.get(node_id, (start, 0))
            windows[node_id] = min(start, other_start), end + other_end
            chunks.clear()
    raise CommandError(DAMAGED)


def _window(windows: dict[str, tuple[int, int]], margin: int, node_id: str) -> bytes:
    start, end = windows.get(node_id, (0, 0))
    return WINDOW.pack(max(start - margin, 0), end + margin)


def _gather_tags(shards: FanOut) -> Calls[Reply]:
    parts = yield from shards.gather()
    return (yield from merge_tags([part.chunks for part in parts]))
