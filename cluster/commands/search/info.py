"""FT.INFO and FT._LIST."""

from __future__ import annotations

from functools import partial
from itertools import chain
from typing import TYPE_CHECKING, Any

from starling.cluster.commands.search.access import (
    find_index,
    may_access,
    run_steps,
    search_command,
)
from starling.cluster.commands.search.shards.fan_out import FanOut, fan_out
from starling.cluster.commands.search.shards.share import share_of
from starling.cluster.commands.search.slices import Calls
from starling.cluster.search.aggregation.cursors import MAX_CURSORS_PER_INDEX, Cursors
from starling.cluster.server.context import Context
from starling.cluster.spec.errors import CommandError
from starling.protocol.resp.types import DoubleText, MapReply, Reply, SetReply, Status

if TYPE_CHECKING:
    from starling.cluster.search.contents import Failures
    from starling.cluster.search.index import Index, Sweeps
    from starling.cluster.search.schema import Field, Schema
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


@search_command("FT._LIST", "", flags="READONLY", complexity="O(N) for N indexes")
def list_indexes(ctx: Context) -> Reply:
    """Returns the names of the indexes."""
    if ctx.server.is_sharded:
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
    return run_steps(ctx, _info(ctx, find_index(ctx, name, _UNKNOWN)))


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
    """Clients read the first five items by position."""
    yield from index.catch_up(builds=False)
    if index.is_dropped:
        raise CommandError(_UNKNOWN)
    schema, contents = index.schema, index.contents
    sizes = [(field.kind, contents.fields[field.name].memory_bytes()) for field in schema.fields]
    word_bytes = 0 if contents.text is None else contents.text.vocabulary.memory_bytes()
    corpus_bytes = 0 if contents.text is None else contents.text.corpus.memory_bytes()
    inverted_bytes = sum(size for kind, size in sizes if kind != "VECTOR") - corpus_bytes
    records = sum(each.records() for each in contents.fields.values())
    items = {
        "index_name": schema.name,
        "index_options": [_simple(flag) for flag in sorted(schema.flags)],
        "index_definition": _definition(schema),
        "attributes": [_attribute(field, ctx.session.protocol) for field in schema.fields],
        "num_docs": len(contents.live) - len(contents.hidden),
        "max_doc_id": len(contents.keys),
        "num_terms": 0 if contents.text is None else len(contents.text.vocabulary.numbers),
        "num_records": records,
        "inverted_sz_mb": inverted_bytes / _MB,
        "vector_index_sz_mb": sum(size for kind, size in sizes if kind == "VECTOR") / _MB,
        "offset_vectors_sz_mb": (corpus_bytes - word_bytes) / _MB,
        "doc_table_size_mb": contents.table_bytes() / _MB,
        "sortable_values_size_mb": sum(each.memory_bytes() for each in contents.sort_texts.values()) / _MB,
        "key_table_size_mb": contents.ids.memory_bytes() / _MB,
        "tag_overhead_sz_mb": 0.0,  # Tags are stored only with their postings.
        "text_overhead_sz_mb": word_bytes / _MB,
        "total_index_memory_sz_mb": index.memory_bytes() / _MB,
        "geoshapes_sz_mb": 0.0,
        "records_per_doc_avg": records / max(1, len(contents.live)),
        "bytes_per_record_avg": inverted_bytes / max(1, records),
        "hash_indexing_failures": contents.failures.count,
        "total_indexing_time": index.indexing_ns / 1e6,
        "indexing": int(index.is_building()),
        "percent_indexed": index.progress(),
        "number_of_uses": index.uses,
        "cleaning": int(bool(index.deletions)),
        "gc_stats": _gc_stats(index.sweeps),
        "cursor_stats": _cursor_stats(ctx.server.search.cursors, index),
    }
    if schema.stopwords is not None:
        items["stopwords_list"] = sorted(schema.stopwords)
    items["Index Errors"] = _errors(contents.failures)
    items["field statistics"] = [
        _map(_names(field) | {"Index Errors": _errors(contents.field_failures[field.name])})
        for field in schema.fields
    ]
    return _map(items)


def _gc_stats(sweeps: Sweeps) -> Reply:
    items = {
        "bytes_collected": float(sweeps.freed_bytes),
        "total_ms_run": float(sweeps.total_ns // 1_000_000),
        "total_cycles": float(sweeps.count),
        "average_cycle_time_ms": sweeps.total_ns / 1e6 / max(1, sweeps.count),
        "last_run_time_ms": float(sweeps.last_ns // 1_000_000),
    }
    return _map(items)


def _cursor_stats(cursors: Cursors, index: Index) -> Reply:
    items = dict.fromkeys(("global_idle", "global_total"), len(cursors.open))
    return _map(items | {"index_capacity": MAX_CURSORS_PER_INDEX, "index_total": cursors.count(index)})


def _definition(schema: Schema) -> Reply:
    items = {
        "key_type": "JSON" if schema.is_json else "HASH",
        "prefixes": list(map(_simple, schema.prefixes)),
    }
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
    flags = [_simple(flag) for flag in _FLAGS if flag in field.flags]
    return _map(items | {"flags": flags}) if protocol == 3 else [*_map(items), *flags]


def _errors(failures: Failures) -> Reply:
    reply = _map({"indexing failures": failures.count, "last indexing error": failures.message})
    reply += (Status(b"last indexing error key"), failures.key)
    return reply
