"""Describes a row in plain words, for the page and the plot. The CSV file, --rows and --json use its ID."""

from __future__ import annotations

import re
from collections.abc import Callable

from starling.tools.bench.reports.records import WORKLOADS, Record
from starling.tools.bench.workloads import search, sharded_search
from starling.tools.bench.workloads.cases import Case
from starling.tools.bench.workloads.commands import COMMANDS
from starling.tools.bench.workloads.datasets import Dataset
from starling.tools.bench.workloads.defaults import COMMON, DURABLE, NO_DISK
from starling.tools.bench.workloads.flat_forms import FORMS
from starling.tools.bench.workloads.large import large_cases
from starling.tools.bench.workloads.shapes import shapes
from starling.tools.bench.workloads.types import TYPES

_CASES = {case.id: case for case in (*COMMANDS, *large_cases(1))}
_CASES |= {f"growth:{case.id}": case for case in FORMS}
_TYPES = {
    "string": "strings",
    "string-ttl": "strings with TTLs",
    "appended": "appended strings",
    "hash": "hashes",
    "hash-field-ttl": "hashes with field TTLs",
    "list": "lists",
    "set": "sets",
    "intset": "integer sets",
    "zset": "sorted sets",
    "lex": "sorted sets",
    "geo": "geo indexes",
    "hll": "HyperLogLogs",
    "stream": "streams",
}
_FORMS = {
    "new": "of a new key",
    "new-ex": "of a new key",
    "create": "of a new key",
    "nx-taken": "of an existing key",
    "missing": "with a missing key",
    "repeated": "with a repeated key",
    "ten": "of ten keys",
    "union": "of several keys",
    "add": "of a new field",
    "update": "of an existing member",
    "seen": "of a known element",
    "five": "of five elements",
    "all": "of all elements",
    "count": "with a count",
    "range": "of a range",
    "pending": "of pending entries",
    "maxlen-approx": "with approximate trimming",
    "unheard": "without subscribers",
    "pattern": "to a pattern subscriber",
    "tag": "with a hash tag",
    "one-slot": "with all keys in one slot",
    "small-set": "with a small set",
}
"""The parts of a command's ID that its keywords and its data do not explain."""
_TYPE_ROWS = {row_id for each in TYPES.values() for row_id in each.ids()}
_BLOOM_FORMS = {"absent": "of an absent item", "present": "of a present item", "create": "of a first item"}
_JSON_FORMS = {
    "whole": "of the root",
    "member": "of a member",
    "first": "of a member, averaged with the JSON.SET of the root before it",
    "filter": "with a filter",
    "descent": "with recursive descent",
    "new": "after JSON.SET",
    "visited": "after path commands",
}
_WORKLOADS = {
    "set": "SET",
    "get": "GET",
    "cache": "cache",
    "sessions": "session store",
    "queue": "job queue",
    "leaderboard": "leaderboard",
    "rate-limiter": "rate limiter",
}
_MODES = {
    "async": "",
    "acks": ", with write acks",
    "always": ", with fsync on every write",
    "always-acks": ", with write acks and fsync on every write",
    "slow-disk": ", with write acks and fsyncs of 1 ms",
    "cache-conf": ", with cache.conf",
    "cluster-port-always-acks": ", at the cluster port, with write acks and fsync on every write",
    "cluster-port-slow-disk": ", at the cluster port, with write acks and fsyncs of 1 ms",
    "relayed-async": ", sent to a replica",
    "relayed-acks": ", sent to a replica, with write acks",
}
_CONDITIONS = {
    "acl": "an ACL user",
    "tls": "TLS",
    "aof": "an AOF",
    "replica": "a replica",
    "maxmemory": "a memory limit",
    "notifications": "keyspace notifications",
    "slot-stats": "slot statistics",
    "large-values": "large values",
    "many-connections": "many connections",
    "short-connections": "a new connection per operation",
    "all": "all production settings",
}
_DURABILITIES = {DURABLE: "with the defaults", NO_DISK: "without an AOF"}
_SETUPS = {"aof": "an AOF outside cluster mode", "cache": "cache.conf", "durable": "durable.conf"}
_AGINGS = {
    "drift": "whose sizes change over time",
    "scatter": "after most keys were removed",
    "shrink": "after most of each value was removed",
}
_FIGURES = {
    "rate": "throughput",
    "p99": "p99 latency",
    "longest": "highest latency",
    "cpu": "CPU time",
    "primary-cpu": "CPU time of the primary",
    "client-cpu": "CPU time of the clients",
    "writes": "throughput beside one reader",
    "reads": "throughput of one reader of another key",
    "idle-reads": "throughput of one reader on the idle node",
    "read-share": "share of its idle throughput that one reader keeps",
    "resident": "memory",
    "memory": "memory",
    "private": "private memory",
    "peak": "peak memory",
    "error": "error of used_memory",
    "start": "startup time",
    "idle": "idle CPU time",
    "read": "CPU time per read",
    "write": "CPU time per write",
    "executed": "instructions",
    "code-misses": "code cache misses",
    "data-misses": "data cache misses",
}
_SUBJECTS = {
    "deployed:aof-size": "SET of 41 bytes, on a cluster node",
    "deployed:standalone-aof-size": "SET of 41 bytes, outside cluster mode",
    "script:rate-limiter": "rate limiter script",
    "script:cjson": "script that encodes JSON",
    "script:cmsgpack": "script that encodes MessagePack",
    "production:rdb-load": "loading an RDB file",
    "production:replica-apply": "applying writes on a replica",
    "aged:cache-20mb": "20 MB cache whose values grow",
    "aged:cache-100mb": "100 MB cache whose values grow",
    "aged:delete-2m": "strings after most of two million keys were deleted",
    "aged:scripted-cache": "cache that is written by scripts",
    "wait:info": "GET during constant INFO calls",
    "wait:monitoring": "GET during constant monitoring commands",
    "wait:monitored": "GET during periodic monitoring commands",
    "wait:large-values": "GET while others write and read 10 MB values",
    "wait:bgsave": "GET during BGSAVE",
    "wait:defrag": "GET during defragmentation",
    "wait:expiry": "GET while many keys expire",
    "wait:field-expiry": "GET while many hash fields expire",
    "wait:flush": "GET during FLUSHALL ASYNC",
    "empty:standalone": "empty standalone node",
    "empty:cluster": "empty cluster node",
}
_TITLES = {
    r", ([\d,]+)/s: (p\d+)$": r" at \1 requests per second: \2 latency",
    r"pipeline (\d+)": r"pipeline depth \1",
    r"^MGET of 10\b": "MGET of 10 keys",
    r"^SIGSTOP to first write": "time until its replica accepts a write",
    r"^rebalance: ": "",
}
"""Rewrites for the benchmark's titles, which cannot change themselves because many are also IDs."""


