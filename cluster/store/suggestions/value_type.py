"""Declares suggestion dictionaries as the value type that RediSearch has."""

from __future__ import annotations

from array import array
from collections.abc import Iterator
from math import isnan
from sys import getsizeof

from starling.cluster.store.suggestions.dictionary import Dictionary, Page, is_storable, name_of, unpacked
from starling.protocol.rdb.errors import CorruptPayload
from starling.protocol.rdb.module_data import Field, SavedField, as_double
from starling.protocol.value_types import Mover, ValueType, declare


def _load(_version: int, fields: list[Field]) -> Dictionary:
    """The count comes first. RediSearch includes scores of -inf in it, but does not save their entries."""
    count = fields[0] if len(fields) % 3 == 1 else None
    if not isinstance(count, int) or count < len(fields) // 3:
        raise CorruptPayload("invalid suggestion dictionary: unexpected module data")
    names, scores = set(), {}
    for text, bits, payload in zip(fields[1::3], fields[2::3], fields[3::3], strict=True):
        if not (isinstance(text, bytes) and isinstance(bits, int) and isinstance(payload, bytes)):
            raise CorruptPayload("invalid suggestion dictionary: unexpected module data")
        text = text.partition(b"\0")[0]
        if is_storable(text) and (name := name_of(text)) not in names:
            names.add(name)
            [score] = array("f", [as_double(bits)])
            scores[name + payload[:-1]] = 0.0 if isnan(score) else score + 0.0  # No command can store -0.
    return Dictionary(scores)


def _save(dictionary: Dictionary) -> Iterator[SavedField]:
    yield dictionary.root.count
    for entry, score in dictionary.root:
        text, payload = unpacked(entry)
        yield from (text + b"\0", score, payload + b"\0")


def _commands(dictionary: Dictionary, key: bytes) -> Iterator[list[bytes]]:
    """Only INCR can give a string the score 0."""
    for entry, score in dictionary.root:
        text, payload = unpacked(entry)
        yield [b"FT.SUGADD", key, text, b"%a" % (score or 1), *([b"PAYLOAD", payload] if payload else ())]
        if not score:
            yield [b"FT.SUGADD", key, text, b"-1", b"INCR"]


def _digest(dictionary: Dictionary) -> bytes:
    return b"".join([b"%d %b%a " % (len(entry), entry, score) for entry, score in dictionary.root])


def _matches(dictionary: Dictionary, other: Dictionary) -> bool:
    """When it loads a dictionary, RediSearch drops the entries whose score INCR has brought to zero."""
    return [each for each in dictionary.root if each[1]] == [each for each in other.root if each[1]]


def _allocations(dictionary: Dictionary, samples: int) -> Iterator[tuple[int, float]]:
    """The entries' total length is known, so the samples are scaled to it."""
    root = dictionary.root
    yield from ((getsizeof(each), 1) for each in (dictionary, root, root.pages))
    pages = root.pages[:: len(root.pages) // samples + 1 if samples else 1]
    entries = []
    for page in pages:
        for each in (page, *(getattr(page, name) for name in Page.__slots__)):
            yield getsizeof(each), len(root.pages) / len(pages)
        entries += page.entries[:: len(page.entries) // samples + 1 if samples else 1]
    measured = sum(map(len, entries))
    for entry in entries:
        length = len(entry) * root.size * len(entries) // (measured * root.count)
        yield getsizeof(b"") + length, root.count / len(entries)


def _free(dictionary: Dictionary, _count: int) -> Iterator[bool]:
    while dictionary.root.pages:
        dictionary.root.pages.pop()
        yield True


def _defragment(dictionary: Dictionary, mover: Mover, position: list[int]) -> bool:
    """`position` has the number of pages that are left."""
    mover.move_attribute(dictionary.root, "pages")
    pages = dictionary.root.pages
    for number in reversed(range(min([*position, len(pages)]))):
        mover.move_item(pages, number)
        for name in Page.__slots__:
            mover.move_attribute(pages[number], name)
        for at in range(len(pages[number].entries)):
            mover.move_item(pages[number].entries, at)
        position[:] = [number]
        if mover.is_spent():
            break
    return position == [0]


declare(
    Dictionary,
    ValueType(
        name=b"trietype0",
        rdb_version=1,
        readable_versions=(1,),
        load=_load,
        save=_save,
        copy=lambda dictionary: Dictionary(dict(dictionary.root)),
        digest=_digest,
        matches=_matches,
        size=_allocations,
        free=_free,
        defragment=_defragment,
        commands=_commands,
    ),
)
