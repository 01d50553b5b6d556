# cython: infer_types=True
"""A large array or object, split into parts, so that a small change copies only one of them.

A *node* is any JSON value: either its compact text, or a Branch. A *name* is the text of a member's name,
with its quotes.
"""

from __future__ import annotations

from array import array
from typing import TypeAlias

from starling.cluster.store.json.name_index import NameIndex
from starling.cluster.store.json.output import Output
from starling.cluster.store.json.scanning import (
    add_from,
    byte_at,
    count_items,
    count_up_to,
    enclosed,
    item_end,
    item_start,
    joined,
    member_start,
    sliced,
    string_end,
)
from starling.cluster.store.values.signals import handle_signals

Node: TypeAlias = "bytes | Branch"
Part: TypeAlias = "bytes | LargeItem"

_TEXT_BYTES_MAX = 1024
"""The most text that a command scans to find one item. Splitting less would waste memory."""
_RUN_BYTES = 384
"""The size at which a run is complete. A run costs about 50 bytes beyond its text."""


def is_small(size: int) -> bool:
    """Whether text of this size is scanned instead of being split."""
    return size <= _TEXT_BYTES_MAX


def size_of(node: Node) -> int:
    """Returns the length of a node's text."""
    if isinstance(node, bytes):
        return len(node)
    branch = node
    return branch.size


def text_of(node: Node) -> bytes:
    """Returns a node's compact text."""
    if isinstance(node, bytes):
        return node
    out = Output(size_of(node))
    write_node(out, node)
    return out.take(0)


def write_node(out: Output, node: Node) -> None:
    """Appends a node's compact text."""
    if isinstance(node, bytes):
        out.add(node)
        return
    branch = node
    out.add(b"{" if branch.is_object else b"[")
    for number in range(len(branch.parts)):
        if number:
            out.add(b",")
        if not out.add_run(branch.parts, number) and isinstance(part := branch.parts[number], LargeItem):
            item = part
            out.add(item.name and item.name + b":")
            write_node(out, item.node)
    out.add(b"}" if branch.is_object else b"]")


def fitted(node: Node) -> Node:
    """Returns a node in the form that suits its size. Between two limits, it keeps the form that it has."""
    size = size_of(node)
    if not isinstance(node, bytes):
        return text_of(node) if is_small(2 * size) else node
    return node if is_small(size) or byte_at(node, 0) == ord('"') else Branch(node)


def part_of(name: bytes, node: Node) -> Part:
    """Returns a part with one item. The name of an array's element is empty."""
    if isinstance(node, bytes) and is_small(len(name) + len(node) + 3):
        return b"".join((b"{", name, b":", node, b"}") if name else (b"[", node, b"]"))
    return LargeItem(name, node)


class LargeItem:
    """An item that is a part by itself. `size` is the length of its text in brackets, as for a run."""

    __slots__ = ("name", "node", "size")

    def __init__(self, name: bytes, node: Node) -> None:
        self.name, self.size = name, 0
        self.assign(node)

    def assign(self, node: Node) -> int:
        """Replaces the value, and returns by how much the size has grown."""
        before = self.size
        self.node, self.size = node, (len(self.name) + 3 if self.name else 2) + size_of(node)
        return self.size - before

    def opened(self) -> Node:
        """Returns the value. It is split only now, so that what no path visits stays one allocation."""
        self.node = fitted(self.node)
        return self.node


