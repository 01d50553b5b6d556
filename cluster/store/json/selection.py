# cython: infer_types=True
"""Finds the values that a path matches, in Redis's order.

A short path can ask for exponential work, as `$..*..*..*` and `$[0,0][0,0]` do. So a selection has budgets
of visits and memory, in proportion to the size of the document.
"""

from __future__ import annotations

from typing import Any

from starling.cluster.spec.errors import CommandError
from starling.cluster.store.json.branch import Node, size_of, text_of
from starling.cluster.store.json.document import Document, Match, new_match
from starling.cluster.store.json.nodes import (
    are_equal,
    child,
    children,
    is_container,
    kind_of,
    length,
    names_of,
)
from starling.cluster.store.json.path import Comparison, Filter, Query, Step
from starling.cluster.store.json.patterns import searcher
from starling.cluster.store.json.scalars import number_of, unquoted
from starling.cluster.store.json.scanning import (
    byte_at,
    find_text,
    item_end,
    replaced,
    sliced,
)
from starling.cluster.store.values.signals import handle_signals

_BASE_VISITS = 200_000
_VISITS_PER_BYTE = 8
_BYTES_PER_VISIT = 64
"""Copying or comparing this much text counts as one more visit."""
_PATTERNS_MAX = 64
"""A compiled expression can take 10 MB."""
_PATTERN_BYTES_MAX = 65536
_BASE_HELD_BYTES = 4 << 20
_HELD_BYTES_PER_BYTE = 64
_TOO_MANY = "ERR the JSON path visits too many values for a document of this size"


def select(document: Document, steps: list[Step], is_limited: bool, locates: bool) -> list[Match]:
    """Returns the matches of a path. If the selection `is_limited`, it raises CommandError beyond its budget.

    A selection without limits repeats a write that another server has executed. Redis and earlier releases
    take an index before the start for the first element, so it does too.

    Unless it `locates` the matches, as a write needs, only their nodes are right.
    """
    selection = _Selection.__new__(_Selection)
    return selection.run(document.top(), steps, is_limited, locates)


def _pruned(text: bytes, name: bytes, locates: bool) -> bytes | None:
    """Returns a container in which `..name` finds the same as in the text, or None if it finds nothing."""
    at = find_text(text, name, 0)
    if at < 0:
        return None
    # The name's first quote cannot be the end of a string, unless punctuation follows it.
    is_member = byte_at(text, at - 1) in b"{," and byte_at(name, 1) not in b",:]}"
    if (
        locates
        or not is_member
        or byte_at(text, at + len(name)) != ord(":")
        or find_text(text, name, at + 1) > 0
    ):
        return text
    return replaced(b"{}", 1, 1, sliced(text, at, item_end(text, at)))


