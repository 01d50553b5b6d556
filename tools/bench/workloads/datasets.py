"""The data that workloads run on. Every key, member and value is a function of its number, so that a request
can name existing data without asking the server, and all servers get the same bytes.
"""

from __future__ import annotations

import json
import random
from collections.abc import Iterator
from dataclasses import dataclass
from functools import cache, lru_cache
from typing import TypeAlias

Request: TypeAlias = tuple[bytes | int, ...]

TTL_S = 36_000
"""Long enough that nothing expires during a run."""
AREA_KM = 20
"""The side of the square in which all geo members lie."""
_ELEMENTS_PER_REQUEST = 250
_TEXT_BYTES = 1 << 18
_PREFIXES = (b"u", b"user", b"session", b"cache:page", b"app:prod:account:profile")
_ADD = {"hash": b"HSET", "list": b"RPUSH", "set": b"SADD", "zset": b"ZADD", "lex": b"ZADD"}
_ADD |= {"geo": b"GEOADD", "hll": b"PFADD", "bloom": b"BF.MADD"}


def scramble(number: int) -> int:
    """Returns a pseudo-random 32-bit number that depends only on `number`."""
    mixed = (number + 1) * 0x9E3779B97F4A7C15 & 0xFFFFFFFFFFFFFFFF
    return (mixed ^ mixed >> 29) * 0xBF58476D1CE4E5B9 >> 32 & 0xFFFFFFFF


