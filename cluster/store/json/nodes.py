# cython: infer_types=True
"""Reads and changes a node, whether it is text or a Branch.

A *key* is a name for an object, or a position for an array. A function that changes a node returns the
result, and its argument must not be used again.
"""

from __future__ import annotations

from starling.cluster.store.json.branch import (
    Branch,
    LargeItem,
    Node,
    fitted,
    is_small,
    names_in,
    part_of,
    size_of,
    text_of,
)
from starling.cluster.store.json.scalars import is_integer, number_of
from starling.cluster.store.json.scanning import (
    byte_at,
    count_items,
    enclosed,
    item_end,
    item_start,
    joined,
    member_start,
    replaced,
    sliced,
    string_end,
)
from starling.cluster.store.values.signals import handle_signals


def kind_of(node: Node) -> str:
    """Returns "object", "array", "string", "number", "boolean" or "null"."""
    if not isinstance(node, bytes):
        branch = node
        return "object" if branch.is_object else "array"
    byte = byte_at(node, 0)
    if byte <= ord("9"):
        return "string" if byte == ord('"') else "number"
    if byte in b"[{":
        return "array" if byte == ord("[") else "object"
    return "null" if byte == ord("n") else "boolean"


def type_of(node: Node) -> str:
    """Like kind_of(), but tells an "integer" from other numbers."""
    kind = kind_of(node)
    return "integer" if kind == "number" and is_integer(text_of(node)) else kind


def is_container(node: Node) -> bool:
    return not isinstance(node, bytes) or byte_at(node, 0) | 0x20 == ord("{")


def length(node: Node) -> int:
    """Returns the number of a container's items."""
    if isinstance(node, bytes):
        return count_items(node, len(node))
    branch = node
    return branch.count


def names_of(node: Node) -> list[bytes]:
    """Returns an object's names."""
    if isinstance(node, bytes):
        return names_in(node)
    names = []
    for part in node.parts:
        handle_signals()
        names.extend(names_in(part))
    return names


def children(node: Node, start: int, stop: int) -> list[Node]:
    """Returns a container's values from position `start` up to `stop`, which is -1 for all the rest."""
    found: list[Node] = []
    if isinstance(node, bytes):
        _add_values(found, node, start, stop - start)
        return found
    branch = node
    first = branch.part_at(start)
    for number in range(first, len(branch.parts) if stop < 0 else branch.part_at(stop - 1) + 1):
        part = branch.parts[number]
        if isinstance(part, bytes):
            _add_values(found, part, start - branch.start_of(first) if number == first else 0, stop - start)
        elif start != stop:
            item = part
            found.append(item.opened())
        if number & 0xFF == 0xFF:
            handle_signals()
    return found


def _add_values(found: list[Node], text: bytes, start: int, wanted: int) -> None:
    at = item_start(text, start)
    while at < len(text) and len(found) != wanted:
        at = _value_start(text, at)
        end = item_end(text, at)
        found.append(sliced(text, at, end))
        at = end + 1
        if len(found) & 0xFFFF == 0:
            handle_signals()


def _value_start(text: bytes, at: int) -> int:
    return string_end(text, at) + 1 if byte_at(text, 0) == ord("{") else at


def _find(text: bytes, key: bytes | int) -> int:
    return member_start(text, key) if isinstance(key, bytes) else item_start(text, key)


def child(node: Node, key: bytes | int) -> Node | None:
    """Returns the value at a key, or None if the node has no such key."""
    if kind_of(node) != ("object" if isinstance(key, bytes) else "array"):
        return None
    if isinstance(node, bytes):
        text, at = node, _find(node, key)
        if at >= len(text):
            return None
    else:
        branch = node
        number, at = branch.find(key)
        if number < 0:
            return None
        part = branch.parts[number]
        if isinstance(part, LargeItem):
            item = part
            return item.opened()
        text = part
    at = _value_start(text, at)
    return sliced(text, at, item_end(text, at))


