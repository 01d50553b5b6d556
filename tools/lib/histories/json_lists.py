"""Lists that are arrays in JSON documents. A history records and checks them like any other list."""

from __future__ import annotations

import json

from starling.tools.lib.client.connection import Arg
from starling.tools.lib.histories.linearizability import Kind, Operation

NAME = "list:json"
_EMPTY = json.dumps({"padding": "x" * 950, "items": []})
"""A few elements take this above 1 kB, where its encoding changes."""


def is_json(key: str) -> bool:
    return key.endswith(NAME)


def creation(key: str) -> tuple[Arg, ...]:
    """Returns the command that creates a missing document, which JSON.ARRAPPEND does not do."""
    return "JSON.SET", key, "$", _EMPTY, "NX"


def command(operation: Operation) -> list[Arg]:
    """With a legacy path, an append has the same reply as RPUSH."""
    if operation.kind == Kind.APPEND:
        return ["JSON.ARRAPPEND", operation.key, ".items", json.dumps(operation.value)]
    return ["JSON.GET", operation.key]


def elements(text: bytes | None) -> list[bytes]:
    """Converts a document, or None for a missing key, to the reply of LRANGE."""
    return [each.encode() for each in json.loads(text or _EMPTY)["items"]]
