"""Reads the exact numbers of a NUMERIC field from the documents, where the index's doubles are ambiguous."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from pyroaring import BitMap

from starling.cluster.search.fields.json_values import scalars
from starling.cluster.search.indexing.extraction import JsonPaths
from starling.cluster.search.indexing.snapshot import Snapshot
from starling.cluster.search.integers import exact_number
from starling.cluster.search.query.tree import Range
from starling.cluster.search.steps import Steps

_READ_WORK = 5


def numbers_reader(snapshot: Snapshot, name: bytes) -> Callable[[int], list[float]]:
    """Returns a function from an id that has numbers in the field's index to those numbers."""
    identifier = snapshot.schema.by_name[name].identifier
    if snapshot.schema.is_json:
        matches = JsonPaths([identifier]).matches
        texts_of = snapshot.reader(lambda value: scalars(matches(value)[0] or [], "number"))
    else:
        texts_of = snapshot.reader(lambda value: [value.get(identifier)])
    return lambda id_: [exact_number(float(text), text) for text in texts_of(id_)]


def exactly_within(snapshot: Snapshot, node: Range, ids: BitMap) -> Steps[BitMap]:
    """Removes the matches that only share their double with an end of the range."""
    index: Any = snapshot.fields[node.name]
    doubtful, outside = BitMap(), BitMap()
    for end in {float(end) for end in (node.low, node.high) if isinstance(end, int)}:
        doubtful |= ids & (yield from index.match(Range(node.name, end, end)))
    if not doubtful:
        return ids
    numbers_of = numbers_reader(snapshot, node.name)
    for id_ in doubtful:
        numbers = numbers_of(id_)
        if not [1 for number in numbers if node.low <= number <= node.high]:
            outside.add(id_)
        if snapshot.budget.should_yield(_READ_WORK + len(numbers)):
            yield
    return ids - outside