def label(record: Record, *, with_figure: bool = True) -> str:
    """Returns what the row measures. Pass `with_figure=False` where the context names the figure."""
    text = record.row
    if record.suite == WORKLOADS:
        subject, _, figure = text.rpartition(":")
        if figure in _FIGURES:
            text = _subject(subject) + (f": {_FIGURES[figure]}" if with_figure else "")
        else:
            text = _subject(text)
    else:
        for pattern, replacement in _TITLES.items():
            text = re.sub(pattern, replacement, text)
    return text[:1].upper() + text[1:]


def _subject(row_id: str) -> str:
    family, *parts = row_id.split(":")
    if row_id in _SUBJECTS:
        return _SUBJECTS[row_id]
    if row_id in _CASES:
        return _command(_CASES[row_id], parts)
    if family == "sharded-search":
        nodes = "one node" if parts[1] == "1" else f"{parts[1]} shards"
        return f"{sharded_search.SUBJECTS[parts[0]]}, on {nodes}"
    if family.startswith("search."):
        return f"{search.SUBJECTS[family.removeprefix('search.')]}, with {search.SIZES[parts[0]]:,} documents"
    if family.startswith("bf."):
        subject = "memory" if family == "bf.memory" else family.upper()
        forms = [_BLOOM_FORMS[part] for part in parts[:-1]]
        return f"{' '.join((subject, *forms))}, on filters with {parts[-1].replace('k', ',000')} items"
    if row_id in _TYPE_ROWS:
        return f"{'memory' if family.endswith('.memory') else family.upper()} ({', '.join(parts)})"
    return _json(family, *parts) if family.startswith("json.") else _FAMILIES[family](*parts)


