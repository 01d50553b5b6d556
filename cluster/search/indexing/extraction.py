"""Reads the values of a schema's fields from a hash or a JSON document, without changing either."""

from __future__ import annotations

from collections.abc import Sequence

from starling.cluster.search.steps import interruptible
from starling.cluster.store.json.branch import Node, text_of
from starling.cluster.store.json.document import Document
from starling.cluster.store.json.nodes import child
from starling.cluster.store.json.path import parse_path
from starling.cluster.store.json.selection import select
from starling.cluster.store.values.expiring_hash import ExpiringHash


class JsonPaths:
    """Evaluates paths. A document that is one piece of text stays so, because that takes the least memory."""

    def __init__(self, paths: Sequence[bytes]) -> None:
        parsed = [parse_path(path).steps for path in paths]
        self._paths = [(steps, [step for step in steps if isinstance(step, bytes)]) for steps in parsed]

    def matches(self, document: Document) -> list[list[bytes] | None]:
        """Returns the compact texts that each path matches, or None for a path without a match."""
        root = document.root
        scratch = None
        found: list[list[bytes] | None] = []
        for steps, names in self._paths:
            if len(names) < len(steps):
                if scratch is None:
                    scratch = Document(root) if isinstance(root, bytes) else document
                matches = select(scratch, steps, is_limited=True, locates=False)
                found.append([text_of(match.node) for match in interruptible(matches)] or None)
                continue
            node: Node | None = root
            for name in names:
                node = None if node is None else child(node, name)
            found.append(None if node is None else [text_of(node)])
        return found


def unexpired_values(
    value: ExpiringHash, names: Sequence[bytes], now_ms: int
) -> tuple[list[bytes | None] | None, list[int]]:
    """Returns some fields' values, or None if the whole hash has expired. Also returns the expiry times,
    past or future, that this result depends on.
    """
    values: list[bytes | None] = []
    times = []
    for name in names:
        position = value.locate(name)
        times.append(at_ms := 0 if position < 0 else value.expiry_at(position))
        values.append(None if position < 0 or 0 < at_ms <= now_ms else value.value_at(position))
    if values.count(None) < len(values):
        return values, times
    table = value.table()
    if table is None or table.has_live(now_ms):
        for index in reversed(range(len(value))):
            (at_ms,) = value.expiry_range(index, index + 1)
            if not 0 < at_ms <= now_ms:
                return values, [*times, at_ms]
    return None, [now_ms]
