"""Runs FT.SEARCH and FT.TAGVALS on a snapshot, and builds their replies, or a shard's part of them."""

from __future__ import annotations

from collections.abc import Callable
from math import isnan, nan
from sys import getsizeof
from typing import TYPE_CHECKING, Any, TypeAlias

from pyroaring import BitMap

from starling.cluster.search.collecting.loading import Loader, load_all, loader, number_text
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
from starling.cluster.search.collecting.sorting import Order, best_ids, field_order, first_ids
from starling.cluster.search.fields.tag import TagIndex
from starling.cluster.search.planner import Found, find
from starling.cluster.search.query.tree import Nearest
from starling.cluster.search.ranking.scoring import scores
from starling.cluster.search.reply_memory import ReplyMemory
from starling.cluster.search.steps import Steps
from starling.cluster.spec.errors import CommandError
from starling.protocol.resp.builder import new_builder
from starling.protocol.resp.types import Encoded, MapReply, Reply, SetReply, Status
from starling.protocol.resp.writer import encode

if TYPE_CHECKING:
    from starling.cluster.search.indexing.snapshot import Snapshot

_BYTES_PER_STEP = 64 << 10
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


def search(
    request: SearchRequest, protocol: int, is_encoded: bool, memory: ReplyMemory, snapshot: Snapshot
) -> Steps[Reply]:
    """`is_encoded` is the context's `encodes_replies`."""
    tree, scorer, flags, keys = request.tree, request.options.scorer, request.flags, snapshot.keys
    found = yield from find(snapshot, tree, request.options)
    order = _requested_order(snapshot, request, found)
    page: list[int] = []
    parts: _Parts = {}
    if request.count and request.offset < len(found.ids):
        scored: dict[int, float] | float = 0.0
        needs_all_scores = order is None and len(found.ids) > 1
        ids, wanted = found.ids, request.offset + request.count
        if needs_all_scores:
            scored = yield from scores(snapshot, tree, found, ids, scorer, wanted)
        if isinstance(scored, dict):
            page = yield from best_ids(keys, ids, scored, wanted)
        else:
            page = yield from first_ids(keys, ids, wanted, order or Order(None))
        del page[: request.offset]
        if b"WITHSCORES" in flags and not needs_all_scores:
            scored = yield from scores(snapshot, tree, found, BitMap(page), scorer)
        parts = _parts(snapshot, request, found, order, scored, protocol, is_encoded)
    loads = 1 + len(request.returned or ())
    return (yield from _reply(len(found.ids), page, parts, loads, protocol, is_encoded, memory))


def search_part(
    request: SearchRequest, protocol: int, task: bytes, memory: ReplyMemory, snapshot: Snapshot
) -> Steps[list[bytes]]:
    """Returns the rows of this shard that can be on the page, or before it. pages.py has the format."""
    tree, scorer, keys = request.tree, request.options.scorer, snapshot.keys
    found = yield from find(snapshot, tree, request.options)
    order = _requested_order(snapshot, request, found)
    ids, wanted, nearest, distances = found.ids, request.offset + request.count, 0, None
    if isinstance(tree, Nearest):  # Other shards can displace any of the first rows.
        wanted, nearest = len(ids), min(tree.count, _NEAREST_MAX)
        distances = found.distances[tree.distance_name]
    page: list[int] = []
    scored: dict[int, float] | float = 0.0
    if request.count and ids:
        if order is None:
            scored = yield from scores(snapshot, tree, found, ids, scorer, wanted)
        if isinstance(scored, dict):
            page = yield from best_ids(keys, ids, scored, wanted)
        else:
            page = yield from first_ids(keys, ids, wanted, order or Order(None))
        if order is not None and b"WITHSCORES" in request.flags:
            scored = yield from scores(snapshot, tree, found, BitMap(page), scorer)
    parts = _parts(snapshot, request, found, order, scored, protocol, is_encoded=True)
    start, end = WINDOW.unpack_from(task) if task else (0, len(page))
    if not task and _CONTENT in parts:
        end = _UNASKED_ROWS if request.offset <= _UNASKED_OFFSET else 0
    value_of = order.value_of if order else None
    is_descending, loads = request.is_descending, 1 + len(request.returned or ())
    blocks, strings, work, size_bytes = [], [], 0, 0
    for at, id_ in enumerate(page):
        value = value_of(id_) if value_of else -(scored[id_] if isinstance(scored, dict) else scored)
        rank = rank_of(value, keys[id_], is_descending)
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
            yield from _pause(memory, size_bytes)
    if strings:
        blocks.append(_encoded([strings], 2))
    header = len(ids), len(blocks), request.offset, request.count, nearest, len(parts), is_descending
    return [HEADER.pack(*header), *blocks]


