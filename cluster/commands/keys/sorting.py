"""SORT: a list, set or sorted set in another order, by its own elements or by what other keys say of them.

Source: https://redis.io/docs/latest/commands/sort/
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from operator import itemgetter
from typing import Final

from starling.cluster.commands.arguments import integer, parse_double
from starling.cluster.server.context import Context
from starling.cluster.spec.command import COMMANDS, command
from starling.cluster.spec.errors import SYNTAX, WRONG_TYPE, CommandError
from starling.cluster.store.keyspace import Keyspace
from starling.cluster.store.values.hash import Hash
from starling.cluster.store.values.list import List
from starling.cluster.store.values.set import Set
from starling.cluster.store.values.sorted_set import SortedSet
from starling.cluster.store.values.sorting import sort_in_steps
from starling.protocol.resp.types import Reply

_Lookup = Callable[[bytes], bytes | None]
"""Finds what a pattern stands for where an element is put in its place."""

_WORDS_BEHIND: Final = {b"limit": 2, b"by": 1, b"get": 1, b"store": 1}
_C_SPACES = b" \t\n\v\f\r"
_NO_WEIGHT = "ERR One or more scores can't be converted into double"


class _Wanted:
    """What SORT is asked for."""

    def __init__(self, ctx: Context, words: Sequence[bytes], *, stores: bool) -> None:
        """Raises CommandError."""
        self.reverse = False
        self.by_text = False
        self.offset, self.limit = 0, -1
        self.by: bytes | None = None
        self.unsorted = False
        self.get: list[bytes] = []
        self.store: bytes | None = None
        at = 0
        while at < len(words):
            name = words[at].lower()
            size = 1 + _WORDS_BEHIND.get(name, 0)
            if at + size > len(words) or (name == b"store" and not stores):
                raise CommandError(SYNTAX)
            self._take(ctx, name, words[at + 1 : at + size])
            at += size

    def _take(self, ctx: Context, name: bytes, rest: Sequence[bytes]) -> None:
        if name in (b"asc", b"desc"):
            self.reverse = name == b"desc"
        elif name == b"alpha":
            self.by_text = True
        elif name == b"limit":
            self.offset, self.limit = integer(rest[0]), integer(rest[1])
        elif name == b"store":
            self.store = rest[0]
        elif name == b"by":
            self.by = rest[0]
            if b"*" in self.by.partition(b"\0")[0]:
                _refuse_elsewhere(ctx, "BY")
            else:
                self.unsorted = True  # whatever a later BY says, as in Redis
        elif name == b"get":
            _refuse_elsewhere(ctx, "GET")
            self.get.append(rest[0])
        else:
            raise CommandError(SYNTAX)

    def bounds(self, size: int) -> tuple[int, int]:
        """The places that LIMIT leaves of so many, the last not included."""
        start = max(0, self.offset)
        return start, size if self.limit < 0 else min(size, start + self.limit)


def _refuse_elsewhere(ctx: Context, option: str) -> None:
    """The keys that the option finds may be any, and anywhere."""
    if ctx.server.core is not None:
        raise CommandError(f"ERR {option} option of SORT denied in Cluster mode.")
    rights = ctx.client.restricted_user
    if rights is not None and not rights.reads_every_key(COMMANDS[b"sort"], ctx.argv):
        raise CommandError(f"ERR {option} option of SORT denied due to insufficient ACL permissions.")


def _sort_keys(argv: list[bytes]) -> list[int]:
    """The key to sort, and the last one that STORE names."""
    found, at = [1], 2
    while at < len(argv):
        name = argv[at].lower()
        if name == b"store" and at + 1 < len(argv):
            found = [1, at + 1]
        at += 1 + _WORDS_BEHIND.get(name, 0)
    return found if len(argv) > 1 else []


_SYNTAX = (
    "key [BY pattern:pattern@1] [offset_count=LIMIT {offset:integer count:integer}] [GET+ pattern:pattern@1]"
    " order=[ASC | DESC] sorting=[ALPHA]"
)
_COST = "O(N+M*log(M)) for N elements of which M are returned, O(N) where they are not sorted"
_ELSEWHERE = "RO ACCESS @ unknown: unknown: # For BY and GET, which make names of keys from the elements"


@command("SORT", _SYNTAX + " [STORE destination:key@2]", group="generic", since="1.0.0",
         flags="WRITE DENYOOM MOVABLEKEYS", acl="SET SORTEDSET LIST DANGEROUS", complexity=_COST,
         keys=f"RO ACCESS; {_ELSEWHERE}; OW UPDATE @ unknown: unknown: # For STORE, which may stand anywhere",
         key_finder=_sort_keys)  # fmt: skip
def sort(ctx: Context, key: bytes, *words: bytes) -> Reply:
    """Sorts the elements of a list, set or sorted set, and may keep them under a key."""
    return _sort(ctx, key, _Wanted(ctx, words, stores=True))


@command("SORT_RO", _SYNTAX, group="generic", since="7.0.0", flags="READONLY MOVABLEKEYS",
         acl="SET SORTEDSET LIST DANGEROUS", complexity=_COST, keys=f"RO ACCESS; {_ELSEWHERE}",
         key_finder=lambda argv: [1] if len(argv) > 1 else [])  # fmt: skip
def sort_ro(ctx: Context, key: bytes, *words: bytes) -> Reply:
    """Sorts the elements of a list, set or sorted set."""
    return _sort(ctx, key, _Wanted(ctx, words, stores=False))


def _sort(ctx: Context, key: bytes, wanted: _Wanted) -> Reply:
    elements = _selected(ctx, ctx.db.get(key), wanted)
    chosen: list[bytes | None] = [*elements]
    if wanted.get:
        finds = [_lookup(ctx.db, pattern) for pattern in wanted.get]
        chosen = [find(element) for element in elements for find in finds]
    if wanted.store is None:
        return [*chosen]
    if chosen:
        ctx.db.put(wanted.store, List.from_items(element or b"" for element in chosen))
        ctx.changed(wanted.store, b"sortstore", len(chosen))
    elif ctx.db.discard(wanted.store):
        ctx.changed(wanted.store, b"del")
    return len(chosen)


def _selected(ctx: Context, value: object, wanted: _Wanted) -> list[bytes]:
    """The elements within LIMIT, in the order wanted. Raises CommandError."""
    if value is None:
        return []
    if not isinstance(value, (List, Set, SortedSet)):
        raise CommandError(WRONG_TYPE)
    if isinstance(value, SortedSet):
        value.mark()  # as in Redis, where that shows in OBJECT ENCODING
    size = len(value)
    start, stop = wanted.bounds(size)
    if not wanted.unsorted:
        return _sorted(ctx, _slice(value, 0, size), wanted)[start:stop]
    if isinstance(value, Set):
        # A set has no order of its own; what is kept must be the same on each replica.
        members = list(value) if wanted.store is None else sort_in_steps(list(value), reverse=wanted.reverse)
        return members[start:stop]
    if start >= stop:
        return []
    return _slice(value, size - stop, size - start)[::-1] if wanted.reverse else _slice(value, start, stop)


def _slice(value: List | Set | SortedSet, start: int, stop: int) -> list[bytes]:
    if isinstance(value, Set):
        return list(value)[start:stop]
    return value.names(start, stop) if isinstance(value, SortedSet) else value.slice(start, stop)


def _sorted(ctx: Context, elements: list[bytes], wanted: _Wanted) -> list[bytes]:
    """Raises CommandError when a weight is no number."""
    find = None if wanted.by is None else _lookup(ctx.db, wanted.by)
    if wanted.by_text:
        order = _by_text(find, wanted)
        pairs = [(order(element), element) for element in elements]
        return [element for _, element in sort_in_steps(pairs, itemgetter(0), wanted.reverse)]
    # Equal weights are ordered by the elements' bytes. A missing weight is 0.
    weighted = [(_weight(find(element) if find else element), element) for element in elements]
    return [element for _, element in sort_in_steps(weighted, reverse=wanted.reverse)]


def _by_text(find: _Lookup | None, wanted: _Wanted) -> Callable[[bytes], bytes]:
    """The order of C's strcoll in the plain locale, or that of all bytes for what is kept: a replica has to
    come to the same. What is not there comes first."""
    order = _collated if wanted.store is None else bytes
    if find is None:
        return order
    return lambda element: b"" if (text := find(element)) is None else b"\1" + order(text)


def _collated(text: bytes) -> bytes:
    return text.partition(b"\0")[0]


def _weight(text: bytes | None) -> float:
    number = (text or b"").partition(b"\0")[0]
    if not number:
        return 0.0
    try:
        return parse_double(number.lstrip(_C_SPACES))
    except ValueError:
        raise CommandError(_NO_WEIGHT) from None


def _lookup(database: Keyspace, pattern: bytes) -> _Lookup:
    """What `weight_*` or `object_*->field` stands for; `#` is the element itself."""
    if pattern == b"#":
        return lambda element: element
    before, star, behind = pattern.partition(b"*")
    if not star or b"\0" in before:
        return lambda _element: None
    end, arrow, field = behind.partition(b"->")
    if not (arrow and field):
        return lambda element: _string(database, before + element + behind)
    return lambda element: _field(database, before + element + end, field)


def _string(database: Keyspace, key: bytes) -> bytes | None:
    value = database.get(key)
    return bytes(value) if isinstance(value, (bytes, bytearray)) else None


def _field(database: Keyspace, key: bytes, field: bytes) -> bytes | None:
    value = database.get(key)
    return value.get(field) if isinstance(value, Hash) else None
