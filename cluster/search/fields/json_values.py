"""The values that a JSON path gives a field."""

from __future__ import annotations

from starling.cluster.search.schema import NotIndexable
from starling.cluster.store.json.branch import text_of
from starling.cluster.store.json.nodes import children, kind_of


def scalars(matches: list[bytes], wanted: str) -> list[bytes]:
    """Returns the matches, or the elements of a single array, without nulls. All must be of one kind."""
    if len(matches) == 1:
        kind = kind_of(matches[0])
        if kind == wanted:
            return matches
        if kind == "array":
            matches = [text_of(node) for node in children(matches[0], 0, -1)]
    texts = [text for text in matches if text != b"null"]
    for text in texts:
        if kind_of(text) != wanted:
            raise NotIndexable(f"Invalid JSON type: expected a {wanted}, got {kind_of(text)}")
    return texts
