"""Checks the attributes of a vector query, with Redis's errors. Most have no effect on a scan."""

from __future__ import annotations

import re

from starling.cluster.search.query.tree import VAMANA_ATTRIBUTES, Everything, Nearest, VectorNode
from starling.cluster.search.schema import VectorOptions
from starling.cluster.spec.errors import CommandError
from starling.protocol.search_definitions import VAMANA

_POSITIVE_INTEGER = re.compile(rb"\+?0{0,18}[1-9]\d{0,18}")


def check_attributes(node: VectorNode, field: VectorOptions) -> None:
    for name, value in node.options.items():
        if problem := _problem(node, field, name, value):
            raise _error(problem)
    if node.options.get(b"HYBRID_POLICY", b"").upper() == b"ADHOC_BF":
        for name, label in ((b"BATCH_SIZE", "batch size"), (b"EF_RUNTIME", "EF_RUNTIME")):
            if name in node.options:
                raise _error(f"'{label}' is irrelevant for 'ADHOC_BF' policy")


def _problem(node: VectorNode, field: VectorOptions, name: bytes, value: bytes) -> str:
    if name in (b"BATCH_SIZE", b"HYBRID_POLICY"):
        if not isinstance(node, Nearest) or isinstance(node.child, Everything):
            return "hybrid query attributes were sent for a non-hybrid query"
        if name == b"HYBRID_POLICY":
            return "" if value.upper() in (b"BATCHES", b"ADHOC_BF") else "invalid hybrid policy was given"
    elif name == b"EPSILON" and field.algorithm != "FLAT":
        if isinstance(node, Nearest):
            return "range query attributes were sent for a non-range query"
        return "" if _is_positive(value) else "Invalid value was given"
    elif name in VAMANA_ATTRIBUTES and field.algorithm == VAMANA:
        if name == b"USE_SEARCH_HISTORY":
            return "" if value.upper() in (b"ON", b"OFF", b"AUTO") else "Invalid value was given"
    elif name != b"EF_RUNTIME" or field.algorithm != "HNSW" or not isinstance(node, Nearest):
        return "Invalid option"
    return "" if _POSITIVE_INTEGER.fullmatch(value) else "Invalid value was given"


def _is_positive(value: bytes) -> bool:
    try:
        return float(value) > 0
    except ValueError:
        return False


def _error(problem: str) -> CommandError:
    return CommandError(f"Error parsing vector similarity parameters: {problem}")