def _json(name: str, *parts: str) -> str:
    subject = "memory" if name == "json.memory" else name.upper().replace("-", " ")
    size = re.sub(r"\D+", lambda unit: {"b": " B", "kb": " kB", "mb": " MB"}[unit[0]], parts[-1])
    return f"{' '.join((subject, *(_JSON_FORMS[part] for part in parts[:-1])))}, on documents of {size}"


def _command(case: Case, parts: list[str]) -> str:
    keywords = (
        dict.fromkeys(re.findall(r"(?<!\S)[A-Z_.]{2,}(?!\S)", request)) for request in case.request.split(";")
    )
    text = " + ".join(map(" ".join, keywords))
    forms = [_FORMS[part] for part in parts if part in _FORMS and part.upper() not in text.split()]
    text = " ".join((text, *forms))
    if not re.search(r"\$(key|tmp|new)", case.request):
        return text
    # The other sections choose the size of the data when they run.
    return f"{text}, on {_data(case.data) if case in COMMANDS else _TYPES[case.data.kind]}"


def _data(data: Dataset) -> str:
    if data.kind != "string":
        text = f"{_TYPES[data.kind]} of {data.size:,} {'integers' if data.integers else 'elements'}"
    elif data.integers:
        text = "counters"
    else:
        text = f"strings of {' to '.join(f'{size:,}' for size in dict.fromkeys(data.value_bytes))} bytes"
    ttls = " and ".join(name for name, has in (("key", data.key_ttl), ("field", data.field_ttl)) if has)
    return f"{text} with {ttls} TTLs" if ttls else text


def _shape(name: str, *rest: str) -> str:
    if name.endswith("-huge"):
        return f"huge {_TYPES[name.removesuffix('-huge')]}"
    return _data(shapes(1)[":".join(("memory", name, *rest))])


def _deployed(mode: str, workload: str, clients: str) -> str:
    return f"{_WORKLOADS[workload]}, {clients} {'client' if clients == '1' else 'clients'}{_MODES[mode]}"


def _durable(*parts: str) -> str:
    return f"{_subject(':'.join(parts))}, {_DURABILITIES[DURABLE]}"


def _common(mode: str, *parts: str) -> str:
    row_id = ":".join(parts)
    subject = row_id.upper().replace(":", " ") if row_id in {each.id for each in COMMON} else _subject(row_id)
    return f"{subject}, {_DURABILITIES[mode]}"


_FAMILIES: dict[str, Callable[..., str]] = {
    "common": _common,
    DURABLE: _durable,
    "deployed": _deployed,
    "instructions": lambda setup, command, role: f"{command.upper()} with {_SETUPS[setup]}, on the {role}",
    "mix": lambda workload: _WORKLOADS[workload],
    "library": lambda function: f"Lua function {function}",
    "production": lambda condition, workload: f"{_WORKLOADS[workload]} with {_CONDITIONS[condition]}",
    "memory": _shape,
    "aged": lambda aging, kind: f"{_TYPES[kind]} {_AGINGS[aging]}",
    "flat": lambda kind, factor: f"{_TYPES[kind]}, {factor.removeprefix('x')} times the data",
}
"""For the first part of an ID, a function that describes the other parts."""
