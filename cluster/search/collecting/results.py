"""Runs FT.SEARCH and FT.TAGVALS on a snapshot, and builds their replies, or a shard's part of them."""

from __future__ import annotations

from collections.abc import Callable
from math import isnan, nan
from sys import getsizeof
from typing import Any, TypeAlias

from starling.cluster.search.bitmaps import bitmap_of
from starling.cluster.search.budget import Budget
from starling.cluster.search.collecting.highlighting import Highlighter
from starling.cluster.search.collecting.loading import Loader, loader, number_text, whole_reader
from starling.cluster.search.collecting.pages import (
    HEADER,
    WINDOW,
    check_size,
    check_tags,
    rank_of,
    reply_end,
    reply_start,
)
from starling.cluster.search.collecting.request import SearchRequest
from starling.cluster.search.collecting.sorting import Order, field_order, first_ids, highest_scores
from starling.cluster.search.fields.tag import TagIndex
from starling.cluster.search.indexing.snapshot import Snapshot
from starling.cluster.search.planner import Found, find
from starling.cluster.search.query.tree import And, Nearest, Node
from starling.cluster.search.ranking.counting import needs_statistics
from starling.cluster.search.ranking.scorers import scored_kinds
from starling.cluster.search.ranking.scoring import Ranking
from starling.cluster.search.schema import Schema
from starling.cluster.search.steps import Steps, sorted_in_steps
from starling.cluster.spec.errors import CommandError
from starling.protocol.resp.builder import new_builder
from starling.protocol.resp.types import Encoded, MapReply, Reply, SetReply, Status
from starling.protocol.resp.writer import encode

_BYTES_PER_STEP = 64 << 10
_ROWS_PER_STEP = 4096
_LOAD_BYTES = 128
"""Looking for a value counts as so many bytes of a step, even if there is none."""
_UNASKED_OFFSET, _UNASKED_ROWS, _UNASKED_BYTES = 100, 1000, 4 << 20
"""Within these, a shard loads results before it knows which are on the page. That saves a second round."""
_NEAREST_MAX = 1 << 62

_Parts: TypeAlias = dict[bytes, Callable[[int], Any]]
"""The function that gives each part of a result, by the part's name in RESP3."""

_NULL = Status(b"null")
"""Stands for a JSON null, which a reply includes, unlike a missing value."""
_ID, _SCORE, _PAYLOAD, _SORT_KEY, _CONTENT, _VALUES = map(
    Status, b"id score payload sortkey extra_attributes values".split()
)
_ATTRIBUTES, _TOTAL, _FORMAT, _STRING, _RESULTS, _WARNING = map(
    Status, b"attributes total_results format STRING results warning".split()
)


def parse(schema: Schema, query: bytes, args: list[bytes]) -> SearchRequest:
    return SearchRequest(schema, query, args)


def search(request: SearchRequest, protocol: int, is_encoded: bool, snapshot: Snapshot) -> Steps[Reply]:
    """`is_encoded` is the context's `encodes_replies`."""
    page = _Page(snapshot, request)
    yield from page.collect(protocol, is_encoded, is_part=False)
    loads = 1 + len(request.returned or ())
    total = len(page.found.ids)
    return (yield from _reply(total, page, loads, protocol, is_encoded, snapshot.budget))


def _is_scored(request: SearchRequest) -> bool:
    return request.count > 0 and (request.sort_by is None or b"WITHSCORES" in request.flags)


def scored_tree(request: SearchRequest) -> Node | None:
    """Returns the query if its scores need the statistics of all shards."""
    tree, scorer, is_shown = request.tree, request.options.scorer, b"WITHSCORES" in request.flags
    return tree if _is_scored(request) and needs_statistics(tree, scorer, is_shown=is_shown) else None