def with_child(node: Node, key: bytes | int, value: Node) -> Node:
    """Replaces the value at a container's key. An object gets a new member if it lacks the name."""
    name, size = key if isinstance(key, bytes) else b"", size_of(value)
    if isinstance(node, bytes) and isinstance(value, bytes) and is_small(size):
        at = _find(node, key)
        if at < len(node):
            return fitted(_with_value(node, at, value))
        return fitted(joined(node, b"".join((b"{", name, b":", value, b"}"))))
    branch = Branch(node) if isinstance(node, bytes) else node
    number, at = branch.find(key)
    if number < 0:
        branch.add_member(name, value)
        return branch
    part = branch.parts[number]
    if (
        isinstance(part, bytes)
        and isinstance(value, bytes)
        and is_small(len(run := _with_value(part, at, value)))
    ):
        branch.parts[number] = run
        branch.size += len(run) - len(part)
    elif isinstance(part, LargeItem) and not is_small(2 * size):
        item = part
        branch.size += item.assign(value)
    else:
        position = branch.position_of(number, at)
        branch.splice(position, position + 1, part_of(name, value), 1)
    return fitted(branch)


def _with_value(text: bytes, at: int, value: bytes) -> bytes:
    start = _value_start(text, at)
    return replaced(text, start, item_end(text, start), value)


def spliced(node: Node, start: int, stop: int, values: bytes, count: int) -> Node:
    """Replaces an array's elements from `start` up to `stop` with those of `values`, an array of `count`."""
    if isinstance(node, bytes):
        head = enclosed(node, 1, item_start(node, start) - 1)
        return fitted(joined(joined(head, values), enclosed(node, item_start(node, stop), len(node) - 1)))
    branch = node
    branch.splice(start, stop, values, count)
    return fitted(branch)


def without(node: Node, key: bytes | int) -> Node:
    """Removes a key that the container has. In an object, the last member takes its place."""
    if not isinstance(key, bytes):
        return spliced(node, key, key + 1, b"[]", 0)
    if isinstance(node, bytes):
        text = node
        at, last = member_start(text, key), item_start(text, length(text) - 1)
        rest = enclosed(text, 1, last - 1)
        return rest if at == last else replaced(rest, at, item_end(rest, at), text[last:-1])
    branch = node
    number, at = branch.find(key)
    branch.remove_member(key, branch.position_of(number, at))
    return fitted(branch)


def merged(node: Node | None, patch: bytes) -> Node:
    """Applies a JSON Merge Patch (RFC 7396)."""
    if kind_of(patch) != "object":
        return patch
    if node is None or kind_of(node) != "object":
        node = b"{}"
    at = 1
    while at < len(patch) - 1:
        colon, end = string_end(patch, at), item_end(patch, at)
        name, value = sliced(patch, at, colon), sliced(patch, colon + 1, end)
        if value != b"null":
            node = with_child(node, name, merged(child(node, name), value) if is_container(value) else value)
        elif child(node, name) is not None:
            node = without(node, name)
        if at >> 12 != end >> 12:
            handle_signals()
        at = end + 1
    return node


def are_equal(first: Node, second: Node, by_type: bool) -> bool:
    """Whether two values are equal, in any order of members. With `by_type`, 1 differs from 1.0."""
    kind = kind_of(first)
    if kind != kind_of(second):
        return False
    if kind == "number":
        left, right = text_of(first), text_of(second)
        if is_integer(left) and is_integer(right):
            return left == right
        number, wanted = number_of(left), number_of(right)
        return number == wanted and (not by_type or type(number) is type(wanted))
    if not is_container(first):
        return first == second
    if length(first) != length(second):
        return False
    second = fitted(second)
    keys = names_of(first) if kind == "object" else range(length(first))
    for position, value in enumerate(children(first, 0, -1)):
        other = child(second, keys[position])
        if other is None or not are_equal(value, other, by_type):
            return False
        handle_signals()
    return True
