"""FT.INFO and FT._LIST."""

from __future__ import annotations

from functools import partial
from itertools import chain
from typing import TYPE_CHECKING, Any

from starling.cluster.commands.querying.slices import Calls, run_steps
from starling.cluster.commands.search.access import (
    find_index,
    may_access,
    search_command,
)
from starling.cluster.commands.search.shards.fan_out import FanOut, fan_out
from starling.cluster.commands.search.shards.share import Share, share_of
from starling.cluster.search.aggregation.cursors import MAX_CURSORS_PER_INDEX, Cursors
from starling.cluster.search.figures import Figures
from starling.cluster.search.schema import INDEX_FLAGS, Field, Schema, VectorOptions
from starling.cluster.server.context import Context
from starling.cluster.spec.errors import CommandError
from starling.protocol.resp.types import DoubleText, MapReply, Reply, SetReply, Status
from starling.protocol.search_definitions import VAMANA

if TYPE_CHECKING:
    from starling.cluster.search.indexing.index import Index
    from starling.cluster.search.steps import Steps

_UNKNOWN = b"Unknown index name"
_FLAGS = (
    "CASESENSITIVE",
    "SORTABLE",
    "UNF",
    "NOSTEM",
    "NOINDEX",
    "WITHSUFFIXTRIE",
    "INDEXEMPTY",
    "INDEXMISSING",
)
_MB = 1 << 20
_DEFAULT_TRAINING_THRESHOLD = 10240


@search_command("FT._LIST", "", flags="READONLY", complexity="O(N) for N indexes")
def list_indexes(ctx: Context) -> Reply:
    """Returns the names of the indexes."""
    if ctx.server.is_spread(0):
        share = share_of(ctx)
        return fan_out(ctx, partial(_list_of_shards, ctx)) if share is None else share.reply()
    indexes = ctx.server.search.indexes
    return SetReply(_simple(name) for name, index in indexes.items() if may_access(ctx, index.schema))


def _list_of_shards(ctx: Context, shards: FanOut) -> Calls[Reply]:
    yield from shards.spread()
    return SetReply(
        _simple(name) for name in shards.definitions.indexes if may_access(ctx, shards.schema(name))
    )


@search_command("FT.INFO", "index", flags="READONLY", complexity="O(K) for K fields")
def info(ctx: Context, name: bytes) -> Reply:
    """Returns the definition, size and errors of an index."""
    if not ctx.server.is_spread(0):
        return run_steps(ctx, _info(ctx, find_index(ctx, name, _UNKNOWN)))
    if share := share_of(ctx):
        return run_steps(ctx, _info_of_share(ctx, name, share))
    return fan_out(ctx, partial(_info_of_shards, ctx))


def _simple(value: Any) -> Any:
    """Returns texts as simple strings where RESP allows it, and doubles in their shortest form."""
    if isinstance(value, float):
        return DoubleText(repr(value).removesuffix(".0").encode())
    if isinstance(value, str):
        value = value.encode(errors="replace")
    return Status(value) if isinstance(value, bytes) and b"\r" not in value and b"\n" not in value else value


def _map(items: dict[str, Any]) -> MapReply:
    return MapReply(map(_simple, chain.from_iterable(items.items())))


def _info(ctx: Context, index: Index) -> Steps[Reply]:
    yield from index.catch_up(builds=False, new_fields=True)
    if index.is_dropped:
        raise CommandError(_UNKNOWN)
    return _reply(ctx, index.schema, Figures.of(index, index.documents()))


def _info_of_share(ctx: Context, name: bytes, share: Share) -> Steps[Reply]:
    try:
        index = find_index(ctx, name, _UNKNOWN)
    except CommandError as error:
        return share.reply(error=error.reply)
    contents = index.contents
    yield from index.catch_up(builds=False, new_fields=True)
    if index.contents is not contents:
        raise CommandError("TRYAGAIN The keys of the index were replaced during the query")
    documents = share.restrict(index, contents.live - contents.hidden)
    share.list_leaving(contents.keys, documents)
    return share.reply(Figures.of(index, len(documents)).encode())


def _info_of_shards(ctx: Context, shards: FanOut) -> Calls[Reply]:
    parts = yield from shards.gather()
    return _reply(ctx, shards.schema(), Figures.merge(parts))