class Branch:
    """An array or object with `count` items, whose text would have `size` bytes.

    Each of its `parts` is a LargeItem, or a *run*: the text of an array or object with some small items.
    `starts` has the position of each part's first item. An object gets its `index` with the first lookup.
    """

    __slots__ = ("count", "index", "is_object", "parts", "size", "starts")

    def __init__(self, text: bytes) -> None:
        self.is_object = byte_at(text, 0) == ord("{")
        self.index: NameIndex | None = None
        self.parts: list[Part] = []
        starts = [0]
        _split(self.parts, starts, text)
        self.count = starts.pop()
        self.starts = array("i", starts)
        self.size = len(text)

    def part_at(self, position: int) -> int:
        """Returns the number of the part that has a position."""
        return count_up_to(self.starts, position) - 1

    def start_of(self, number: int) -> int:
        """Returns the position at which a part starts, or the count for the number after the last."""
        return self.starts[number] if number < len(self.parts) else self.count

    def find(self, key: bytes | int) -> tuple[int, int]:
        """Returns the number of the part with a name or position, or -1, and the item's offset in a run."""
        if not isinstance(key, bytes):
            position = key
            if position >= self.count:
                return -1, 0
            number = self.part_at(position)
            part = self.parts[number]
            return number, item_start(part, position - self.start_of(number)) if isinstance(
                part, bytes
            ) else 0
        for position in self._indexed().candidates(key):
            number = self.part_at(position)
            part = self.parts[number]
            if not isinstance(part, bytes):
                item = part
                if item.name == key:
                    return number, 0
            elif (at := member_start(part, key)) < len(part):
                return number, at
        return -1, 0

    def position_of(self, number: int, at: int) -> int:
        """Converts a result of find() to a position."""
        part = self.parts[number]
        return self.start_of(number) + (count_items(part, at) if isinstance(part, bytes) else 0)

    def _indexed(self) -> NameIndex:
        if self.index is None or self.index.is_full():
            index, position = NameIndex(self.count), 0
            for part in self.parts:
                handle_signals()
                for name in names_in(part):
                    index.add(name, position)
                    position += 1
            self.index = index
        return self.index

    def add_member(self, name: bytes, node: Node) -> None:
        """Appends a member with a new name."""
        self._indexed().add(name, self.count)
        self.splice(self.count, self.count, part_of(name, node), 1)

    def remove_member(self, name: bytes, position: int) -> None:
        """Removes a member. As in Redis, the last one takes its place, so no other position changes."""
        index, last = self._indexed(), self.count - 1
        index.remove(name, position)
        moved = self._slice(len(self.parts) - 1, last, self.count)
        self.splice(last, self.count, b"{}", 0)
        if position < last:
            (moved_name,) = names_in(moved)
            index.remove(moved_name, last)
            index.add(moved_name, position)
            self.splice(position, position + 1, moved, 1)
        if len(index.cells) > 8 * self.count:
            self.index = None

    def splice(self, start: int, stop: int, new: Part, count: int) -> None:
        """Replaces the items from `start` up to `stop` with the `count` items of `new`, which may be any
        size.
        """
        # The range includes the items on both sides, so that runs which have shrunk are joined.
        first, end = max(self.part_at(start - 1), 0), self.part_at(stop) + 1
        low, high = self.start_of(first), self.start_of(end)
        parts: list[Part] = []
        starts = [low]
        if low < start:
            _add(parts, starts, self._slice(first, low, start), start - low)
        if count:
            _add(parts, starts, new, count)
        if stop < high:
            _add(parts, starts, self._slice(end - 1, stop, high), high - stop)
        size = self.size if self.count else 1
        self.size = max(2, size + _items_size(parts) - _items_size(self.parts[first:end]))
        added = starts.pop() - high
        if added:
            self.count += added
            add_from(self.starts, end, added)
        if len(parts) == end - first:
            for number in range(1, len(parts)):
                self.starts[first + number] = starts[number]
        else:
            self.starts[first:end] = array("i", starts)
        self.parts[first:end] = parts

    def _slice(self, number: int, start: int, stop: int) -> Part:
        """Returns some of a part's items, by their positions in the branch."""
        part, low = self.parts[number], self.start_of(number)
        high = self.start_of(number + 1)
        if not isinstance(part, bytes) or (start == low and stop == high):
            return part
        end = len(part) if stop == high else item_start(part, stop - low)
        return enclosed(part, item_start(part, start - low), end - 1)


def names_in(part: Part) -> list[bytes]:
    """Returns the names in a part of an object."""
    if not isinstance(part, bytes):
        return [part.name]
    text, names, at = part, [], 1
    while at < len(text) - 1:
        end = string_end(text, at)
        names.append(sliced(text, at, end))
        at = item_end(text, end) + 1
    return names


def _items_size(parts: list[Part]) -> int:
    """Returns the length of the parts' items, with a comma after each."""
    size = 0
    for part in parts:
        part_size = len(part) if isinstance(part, bytes) else part.size
        size += part_size - 1
    return size


def _add(parts: list[Part], starts: list[int], part: Part, count: int) -> None:
    """Appends `count` items to `parts`. `starts` has one more element: the position after the last item."""
    previous = parts[-1] if parts else None
    if isinstance(part, bytes) and not is_small(len(part)):
        _split(parts, starts, part)
    elif (
        isinstance(part, bytes)
        and isinstance(previous, bytes)
        and len(previous) + len(part) < _RUN_BYTES * 3 // 2
    ):
        parts[-1] = joined(previous, part)
        starts[-1] += count
    else:
        parts.append(part)
        starts.append(starts[-1] + count)


def _split(parts: list[Part], starts: list[int], text: bytes) -> None:
    """Appends the items of a container's text, as _add() does."""
    start = at = 1
    count = 0
    while at < len(text) - 1:
        end = item_end(text, at)
        if count and (at - start >= _RUN_BYTES or not is_small(end - start + 2)):
            parts.append(enclosed(text, start, at - 1))
            starts.append(starts[-1] + count)
            start, count = at, 0
            handle_signals()
        if is_small(end - at + 2):
            count += 1
        else:
            colon = string_end(text, at) if byte_at(text, 0) == ord("{") else at - 1
            _add(parts, starts, LargeItem(text[at:colon], text[colon + 1 : end]), 1)
            start = end + 1
            handle_signals()
        at = end + 1
    if count:
        _add(parts, starts, enclosed(text, start, at - 1), count)