class _Page:
    """The ids that a request selects, in order, and the functions that give the parts of their results."""

    def __init__(self, snapshot: Snapshot, request: SearchRequest) -> None:
        self._snapshot, self._request = snapshot, request
        self.ids: list[int] = []
        self.scores: dict[int, float] = {}
        self.highlighter: Highlighter | None = None

    def collect(self, protocol: int, is_encoded: bool, is_part: bool) -> Steps[None]:
        """A shard's part starts at the first result. For a KNN it has all, since others may displace any."""
        snapshot, request, scorer = self._snapshot, self._request, self._request.options.scorer
        is_scored = _is_scored(request)
        tree, kinds = request.tree, scored_kinds(scorer) if is_scored else ()
        if request.markup is not None:
            kinds, is_encoded = kinds or (And,), False
        self.found = found = yield from find(snapshot, tree, request.options, kinds)
        self.order = order = _requested_order(snapshot, request, found)
        self.parts = _parts(snapshot, request, found, order, self.scores, protocol, is_encoded)
        if request.markup is not None and request.count and _CONTENT in self.parts:
            self.highlighter = Highlighter(snapshot, request, found, self.parts[_CONTENT])
            self.parts[_CONTENT] = self.highlighter.content
        snapshot.needed = ids = found.ids
        start = 0 if is_part else request.offset
        end = len(ids) if is_part and type(tree) is Nearest else request.offset + request.count
        if not request.count or start >= len(ids):
            return
        if is_scored:
            ranking = Ranking(snapshot, scorer)
            yield from ranking.prepare(tree, found)
        if order is None:
            rows = yield from highest_scores(snapshot.keys, ids, end, ranking, snapshot.budget)
            for at in range(start, len(rows)):
                self.ids.append(rows[at][2])
                self.scores[rows[at][2]] = -rows[at][0]
                if at % _ROWS_PER_STEP == _ROWS_PER_STEP - 1:
                    yield
        elif type(tree) is Nearest and request.sort_by == tree.distance_name and not request.is_descending:
            self.ids = list(found.distances[tree.distance_name])[start:end]
        else:
            self.ids = (yield from first_ids(snapshot.keys, ids, end, order, snapshot.budget))[start:]
        if len(self.ids) < len(ids):
            snapshot.needed = ids = bitmap_of(self.ids)
        if is_scored and order is not None:
            self.scores.update((yield from ranking.scores_by_id(ids)))
        if is_scored:
            ranking.close()
        if self.highlighter is not None:
            yield from self.highlighter.add_terms(tree, ids)


def search_part(request: SearchRequest, protocol: int, task: bytes, snapshot: Snapshot) -> Steps[list[bytes]]:
    """Returns the rows of this shard that can be on the page, or before it. pages.py has the format."""
    tree, keys, collected = request.tree, snapshot.keys, _Page(snapshot, request)
    yield from collected.collect(protocol, is_encoded=True, is_part=True)
    page, parts, order, nearest, distances = collected.ids, collected.parts, collected.order, 0, None
    if isinstance(tree, Nearest):
        nearest, distances = min(tree.count, _NEAREST_MAX), collected.found.distances[tree.distance_name]
    start, end = WINDOW.unpack_from(task) if task else (0, len(page))
    if not task and _CONTENT in parts:
        end = _UNASKED_ROWS if request.offset <= _UNASKED_OFFSET else 0
    value_of = order.value_of if order else None
    is_descending, loads = request.is_descending, 1 + len(request.returned or ())
    blocks, strings, work, size_bytes = [], [], 0, 0
    for at, id_ in enumerate(page):
        value = value_of(id_) if value_of else -collected.scores[id_]
        rank = rank_of(value, keys[id_], is_descending)
        if collected.highlighter is not None and start <= at < end:
            yield from collected.highlighter.load(id_)
        result = _encoded(_result(id_, parts, protocol), protocol) if start <= at < end else b""
        strings += [
            rank,
            rank_of(distances[id_], keys[id_], is_descending=False) if distances else b"",
            result,
        ]
        work += len(rank) + len(result) + _LOAD_BYTES * (loads if result else 1)
        if work > _BYTES_PER_STEP:
            blocks.append(_encoded([strings], 2))
            strings, work, size_bytes = [], 0, size_bytes + len(blocks[-1])
            check_size(size_bytes)
            if not task and size_bytes > _UNASKED_BYTES:
                end = 0
            snapshot.budget.hold_result(len(blocks[-1]))
            yield
    if strings:
        blocks.append(_encoded([strings], 2))
    header = len(collected.found.ids), len(blocks), request.offset, request.count, nearest, len(parts)
    return [HEADER.pack(*header, is_descending), *blocks]


def tag_values(name: bytes, snapshot: Snapshot) -> Steps[Reply]:
    field, index = snapshot.field(name), snapshot.fields.get(name)
    if field is None or field.kind != "TAG":
        raise CommandError("Not a tag field" if field else "No such field")
    snapshot.require((name,))
    found = SetReply()
    if isinstance(index, TagIndex):
        for tags in index.terms.words.batches():
            found += index.shown_among(tags, snapshot.live)
            check_tags(len(found))
            if snapshot.budget.should_yield(len(tags) + 1):
                yield
        if index.spellings:
            found = SetReply((yield from sorted_in_steps(found)))
    return found


def _requested_order(snapshot: Snapshot, request: SearchRequest, found: Found) -> Order | None:
    name = request.sort_by
    if name is None:
        return None
    if name in found.distances:
        distances = found.distances[name]
        # The cosine distance of a zero vector is NaN, which has no place in an order.
        return Order(
            lambda id_: None if isnan(distances.get(id_, nan)) else distances[id_], request.is_descending
        )
    field = snapshot.field(name)
    if field is None:
        raise CommandError(b"Property `%b` not loaded nor in schema" % name)
    return field_order(snapshot, field, request.is_descending)


