"""Reads from INFO what a node's search indexes hold and do."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

from starling.tools.lib.console.units import show_bytes


@dataclass(frozen=True)
class IndexUsage:
    """The sums over one node's indexes. `failures` counts from the start of its process."""

    count: int
    documents: int
    memory_bytes: int
    building: int
    build_percent: int
    failures: int


_FIELDS = {
    "count": "search_number_of_indexes",
    "documents": "search_total_num_docs_in_indexes",
    "memory_bytes": "search_used_memory_indexes",
    "building": "search_indexes_building",
    "build_percent": "search_build_percent",
    "failures": "search_errors_indexing_failures",
}


def index_usage(fields: Mapping[str, str]) -> IndexUsage | None:
    """Returns None if the node has no index, or lacks the fields, as Redis does."""
    if not all(each in fields for each in _FIELDS.values()):
        return None
    usage = IndexUsage(**{name: int(fields[each]) for name, each in _FIELDS.items()})
    return usage if usage.count else None


def index_memory_note(fields: Mapping[str, str]) -> str:
    """Returns a sentence to append to a message about a node's memory, or "" if it has no index."""
    if (usage := index_usage(fields)) is None:
        return ""
    used = show_bytes(int(fields["used_memory"]))
    return f". Search indexes take about {show_bytes(usage.memory_bytes)} of the {used} that it uses"
