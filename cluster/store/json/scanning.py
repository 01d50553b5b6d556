"""The inner loops of the JSON modules. The compiled build uses scanning.pyx instead.

An *item* is an element of an array, or a member of an object with its name.
"""

from __future__ import annotations

import re
from array import array
from bisect import bisect_right

_STRING = rb'"(?:[^"\\]++|\\.)*+"'
_WHOLE_STRING = re.compile(_STRING)
_TO_COMMA_OR_BRACKET = re.compile(rb'(?:%b|[^"\[\]{},]++)*+' % _STRING)
_TO_BRACKET = re.compile(rb'(?:%b|[^"\[\]{}]++)*+' % _STRING)
_PLAIN = re.compile(rb'[^"\\\x00-\x1f]*')
_DIGITS = re.compile(rb"[0-9]*")


def _end(pattern: re.Pattern[bytes], text: bytes, at: int) -> int:
    found = pattern.match(text, at)
    return found.end() if found else len(text)


def byte_at(text: bytes, at: int) -> int:
    """Returns the byte at an offset, or -1 beyond the end."""
    return text[at] if at < len(text) else -1


def plain_end(text: bytes, at: int) -> int:
    """Returns the offset of the next quote, backslash or control character, or else the length."""
    return _end(_PLAIN, text, at)


def digits_end(text: bytes, at: int) -> int:
    """Returns the offset of the next byte that is not a digit."""
    return _end(_DIGITS, text, at)


def string_end(text: bytes, at: int) -> int:
    """Returns the offset after the string that starts at `at` in compact text."""
    return _end(_WHOLE_STRING, text, at)


def item_end(text: bytes, at: int) -> int:
    """Returns the offset after the item or value that starts at `at` in compact text."""
    depth = 0
    while (at := _end(_TO_BRACKET if depth else _TO_COMMA_OR_BRACKET, text, at)) < len(text):
        depth += 1 if text[at] in b"[{" else -1
        if depth < 0:
            break
        at += 1
    return at


def item_start(text: bytes, position: int) -> int:
    """Returns the offset of a container's item, or the length of the text if it has no such item."""
    at = 1 if len(text) > 2 else 2
    while position and at < len(text):
        at = item_end(text, at) + 1
        position -= 1
    return at


def member_start(text: bytes, name: bytes) -> int:
    """Returns the offset of an object's member, or the length of the text if it has no such member."""
    at = 1
    while at < len(text) and not text.startswith(name, at):
        at = item_end(text, at) + 1
    return at


def count_items(text: bytes, end: int) -> int:
    """Returns how many of a container's items start before an offset."""
    at, count = 1, 0
    while at < min(end, len(text) - 1):
        at = item_end(text, at) + 1
        count += 1
    return count


def replaced(text: bytes, start: int, end: int, new: bytes) -> bytes:
    """Returns the text with `new` in place of text[start:end]."""
    return text[:start] + new + text[end:]


def enclosed(text: bytes, start: int, end: int) -> bytes:
    """Returns text[start:end] between the first and the last byte of the text, which are its brackets."""
    return text[:1] + text[start:end] + text[-1:]


def joined(first: bytes, second: bytes) -> bytes:
    """Returns a container with the items of two others."""
    return first[:-1] + (b"," if len(first) > 2 and len(second) > 2 else b"") + second[1:]


def sliced(text: bytes, start: int, end: int) -> bytes:
    """Returns text[start:end], for which Cython would create a slice object."""
    return text[start:end]


def fingerprint(text: bytes, start: int, end: int) -> int:
    """Returns a quick hash of text[start:end]."""
    return hash(text[start:end])


def terminated(text: bytes) -> bytes:
    """Returns text that can be read one byte beyond its end, which is then 0."""
    return text + b"\0"


def find_text(text: bytes, wanted: bytes, start: int) -> int:
    """Like bytes.find(), for at least two bytes."""
    return text.find(wanted, start)


def count_up_to(numbers: array[int], number: int) -> int:
    """Returns how many of the sorted C ints are at most `number`."""
    return bisect_right(numbers, number)


def add_from(numbers: array[int], start: int, amount: int) -> None:
    """Adds an amount to the C ints from an index on."""
    numbers[start:] = array("i", map(amount.__add__, numbers[start:]))