@cache
def _text() -> bytes:
    """Returns the text that values are cut from. It repeats words, so that it compresses like real data."""
    rng = random.Random(0)
    words = [bytes(rng.choices(b"abcdefghijklmnopqrstuvwxyz", k=rng.randint(2, 9))) for _ in range(500)]
    return b"_".join(rng.choices(words, k=_TEXT_BYTES // 2))


@dataclass(frozen=True)
class Dataset:
    """A number of keys of one type, each with `size` elements."""

    kind: str
    """string, hash, list, set, zset, lex (a zset with equal scores), geo, hll, stream, json or bloom."""
    keys: int
    size: int = 1
    value_bytes: tuple[int, int] = (4, 40)
    """The range of the lengths of strings, hash values and stream values. Short ones are more common."""
    integers: bool = False
    """Whether values, and the members of sets and lists, are integers."""
    key_ttl: bool = False
    field_ttl: bool = False
    siblings: int = 1
    """How many keys share each hash slot, for multi-key commands. Neighbours share half of their members."""
    group: str = ""
    """For streams: "new" adds a consumer group that has read nothing, and "pending" one that has read all."""
    standalone: bool = False
    """Whether the servers run without cluster mode."""
    prefix: bytes = b""
    """The start of every key, which keeps data sets apart in one server."""
    member_suffix: bytes = b""
    visited: bool = False
    """For JSON: whether path commands have read and written each document, which may change its encoding."""

    def key(self, number: int, sibling: int = 0) -> bytes:
        """Returns a key's name, of 3 to about 30 bytes."""
        name = b"%b%b:%d" % (self.prefix, _PREFIXES[number % len(_PREFIXES)], number)
        return b"{%b}:%d" % (name, sibling) if sibling else name

    def member(self, number: int) -> bytes:
        """Returns a member or field name of 8 to 20 bytes and the suffix. Names sort by their numbers."""
        if self.integers and self.kind != "hash":
            return b"%d%b" % (number * 7, self.member_suffix if number else b"")
        return b"%08d%b%b" % (number, b":abcdefghijk"[: number * 7 % 13], self.member_suffix)

    def value(self, number: int) -> bytes:
        mixed = scramble(number)
        if self.integers:
            return b"%d" % (mixed % 100_000 + 1)
        shortest, longest = self.value_bytes
        start = mixed % _TEXT_BYTES
        return _text()[start : start + int(shortest * (longest / shortest) ** ((mixed >> 22) / 1023))]

    def score(self, element: int) -> bytes:
        """Returns the score of the element with that rank. Every other score is a fraction."""
        return b"0" if self.kind == "lex" else b"%d%b" % (element * 10 + 10, b".25" if element % 2 else b"")

    def position(self, number: int) -> tuple[bytes, bytes]:
        """Returns a longitude and a latitude."""
        east, north = divmod(scramble(number), 1 << 16)
        return b"%.6f" % (13 + east / 65536 * AREA_KM / 68), b"%.6f" % (52 + north / 65536 * AREA_KM / 111)

    def entry_id(self, element: int) -> bytes:
        return b"%d-0" % (1_700_000_000_000 + element * 3)

    @lru_cache(maxsize=1 << 15)  # noqa: B019 - data sets are constants
    def document(self, number: int) -> bytes:
        """Returns the JSON text of an order with `size` items, of about 167 bytes each."""
        items = [self._item(number * self.size + line, line) for line in range(self.size)]
        return json.dumps({"id": number, "user": number % 997, "items": items}).encode()

    def _item(self, number: int, line: int) -> dict[str, object]:
        mixed = scramble(number)
        return {
            "line": line,
            "name": self.value(number).decode(),
            "stock": mixed % 5000,
            "price": mixed % 99_991 / 100,
            "active": mixed % 3 > 0,
            "tags": [f"group-{mixed % 47}", "sale"],
            "size": {"width": mixed % 1999 / 10, "unit": "cm"},
        }

    def requests(self) -> Iterator[Request]:
        """Yields the requests that create the data."""
        for number in range(self.keys):
            for sibling in range(self.siblings):
                key, first = self.key(number, sibling), number * self.size + sibling * self.size // 2
                if self.kind == "string":
                    value = self.value(number + sibling * self.keys)
                    yield (b"SET", key, value, *((b"EX", TTL_S) if self.key_ttl else ()))
                    continue
                if self.kind == "json":
                    yield (b"JSON.SET", key, b"$", self.document(number + sibling * self.keys))
                    continue
                yield from self._stream(key, first) if self.kind == "stream" else self._collection(key, first)
                if self.key_ttl:
                    yield (b"EXPIRE", key, TTL_S)
        for number in range(self.keys if self.visited else 0):
            for sibling in range(self.siblings):
                yield (b"JSON.NUMINCRBY", self.key(number, sibling), b"$.items[*].stock", 0)

    def _collection(self, key: bytes, first: int) -> Iterator[Request]:
        if self.kind == "bloom":
            yield (b"BF.RESERVE", key, b"0.01", 2 * self.size)
        for start in range(first, first + self.size, _ELEMENTS_PER_REQUEST):
            numbers = range(start, min(start + _ELEMENTS_PER_REQUEST, first + self.size))
            columns = [list(map(self.member, numbers))]
            if self.kind == "hash":
                columns.append(list(map(self.value, numbers)))
            elif self.kind in ("zset", "lex"):
                columns.insert(0, [self.score(number - first) for number in numbers])
            elif self.kind == "geo":
                columns[:0] = map(list, zip(*map(self.position, numbers), strict=True))
            yield (_ADD[self.kind], key, *[arg for args in zip(*columns, strict=True) for arg in args])
            if self.field_ttl:
                yield (b"HEXPIRE", key, TTL_S, b"FIELDS", len(numbers), *columns[0])
        if self.kind == "hll":
            yield (b"PFCOUNT", key)  # It stores the count in the value, which a later read would change.

    def _stream(self, key: bytes, first: int) -> Iterator[Request]:
        for element in range(self.size):
            yield (b"XADD", key, self.entry_id(element), b"n", element, b"body", self.value(first + element))
        if self.group:
            yield (b"XGROUP", b"CREATE", key, b"workers", 0)
        if self.group == "pending":
            yield (b"XREADGROUP", b"GROUP", b"workers", b"alice", b"STREAMS", key, b">")
