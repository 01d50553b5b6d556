# cython: infer_types=True
"""The value of a JSON key, and the places in it that a path matches."""

from __future__ import annotations

from starling.cluster.store.json.branch import Node, fitted, size_of, text_of
from starling.cluster.store.json.nodes import child, with_child
from starling.protocol.value_types import DeclaredValue

_PART_BYTES = 400
"""The typical length of a part's text."""


class Match:
    """A value in a document, with its container, its key in that, and the number of containers around it."""

    __slots__ = ("depth", "key", "node", "parent")

    depth: int
    key: bytes | int
    node: Node
    parent: Match | None

    def location(self) -> tuple[bytes | int, ...]:
        """Returns the keys that lead here from the root."""
        return () if self.parent is None else (*self.parent.location(), self.key)


def new_match(parent: Match | None, key: bytes | int, node: Node) -> Match:
    match = Match.__new__(Match)
    match.parent, match.key, match.node = parent, key, node
    match.depth = 0 if parent is None else parent.depth + 1
    return match


class Document(DeclaredValue):
    """A JSON value. It stays one piece of compact text, however large, until a path looks into it."""

    __slots__ = ()

    def __init__(self, text: bytes) -> None:
        self.root: Node = text

    def __len__(self) -> int:
        return 1 if isinstance(self.root, bytes) else 1 + size_of(self.root) // _PART_BYTES

    def text(self) -> bytes:
        """Returns the compact text."""
        return text_of(self.root)

    def top(self) -> Match:
        """Returns the match of the root."""
        self.root = fitted(self.root)
        return new_match(None, 0, self.root)

    def replace(self, match: Match, node: Node) -> None:
        """Replaces a value. That updates the match and its parents, but no other match."""
        match.node = node
        while match.parent is not None:
            key, match = match.key, match.parent
            node = match.node = with_child(match.node, key, node)
        self.root = node

    def refresh(self, match: Match) -> bool:
        """Reads the current value at a match's location into it. Returns False if there is none."""
        if match.parent is None:
            match.node = self.top().node
            return True
        node = child(match.parent.node, match.key) if self.refresh(match.parent) else None
        if node is not None:
            match.node = node
        return node is not None