def tag_values(name: bytes, snapshot: Snapshot) -> Steps[Reply]:
    field, index = snapshot.field(name), snapshot.fields.get(name)
    if field is None or field.kind != "TAG":
        raise CommandError("Not a tag field" if field else "No such field")
    found = SetReply()
    if isinstance(index, TagIndex):
        for tags in index.terms.batches():
            found += [tag for tag in tags if index.terms.postings(tag).intersect(snapshot.live)]
            check_tags(len(found))
            yield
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
    scored: dict[int, float] | float,
    protocol: int,
    is_encoded: bool,
) -> _Parts:
    flags = request.flags
    parts: _Parts = {_ID: snapshot.keys.__getitem__}
    if b"WITHSCORES" in flags:
        parts[_SCORE] = scored.get if isinstance(scored, dict) else lambda _: scored
    if b"WITHPAYLOADS" in flags:
        parts[_PAYLOAD] = lambda _: None
    if b"WITHSORTKEYS" in flags:
        parts[_SORT_KEY] = lambda id_: _sort_key(order, id_)
    if b"NOCONTENT" not in flags and request.returned != {}:
        parts[_CONTENT] = _content_reader(snapshot, request, found, protocol, is_encoded)
    return parts


def _sort_key(order: Order | None, id_: int) -> bytes | None:
    value = order.value_of(id_) if order and order.value_of else None
    return None if value is None else b"$" + value if isinstance(value, bytes) else b"#%.17g" % value


def _content_reader(
    snapshot: Snapshot, request: SearchRequest, found: Found, protocol: int, is_encoded: bool
) -> Callable[[int], Any]:
    """Returns a function from an id to names and values. Distances come first, and then the SORTBY field."""
    dialect, returned = request.options.dialect, request.returned
    if returned is None and request.sort_by is None and not found.distances:
        if is_encoded and not snapshot.schema.is_json:
            value_of = snapshot.value
            return lambda id_: _encoded_hash(value_of(id_), protocol)
        return lambda id_: load_all(snapshot, id_, dialect)
    leading = [*found.distances] if request.sort_by is None else [*found.distances, request.sort_by]
    sources = {name: name for name in leading if returned is None or name in returned} | (returned or {})
    loaders = [
        (name, _distance_loader(found.distances[source]))
        if source in found.distances
        else (name, loader(snapshot, source, dialect, _NULL))
        for name, source in sources.items()
    ]

    def read(id_: int) -> list[Any]:
        rest = load_all(snapshot, id_, dialect) if returned is None else []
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
    total: int,
    page: list[int],
    parts: _Parts,
    loads: int,
    protocol: int,
    is_encoded: bool,
    memory: ReplyMemory,
) -> Steps[Reply]:
    """Encodes each result at once, so that no single step has to encode or free the values of all."""
    out = bytearray(reply_start(total, len(page), len(parts), protocol))
    results: list[Reply] = []
    step_end = _BYTES_PER_STEP
    for id_ in page:
        for item in _result(id_, parts, protocol):
            encode(item, protocol, out)
            if not is_encoded:
                results.append(item)
        step_end -= loads * _LOAD_BYTES
        if len(out) > step_end:
            check_size(len(out))
            step_end = len(out) + _BYTES_PER_STEP
            yield from _pause(memory, getsizeof(out))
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


def _pause(memory: ReplyMemory, held_bytes: int) -> Steps[None]:
    memory.hold(held_bytes)
    try:
        yield
    finally:
        memory.release(held_bytes)
