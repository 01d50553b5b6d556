"""Finds the series of one database by their labels.

The store reports each series that is added or removed, and the index changes databases with its keys. So it
is never built by a scan, and costs other keys nothing.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from starling.cluster.store.values.storage import shrink_dict

Labels = tuple[bytes, ...]
"""Names and values in turn. A name may repeat."""


class LabelIndex:
    def __init__(self) -> None:
        self.labels: dict[bytes, Labels] = {}
        """Those of each key that has any."""
        self._postings: dict[bytes, dict[bytes, Any]] = {}
        """By name and value, a dict of the keys. A single key stands for itself, which saves 200 bytes."""
        self.watchers: dict[object, dict[bytes, None]] = {}
        """For each query under way, the keys that have come, gone or changed their labels."""

    def update(self, key: bytes, value: Any) -> None:
        old, new = self.labels.get(key, ()), () if value is None else value.root.labels
        if not (old or new):
            return
        for changed in self.watchers.values():
            changed[key] = None
        for at in range(0, len(old), 2):
            self._remove(key, old[at], old[at + 1])
        for at in range(0, len(new), 2):
            self._add(key, new[at], new[at + 1])
        if new:
            self.labels[key] = new
        else:
            _delete(self.labels, key)

    def _add(self, key: bytes, name: bytes, value: bytes) -> None:
        values = self._postings.get(name)
        if values is None:
            values = self._postings[name] = {}
        keys = values.setdefault(value, key)
        if type(keys) is dict:
            keys[key] = None
        elif keys != key:
            values[value] = {keys: None, key: None}

    def _remove(self, key: bytes, name: bytes, value: bytes) -> None:
        """A repeated pair has been removed already."""
        values = self._postings.get(name)
        if values is None:
            return
        keys = values.get(value)
        if type(keys) is dict:
            if key in keys:
                _delete(keys, key)
            if len(keys) == 1:
                values[value] = next(iter(keys))
        elif keys == key:
            _delete(values, value)
            if not values:
                _delete(self._postings, name)

    def keys_with(self, name: bytes, value: bytes) -> dict[bytes, None]:
        """Returns the keys that have a label. The result is valid until the next update."""
        values = self._postings.get(name)
        keys = None if values is None else values.get(value)
        if keys is None:
            return {}
        return keys if type(keys) is dict else {keys: None}

    def free(self, count: int) -> Iterator[bool]:
        """Each dict is emptied from its end, where it leaves no gaps to skip."""
        tables: list[dict[bytes, Any]] = [self.labels, self._postings]
        steps = 0
        while tables:
            if not tables[-1]:
                tables.pop()
            elif type(inner := tables[-1].popitem()[1]) is dict:
                tables.append(inner)
            steps += 1
            if not steps % count:
                yield True


def _delete(table: dict[bytes, Any], key: bytes) -> None:
    """Eviction would not stop while a table kept the memory of its deleted keys."""
    del table[key]
    size = len(table)
    if size >= 64 and not size & (size - 1):
        shrink_dict(table, 0)