class _Selection:
    """One evaluation. `_known` has what all filtered values share: patterns, and queries from `$`."""

    def run(self, top: Match, steps: list[Step], is_limited: bool, locates: bool) -> list[Match]:
        self._top, self._locates = top, locates
        self._is_limited, size, per_byte = is_limited, size_of(top.node), _VISITS_PER_BYTE
        for step in steps:
            if isinstance(step, Filter):
                per_byte += step.comparisons
        self._left = _BASE_VISITS + per_byte * size if is_limited else 1 << 62
        self._spare_bytes, self._patterns = _BASE_HELD_BYTES + _HELD_BYTES_PER_BYTE * size, 0
        self._known: dict[Query | bytes, Any] = {}
        return self._follow(top, steps)

    def _spend(self, visits: int) -> None:
        if visits > self._left & 0xFFF:
            handle_signals()
            if visits > self._left:
                raise CommandError(_TOO_MANY)
        self._left -= visits

    def _hold(self, node: Node) -> None:
        """Accounts for a match, which has a copy of a small value."""
        copied = min(size_of(node), 1024)
        self._spend(2 + copied // _BYTES_PER_VISIT)
        self._spare_bytes -= 24 + copied
        if self._spare_bytes < 0 and self._is_limited:
            raise CommandError(_TOO_MANY)

    def _add(self, found: list[Match], parent: Match, key: bytes | int, node: Node) -> None:
        self._hold(node)
        found.append(new_match(parent, key, node))

    def _follow(self, start: Match, steps: list[Step]) -> list[Match]:
        matches = [start]
        for number, step in enumerate(steps):
            found: list[Match] = []
            for match in matches:
                if isinstance(step, (bytes, int)):
                    self._add_child(found, match, step)
                elif isinstance(step, list):
                    for key in step:
                        self._add_child(found, match, key)
                elif isinstance(step, slice):
                    self._add_slice(found, match, step)
                elif isinstance(step, str) and step == "..":
                    self._descend(found, match, steps[number + 1])
                elif is_container(match.node):
                    self._add_children(found, match, step if isinstance(step, Filter) else None)
                elif isinstance(step, Filter) and self._holds(step, match.node):
                    found.append(match)
            if not found:
                return found
            matches = found
        return matches

    def _add_child(self, found: list[Match], match: Match, key: bytes | int) -> None:
        if not isinstance(key, bytes) and key < 0:
            key += length(match.node) if kind_of(match.node) == "array" else 0
            if key < 0 and self._is_limited:
                self._spend(1)
                return
            key = max(key, 0)
        node = child(match.node, key)
        if node is None:
            self._spend(1)
        else:
            self._add(found, match, key, node)

    def _add_slice(self, found: list[Match], match: Match, bounds: slice) -> None:
        start, stop, step = bounds.indices(length(match.node) if kind_of(match.node) == "array" else 0)
        if step > 1:
            for position in range(start, stop, step):
                self._add_child(found, match, position)
        elif start < stop:
            for position, node in enumerate(children(match.node, start, stop), start):
                self._add(found, match, position, node)

    def _add_children(self, found: list[Match], match: Match, condition: Filter | None) -> None:
        names = names_of(match.node) if self._locates and kind_of(match.node) == "object" else None
        for position, node in enumerate(children(match.node, 0, -1)):
            if condition is None or self._holds(condition, node):
                self._add(found, match, position if names is None else names[position], node)

    def _descend(self, found: list[Match], match: Match, following: Step) -> None:
        """Adds a value and all values inside it, except some where the `following` step finds nothing."""
        node = match.node
        if isinstance(node, bytes) and isinstance(following, bytes) and is_container(node):
            pruned = _pruned(node, following, self._locates)
            if pruned is not node:
                if pruned is not None:
                    found.append(new_match(None, 0, pruned))
                return
        found.append(match)
        if not is_container(node):
            return
        names = names_of(node) if self._locates and kind_of(node) == "object" else None
        for position, inner in enumerate(children(node, 0, -1)):
            self._hold(inner)
            if is_container(inner) or isinstance(following, Filter):
                self._descend(
                    found, new_match(match, names[position] if names else position, inner), following
                )

    def _holds(self, condition: Filter, node: Node) -> bool:
        for tests in condition.alternatives:
            for test in tests:
                if not (self._holds(test, node) if isinstance(test, Filter) else self._compares(test, node)):
                    break
            else:
                return True
        return False

    def _compares(self, test: Comparison, node: Node) -> bool:
        self._spend(1)
        left, operator = self._value(test.left, node), test.operator
        if not operator:
            return left is not None
        right = self._value(test.right, node)
        if left is None or right is None or (kind := kind_of(left)) != kind_of(right):
            return operator == b"!="
        size = size_of(left) + size_of(right)
        self._spend(
            min(size_of(left), size_of(right)) // 2 if is_container(left) else size // _BYTES_PER_VISIT
        )
        if operator == b"=~":
            return kind == "string" and isinstance(test.left, Query) and self._searches(left, right)
        if byte_at(operator, 0) in b"=!":
            return are_equal(left, right, by_type=False) == (operator == b"==")
        if is_container(left):
            return False
        low, high = _ordered(text_of(left), kind), _ordered(text_of(right), kind)
        if byte_at(operator, 0) == ord(">"):
            low, high = high, low
        return bool(low < high if len(operator) == 1 else low <= high)

    def _searches(self, string: Node, pattern: Node) -> bool:
        text = text_of(pattern)
        if text not in self._known:
            self._patterns += 1
            if self._is_limited and (self._patterns > _PATTERNS_MAX or len(text) > _PATTERN_BYTES_MAX):
                raise CommandError(
                    "ERR the JSON path has more than 64 regular expressions, or one over 64 kB"
                )
            if self._patterns > _PATTERNS_MAX:
                self._known, self._patterns = {}, 1
            self._known[text] = searcher(unquoted(text))
        return bool(self._known[text](unquoted(text_of(string))))

    def _value(self, term: Query | bytes, node: Node) -> Node | None:
        if isinstance(term, bytes):
            return term
        query = term
        if query.is_relative:
            return self._single(query, node)
        if query not in self._known:
            self._known[query] = self._single(query, self._top.node)
        known: Node | None = self._known[query]
        return known

    def _single(self, query: Query, node: Node) -> Node | None:
        """Returns a query's value. As in Redis, a query with several matches has none."""
        if len(query.steps) == 1 and isinstance(name := query.steps[0], bytes):
            return child(node, name)
        spare_bytes = self._spare_bytes
        matches = self._follow(new_match(None, 0, node), query.steps)
        self._spare_bytes = spare_bytes
        return matches[0].node if len(matches) == 1 else None


def _ordered(text: bytes, kind: str) -> Any:
    """Returns what a scalar is compared by. The texts of false and true are in order already."""
    return number_of(text) if kind == "number" else unquoted(text) if kind == "string" else text
