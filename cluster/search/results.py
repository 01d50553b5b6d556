"""Runs FT.SEARCH and FT.TAGVALS on a snapshot, and builds their replies."""

from __future__ import annotations

from collections.abc import Callable
from math import isnan, nan
from sys import getsizeof
from typing import TYPE_CHECKING, Any, TypeAlias

from pyroaring import BitMap

from starling.cluster.search.fields.tag import TagIndex
from starling.cluster.search.loading import Loader, load_all, loader, number_text
from starling.cluster.search.planner import Found, find
from starling.cluster.search.reply_memory import ReplyMemory
from starling.cluster.search.request import RESULTS_MAX, SearchRequest
from starling.cluster.search.scoring import scores
from starling.cluster.search.sorting import Order, best_ids, field_order, first_ids
from starling.cluster.search.steps import Steps
from starling.cluster.spec.errors import CommandError
from starling.protocol.resp.builder import new_builder
from starling.protocol.resp.types import Encoded, MapReply, Reply, SetReply, Status
from starling.protocol.resp.writer import encode

if TYPE_CHECKING:
    from starling.cluster.search.snapshot import Snapshot

REPLY_BYTES_MAX = 512 << 20
_BYTES_PER_STEP = 64 << 10
_LOAD_BYTES = 128
"""Looking for a value counts as so many bytes of a step, even if there is none."""

_Parts: TypeAlias = dict[bytes, Callable[[int], Any]]
"""The function that gives each part of a result, by the part's name in RESP3."""

_RESP2_START = b"*%d\r\n:%d\r\n"
_RESP3_START = (
    b"%%5\r\n+attributes\r\n*0\r\n+total_results\r\n:%d\r\n+format\r\n+STRING\r\n+results\r\n*%d\r\n"
)
_RESP3_END = b"+warning\r\n*0\r\n"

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
    parts: _Parts = {_ID: keys.__getitem__}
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
        if b"WITHSCORES" in flags:
            if not needs_all_scores:
                scored = yield from scores(snapshot, tree, found, BitMap(page), scorer)
            parts[_SCORE] = scored.get if isinstance(scored, dict) else lambda _: scored
        if b"WITHPAYLOADS" in flags:
            parts[_PAYLOAD] = lambda _: None
        if b"WITHSORTKEYS" in flags:
            parts[_SORT_KEY] = lambda id_: _sort_key(order, id_)
        if b"NOCONTENT" not in flags and request.returned != {}:
            parts[_CONTENT] = _content_reader(snapshot, request, found, protocol, is_encoded)
    loads = 1 + len(request.returned or ())
    return (yield from _reply(len(found.ids), page, parts, loads, protocol, is_encoded, memory))


def tag_values(name: bytes, snapshot: Snapshot) -> Steps[Reply]:
    field, index = snapshot.field(name), snapshot.fields.get(name)
    if field is None or field.kind != "TAG":
        raise CommandError("Not a tag field" if field else "No such field")
    found = SetReply()
    if isinstance(index, TagIndex):
        for tags in index.terms.batches():
            found += [tag for tag in tags if index.terms.postings(tag).intersect(snapshot.live)]
            if len(found) > RESULTS_MAX:
                raise CommandError(f"ERR The field has more than {RESULTS_MAX} tags")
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
                if size > REPLY_BYTES_MAX:
                    raise _too_large()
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
    out = bytearray(
        _RESP2_START % (1 + len(page) * len(parts), total)
        if protocol == 2
        else _RESP3_START % (total, len(page))
    )
    results: list[Reply] = []
    step_end = _BYTES_PER_STEP
    for id_ in page:
        for item in _result(id_, parts, protocol):
            encode(item, protocol, out)
            if not is_encoded:
                results.append(item)
        step_end -= loads * _LOAD_BYTES
        if len(out) > step_end:
            if len(out) > REPLY_BYTES_MAX:
                raise _too_large()
            step_end = len(out) + _BYTES_PER_STEP
            held = getsizeof(out)
            memory.hold(held)
            try:
                yield
            finally:
                memory.release(held)
    if is_encoded:
        out += b"" if protocol == 2 else _RESP3_END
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


def _too_large() -> CommandError:
    return CommandError(
        f"ERR The reply would exceed {REPLY_BYTES_MAX >> 20} MB. Ask for less with LIMIT or RETURN"
    )