def _parts(
    snapshot: Snapshot,
    request: SearchRequest,
    found: Found,
    order: Order | None,
    scores: dict[int, float],
    protocol: int,
    is_encoded: bool,
) -> _Parts:
    flags = request.flags
    parts: _Parts = {_ID: snapshot.keys.__getitem__}
    if b"WITHSCORES" in flags:
        parts[_SCORE] = scores.__getitem__
    if b"WITHPAYLOADS" in flags:
        parts[_PAYLOAD] = lambda _: None
    if b"WITHSORTKEYS" in flags:
        parts[_SORT_KEY] = lambda id_: _sort_key(order, id_)
    if b"NOCONTENT" not in flags and request.returned != {}:
        parts[_CONTENT] = _content_reader(snapshot, request, found, protocol, is_encoded)
    return parts


def _sort_key(order: Order | None, id_: int) -> bytes | None:
    value = order.value_of(id_) if order and order.value_of else None
    if type(value) is int:
        return b"#%d" % value
    return None if value is None else b"$" + value if isinstance(value, bytes) else b"#%.17g" % value


def _content_reader(
    snapshot: Snapshot, request: SearchRequest, found: Found, protocol: int, is_encoded: bool
) -> Callable[[int], Any]:
    """Returns a function from an id to names and values. Distances come first, and then the SORTBY field."""
    dialect, returned = request.options.dialect, request.returned
    whole = whole_reader(snapshot, dialect) if returned is None else None
    if whole and request.sort_by is None and not found.distances:
        if is_encoded and not snapshot.schema.is_json:
            return lambda id_: _encoded_hash(snapshot.value(id_), protocol)
        return whole
    leading = [*found.distances] if request.sort_by is None else [*found.distances, request.sort_by]
    sources = {name: name for name in leading if returned is None or name in returned} | (returned or {})
    loaders = [
        (name, _distance_loader(found.distances[source]))
        if source in found.distances
        else (name, loader(snapshot, source, dialect, _NULL))
        for name, source in sources.items()
    ]

    def read(id_: int) -> list[Any]:
        rest = whole(id_) if whole else []
        content: list[bytes | None] = []
        size = 0
        for name, load in loaders:
            value = _taken(rest, name) if rest else None
            if value is None or name in found.distances:
                value = load(id_)
            if value is not None:
                content += name, None if value is _NULL else value
                size += len(value)
                check_size(size)
        return content + rest

    return read


def _encoded_hash(value: Any, protocol: int) -> Reply:
    """Copies the fields without making an object of each."""
    out, size = new_builder(protocol, encodes=True), value.size()
    out.map(size)
    value.write_range(out, 0, size, with_fields=True, with_values=True)
    return out.finish()


def _distance_loader(distances: dict[int, float]) -> Loader:
    return lambda id_: number_text(distances[id_]) if id_ in distances else None


def _taken(flat: list[bytes], name: bytes) -> bytes | None:
    """Removes a name and its value, and returns the value."""
    names = flat[::2]
    if name not in names:
        return None
    at = 2 * names.index(name)
    del flat[at]
    return flat.pop(at)


def _reply(
    total: int, page: _Page, loads: int, protocol: int, is_encoded: bool, budget: Budget
) -> Steps[Reply]:
    """Encodes each result at once, so that no single step has to encode or free the values of all."""
    parts, highlighter = page.parts, page.highlighter
    out = bytearray(reply_start(total, len(page.ids), len(parts), protocol))
    results: list[Reply] = []
    step_end, held_bytes = _BYTES_PER_STEP, 0
    for id_ in page.ids:
        if highlighter is not None:
            yield from highlighter.load(id_)
        for item in _result(id_, parts, protocol):
            encode(item, protocol, out)
            if not is_encoded:
                results.append(item)
        step_end -= loads * _LOAD_BYTES
        if len(out) > step_end:
            check_size(len(out))
            step_end = len(out) + _BYTES_PER_STEP
            budget.hold_result(getsizeof(out) - held_bytes)
            held_bytes = getsizeof(out)
            yield
    if is_encoded:
        out += reply_end(protocol)
        return Encoded(out)
    if protocol == 2:
        return [total, *results]
    return MapReply((_ATTRIBUTES, [], _TOTAL, total, _FORMAT, _STRING, _RESULTS, results, _WARNING, []))


def _result(id_: int, parts: _Parts, protocol: int) -> list[Reply]:
    """Returns the items that a document adds to the array of results."""
    if protocol == 2:
        return [read(id_) for read in parts.values()]
    row = MapReply()
    for name, read in parts.items():
        value = read(id_)
        row += name, MapReply(value) if type(value) is list else value
    row += _VALUES, []
    return [row]


def _encoded(items: list[Any], protocol: int) -> bytes:
    out = bytearray()
    for item in items:
        encode(item, protocol, out)
    return bytes(out)
