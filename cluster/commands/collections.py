"""What the commands of hashes, lists, sets and sorted sets have in common."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Sequence, Sized
from random import Random
from typing import Final, TypeVar

from starling.cluster.commands.arguments import integer, integer_between, scan_cursor, scan_options
from starling.cluster.server.context import Context
from starling.cluster.spec.errors import SYNTAX, CommandError
from starling.cluster.store.values.hash import Hash
from starling.cluster.store.values.set import Set
from starling.cluster.store.values.sorted_set import SortedSet
from starling.cluster.store.values.string import INT64_MAX
from starling.protocol.glob import matcher
from starling.protocol.resp.types import Reply

REPEATS_MAX: Final = 1 << 22
"""How many random members one request may draw, repeats among them. Redis has no bound but its memory."""

NO_KEYS: Final = "ERR numkeys should be greater than 0"

_S = TypeVar("_S", Hash, Set, SortedSet)


def removed(ctx: Context, key: bytes, event: bytes, count: int, value: Sized) -> None:
    """Says that so many members have gone from a key's value, and removes the key when they were the last."""
    ctx.changed(key, event, count)
    if not len(value) and ctx.db.delete(key):
        ctx.changed(key, b"del", 0)


def wrong_arity(name: str) -> CommandError:
    """For what a declared arity alone cannot tell."""
    return CommandError(f"ERR wrong number of arguments for '{name}' command")


def store_result(ctx: Context, key: bytes, event: bytes, made: Set | SortedSet, changes: int = 1) -> int:
    """What SINTERSTORE and its kin do with a result: an empty one removes the key, also one that is over but
    still there, as in Redis. The reply is its size; it counts as so many changes."""
    if len(made):
        ctx.db.put(key, made)
        ctx.changed(key, event, changes)
    elif ctx.db.discard(key):
        ctx.changed(key, b"del")
    return len(made)


def first_of_several(
    numkeys: bytes, words: Sequence[bytes], sides: tuple[bytes, bytes]
) -> tuple[Sequence[bytes], bool, int]:
    """What LMPOP and ZMPOP are asked for: the keys, whether to pop at the first of `sides`, and how many.

    Raises CommandError.
    """
    size = integer_between(numkeys, 1, INT64_MAX, NO_KEYS)
    if size >= len(words):
        raise CommandError(SYNTAX)
    side, options = words[size].lower(), words[size + 1 :]
    if side not in sides:
        raise CommandError(SYNTAX)
    count = 1
    if options:
        if len(options) == 1 or options[0].lower() != b"count":
            raise CommandError(SYNTAX)
        count = integer_between(options[1], 1, INT64_MAX, "ERR count should be greater than 0")
        if len(options) > 2:
            raise CommandError(SYNTAX)
    return words[:size], side == sides[0], count


def random_count(text: bytes, *, doubled: bool = False) -> int:
    """How many random members a client wants, negative when repeats are welcome. Raises CommandError.

    `doubled` is for replies that hold two elements a member.
    """
    count = integer(text)
    if count < -INT64_MAX:
        raise CommandError(f"ERR value is out of range, value must between {-INT64_MAX} and {INT64_MAX}")
    if count < -REPEATS_MAX or (doubled and count > INT64_MAX // 2):
        raise CommandError("ERR value is out of range")
    return count


def random_places(source: Random, size: int, count: int) -> Sequence[int]:
    """Places below `size`: `count` distinct ones (at most all), or with repeats when `count` is negative."""
    if count >= size:
        return range(size)
    if count >= 0:
        return source.sample(range(size), count)
    return [int(source.random() * size) for _ in range(-count)]


def pairs(ctx: Context, items: Iterable[tuple[bytes, Reply]]) -> list[Reply]:
    """Members with what belongs to them: a flat array in RESP2, an array of pairs in RESP3."""
    if ctx.session.protocol == 3:
        return [[member, rest] for member, rest in items]
    return [part for item in items for part in item]


def scan(
    ctx: Context, key: bytes, kind: type[_S], cursor_text: bytes, options: Sequence[bytes]
) -> tuple[_S | None, int, list[bytes]]:
    """What HSCAN, SSCAN and ZSCAN share: the value, the cursor to go on with and the members of this piece.

    Raises CommandError.
    """
    cursor = scan_cursor(cursor_text)
    value = ctx.db.typed(key, kind)
    if value is None:
        return None, 0, []
    wanted = scan_options(options)
    following, members = value.scan(cursor, wanted.count)
    if wanted.pattern is not None:
        matches = matcher(wanted.pattern)
        members = [member for member in members if matches(member)]
    return value, following, members


def without(members: Collection[bytes], others: Iterable[Collection[bytes]]) -> Iterator[bytes]:
    """The members that none of `others` has, in order. Each of those costs the smaller of its own size and
    that of `members`: a lookup in each for every member would be quadratic with many small ones."""
    small: set[bytes] = set()
    excluded: list[Collection[bytes]] = [small]
    for other in others:
        if len(other) < len(members):
            small.update(other)
        else:
            excluded.append(other)
    return (member for member in members if not any(member in each for each in excluded))