def _reply(ctx: Context, schema: Schema, figures: Figures) -> Reply:
    """Clients read the first five items by position."""
    counts = figures.counts
    items = {
        "index_name": schema.name,
        "index_options": [_simple(flag) for flag in INDEX_FLAGS if flag in schema.flags],
        "index_definition": _definition(schema),
        "attributes": [_attribute(field, ctx.session.protocol) for field in schema.fields],
        "num_docs": counts[b"documents"],
        "max_doc_id": counts[b"ids"],
        "num_terms": counts[b"terms"],
        "num_records": counts[b"records"],
        "inverted_sz_mb": counts[b"inverted_bytes"] / _MB,
        "vector_index_sz_mb": counts[b"vector_bytes"] / _MB,
        "offset_vectors_sz_mb": counts[b"offset_bytes"] / _MB,
        "doc_table_size_mb": counts[b"table_bytes"] / _MB,
        "sortable_values_size_mb": counts[b"sortable_bytes"] / _MB,
        "key_table_size_mb": counts[b"key_bytes"] / _MB,
        "tag_overhead_sz_mb": 0.0,  # Tags are stored only with their postings.
        "text_overhead_sz_mb": counts[b"word_bytes"] / _MB,
        "total_index_memory_sz_mb": counts[b"total_bytes"] / _MB,
        "geoshapes_sz_mb": 0.0,
        "records_per_doc_avg": counts[b"records"] / max(1, counts[b"live_ids"]),
        "bytes_per_record_avg": counts[b"inverted_bytes"] / max(1, counts[b"records"]),
        "hash_indexing_failures": counts[b"failures"],
        "total_indexing_time": counts[b"indexing_ns"] / 1e6,
        "indexing": min(1, counts[b"builds"]),
        "percent_indexed": counts[b"scanned_slots"] / max(1, counts[b"slots"]),
        "number_of_uses": counts[b"uses"],
        "cleaning": min(1, counts[b"deletions"]),
        "gc_stats": _gc_stats(counts),
        "cursor_stats": _cursor_stats(ctx.server.queries.cursors, schema.name),
    }
    if schema.stopwords is not None:
        items["stopwords_list"] = sorted(schema.stopwords)
    items["Index Errors"] = _errors(*figures.failures())
    items["field statistics"] = [
        _map(_names(field) | {"Index Errors": _errors(*figures.failures(field.name))})
        for field in schema.fields
    ]
    return _map(items)


def _gc_stats(counts: dict[bytes, int]) -> Reply:
    items = {
        "bytes_collected": float(counts[b"swept_bytes"]),
        "total_ms_run": float(counts[b"sweeps_ns"] // 1_000_000),
        "total_cycles": float(counts[b"sweeps"]),
        "average_cycle_time_ms": counts[b"sweeps_ns"] / 1e6 / max(1, counts[b"sweeps"]),
        "last_run_time_ms": float(counts[b"last_sweep_ns"] // 1_000_000),
    }
    return _map(items)


def _cursor_stats(cursors: Cursors, name: bytes) -> Reply:
    """Counts only this node's cursors, since the capacity is for each node."""
    items = dict.fromkeys(("global_idle", "global_total"), len(cursors.open))
    return _map(items | {"index_capacity": MAX_CURSORS_PER_INDEX, "index_total": cursors.count(name)})


def _definition(schema: Schema) -> Reply:
    items = {
        "key_type": "JSON" if schema.is_json else "HASH",
        "prefixes": list(map(_simple, schema.prefixes)),
    }
    if schema.filter:
        items["filter"] = _simple(schema.filter.text)
    if schema.language != "english":
        items["default_language"] = schema.language
    return _map({**items, "default_score": schema.score})


def _names(field: Field) -> dict[str, Any]:
    return {"identifier": field.identifier, "attribute": field.name}


def _attribute(field: Field, protocol: int) -> Reply:
    items = _names(field) | {"type": field.kind}
    if field.kind == "TEXT":
        items["WEIGHT"] = field.weight
    elif field.kind == "TAG":
        items["SEPARATOR"] = field.separator
    elif vector := field.vector:
        items.update(algorithm=vector.algorithm, data_type=vector.element)
        items.update(dim=vector.dimensions, distance_metric=vector.metric)
        if vector.algorithm == "HNSW":
            items.update(M=vector.m, ef_construction=vector.ef_construction)
        elif vector.algorithm == VAMANA:
            items |= _vamana_options(vector)
    flags = [_simple(flag) for flag in _FLAGS if flag in field.flags]
    return _map(items | {"flags": flags}) if protocol == 3 else [*_map(items), *flags]


def _vamana_options(vector: VectorOptions) -> dict[str, Any]:
    items: dict[str, Any] = {
        "graph_max_degree": vector.graph_max_degree,
        "construction_window_size": vector.ef_construction,
    }
    if vector.compression:  # Otherwise Redis shows NO_COMPRESSION, on which redisvl's from_existing() fails.
        items["compression"] = vector.compression.replace("X", "x").replace("LEANVEC", "LeanVec")
        items["training_threshold"] = vector.training_threshold or _DEFAULT_TRAINING_THRESHOLD
    if vector.compression.startswith("LEANVEC"):
        items["reduced_dim"] = vector.reduced_dimensions or max(1, vector.dimensions // 2)
    return items


def _errors(count: int, message: bytes, key: bytes) -> Reply:
    reply = _map({"indexing failures": count, "last indexing error": message})
    reply += (Status(b"last indexing error key"), key)
    return reply
