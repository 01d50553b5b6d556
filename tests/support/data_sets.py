"""Generates random data sets of all types and encodings, and reads servers' contents for comparison."""

from __future__ import annotations

import random
from collections.abc import Callable, Iterator, Sequence, Set
from typing import Final

from starling.protocol.resp.primitives import encode_command
from tests.support.frames import Frame, parse_reply, with_17_digits, without_fields
from tests.support.oracle import Connection, to_argv

DATABASES: Final = 4
"""The number of databases in which the random test data is created. Comparisons of servers read all 16."""
FAR_MS: Final = 4_000_000_000_000
"""Random keys get expiry times after this Unix time in milliseconds, so that none expires during a test."""
"""The reply timeout. It is long because SAVE competes with other tests for the disk."""
Command = list[bytes]
Content = dict[tuple[int, bytes], list[bytes | Frame]]
"""A server's whole contents: maps (database, key) to the key's value, expiry time and encoding."""

NOT_REPLICATED: Final = frozenset((b"seen-time", b"entries-read", b"lag"))
"""The XINFO STREAM fields that can differ between a primary and its replica. Redis 7.0 replicates XREADGROUP
as XCLAIM, which does not carry these fields.
"""

_INTEGERS: Final = (
    0,
    1,
    -1,
    12,
    127,
    128,
    -129,
    4095,
    -4097,
    32767,
    32768,
    2**23,
    -(2**23) - 1,
    2**31,
    2**63 - 1,
)
_SCORES: Final = (
    "0",
    "1",
    "-1.5",
    "3.141592653589793",
    "1e-300",
    "1e300",
    "inf",
    "-inf",
    "4503599627370497",
)


class Texts:
    """Generates random strings that cover the different string encodings of RDB files."""

    def __init__(self, rng: random.Random) -> None:
        self._rng = rng

    def one(self) -> bytes:
        """Returns one random string: an integer, text that only resembles one (such as "01"), or a short,
        compressible or incompressible value.
        """
        rng = self._rng
        match rng.randrange(6):
            case 0:
                return b"%d" % (rng.choice(_INTEGERS) + rng.randrange(-2, 2))
            case 1:
                return rng.choice(
                    (b"", b"-0", b" 1", b"01", b"1.0", b"nan", b"99999999999999999999", b"\x00\xff")
                )
            case 2:
                return rng.choice((b"ab", b"x", b"\n")) * rng.randrange(1, 400)
            case 3:
                return rng.randbytes(rng.choice((1, 19, 20, 21, 63, 64, 300)))
            case _:
                return b"word:%d" % rng.randrange(500)

    def large(self) -> bytes:
        """Returns a string that is too large for compact encodings such as listpack."""
        rng = self._rng
        size = rng.choice((4095, 4096, 8192, 20_000, 100_000))
        return rng.randbytes(size) if rng.random() < 0.5 else (rng.randbytes(50) * (size // 50 + 1))[:size]

    def several(self, most: int) -> list[bytes]:
        """Returns between 1 and `most` random strings."""
        return [self.one() for _ in range(self._rng.randrange(1, most + 1))]

    def key(self, number: int) -> bytes:
        """Returns a random key name that starts with `number`, so that different numbers give different
        keys.
        """
        rng = self._rng
        return (
            b"%d" % number
            if rng.random() < 0.1
            else b"%d:%b" % (number, rng.choice((self.one(), b"key" * 9)))
        )


def data_set(rng: random.Random, keys: int = 12) -> Iterator[Command]:
    """Yields commands that create about `keys` random keys on an empty server."""
    texts = Texts(rng)
    for number in range(rng.randrange(1, 2 * keys)):
        if rng.random() < 0.15:
            yield to_argv(("SELECT", rng.randrange(DATABASES)))
        key = texts.key(number)
        yield from rng.choice(_MAKERS)(rng, texts, key)
        if rng.random() < 0.3:
            yield to_argv(("PEXPIREAT", key, FAR_MS + rng.randrange(10**12)))


def _string(rng: random.Random, texts: Texts, key: bytes) -> Iterator[Command]:
    yield to_argv(("SET", key, texts.large() if rng.random() < 0.1 else texts.one()))
    if rng.random() < 0.2:
        yield to_argv(("APPEND", key, texts.one()))
    if rng.random() < 0.1:
        yield to_argv(("SETBIT", key, rng.randrange(9000), 1))


def _list(rng: random.Random, texts: Texts, key: bytes) -> Iterator[Command]:
    for _ in range(rng.randrange(1, 4)):
        yield to_argv((rng.choice(("RPUSH", "LPUSH")), key, *texts.several(rng.choice((3, 60)))))
    if rng.random() < 0.2:
        yield to_argv(("LINSERT", key, "BEFORE", rng.randrange(5), texts.large()))
        yield to_argv(("RPUSH", key, texts.large(), 5, texts.large()))


def _set(rng: random.Random, texts: Texts, key: bytes) -> Iterator[Command]:
    if rng.random() < 0.5:
        width = rng.choice((15, 31, 63))
        yield to_argv(
            ("SADD", key, *(rng.randrange(-(1 << width), 1 << width) for _ in range(rng.choice((3, 600)))))
        )
    else:
        yield to_argv(("SADD", key, *texts.several(rng.choice((3, 200)))))


def score(rng: random.Random) -> str:
    """Returns a random sorted set score. It is never -0, which Redis turns into 0 only in some encodings."""
    return rng.choice((rng.choice(_SCORES), repr(rng.uniform(-9, 9)), str(rng.randrange(9))))


def _sorted_set(rng: random.Random, texts: Texts, key: bytes) -> Iterator[Command]:
    members = texts.several(rng.choice((4, 200)))
    pairs = [arg for text in members for arg in (score(rng), text)]
    yield to_argv(("ZADD", key, *pairs))
    if rng.random() < 0.1:
        yield to_argv(("ZADD", key, 7, texts.large()))


def _hash(rng: random.Random, texts: Texts, key: bytes) -> Iterator[Command]:
    pairs = [arg for text in texts.several(rng.choice((4, 700))) for arg in (text, texts.one())]
    yield to_argv(("HSET", key, *pairs))
    if rng.random() < 0.1:
        yield to_argv(("HSET", key, texts.one(), texts.large()))


def _stream(rng: random.Random, texts: Texts, key: bytes) -> Iterator[Command]:
    ms, names = rng.randrange(1, 10**13), [texts.one() for _ in range(rng.randrange(1, 4))]
    ids = []
    for _ in range(rng.choice((0, 3, 30, 250))):
        ms += rng.randrange(1, 500)
        fields = names if rng.random() < 0.7 else texts.several(3)
        ids.append(f"{ms}-{rng.randrange(3)}")
        yield to_argv(("XADD", key, ids[-1], *(arg for name in fields for arg in (name, texts.one()))))
    for number in range(rng.choice((0, 0, 1, 3))):
        yield from _group(rng, key, f"group{number}", ids)
    if ids and rng.random() < 0.4:
        yield to_argv(("XDEL", key, *rng.sample(ids, rng.randrange(1, len(ids) + 1))))
    if ids and rng.random() < 0.3:
        yield to_argv(("XTRIM", key, "MAXLEN", rng.randrange(len(ids))))
    if rng.random() < 0.2:
        yield to_argv(("XGROUP", "CREATE", key, "more", "$", "MKSTREAM", "ENTRIESREAD", rng.randrange(99)))
        yield to_argv(("XSETID", key, f"{ms + 5}-7", "ENTRIESADDED", len(ids) + 9, "MAXDELETEDID", f"{ms}-0"))


def _group(rng: random.Random, key: bytes, name: str, ids: Sequence[str]) -> Iterator[Command]:
    yield to_argv(("XGROUP", "CREATE", key, name, rng.choice(("0", "$", *ids[:1])), "MKSTREAM"))
    yield to_argv(("XGROUP", "CREATECONSUMER", key, name, "idle"))
    for consumer in ("one", "two", b"\x00three"):
        count = rng.randrange(1, 90)
        yield to_argv(("XREADGROUP", "GROUP", name, consumer, "COUNT", count, "STREAMS", key, ">"))
    if ids:
        some = rng.sample(ids, rng.randrange(1, len(ids) + 1))
        yield to_argv(("XACK", key, name, *some[::2]))
        yield to_argv(("XCLAIM", key, name, "two", 0, *some[1::2], some[0], "RETRYCOUNT", 7))


_Maker = Callable[[random.Random, Texts, bytes], Iterator[Command]]
_MAKERS: Final[tuple[_Maker, ...]] = (_string, _string, _list, _set, _sorted_set, _hash, _stream)


class Reader:
    """A connection that pipelines requests, used to read a server's whole contents."""

    def __init__(self, connection: Connection) -> None:
        self._connection = connection

    def ask(self, *commands: Command) -> list[bytes]:
        """Pipelines the commands and returns the raw bytes of each reply."""
        return self._connection.many(b"".join(map(encode_command, commands)), len(commands))

    def settle(self, soon_ms: int, databases: int = 16) -> bool:
        """Runs PERSIST on the keys that expire within `soon_ms`, so that the server's data stops changing.

        Returns True if the data was already stable: no key needed PERSIST, and no expired key was still
        waiting to be deleted.
        """
        settled = True
        for database in range(databases):
            size, names = self.ask(
                to_argv(("SELECT", database)), to_argv(("DBSIZE",)), to_argv(("KEYS", "*"))
            )[1:]
            keys = [child.text for child in parse_reply(names).children]
            settled &= len(keys) == int(parse_reply(size).text)
            left_ms = [int(parse_reply(reply).text) for reply in self.ask(*([b"PTTL", key] for key in keys))]
            soon = [key for key, left in zip(keys, left_ms, strict=True) if 0 <= left < soon_ms]
            self.ask(*([b"PERSIST", key] for key in soon))
            settled &= not soon
        return settled

    def content(self, databases: int = 16, *, without: Set[bytes] = frozenset()) -> Content:
        """Returns the value, expiry time and encoding of every key, for comparison with another server.

        Set members and hash fields are sorted. The XINFO STREAM fields named in `without` are left out. For
        Redis 7.0's sake, so is the active time of consumers, and scores have 17 digits.
        """
        selects = [to_argv(("SELECT", database)) for database in range(databases)]
        names = self.ask(*(each for select in selects for each in (select, [b"KEYS", b"*"])))[1::2]
        locations = [
            (database, child.text)
            for database, reply in enumerate(names)
            for child in parse_reply(reply).children
        ]
        kinds = self.ask(*(each for at, key in locations for each in (selects[at], [b"TYPE", key])))[1::2]
        requests = [
            [selects[location[0]], *_read_commands(location[1], parse_reply(kind).text.decode())]
            for location, kind in zip(locations, kinds, strict=True)
        ]
        replies = iter(self.ask(*(request for each in requests for request in each)))
        found: Content = {}
        for location, kind, each in zip(locations, kinds, requests, strict=True):
            key_replies = [next(replies) for _ in each][1:]
            key_replies[-1] = without_listpack(kind, key_replies[-1])
            found[location] = [_canonical(kind, key_replies[0], without), *key_replies[1:]]
        return found


def without_listpack(kind: bytes, encoding: bytes) -> bytes:
    """Takes the replies of TYPE and OBJECT ENCODING, and returns the latter as Redis 7.0 would give it."""
    older = {b"+list\r\n": b"quicklist", b"+set\r\n": b"hashtable"}.get(kind)
    return b"$9\r\n%b\r\n" % older if older and b"listpack" in encoding else encoding


def _read_commands(key: bytes, kind: str) -> list[Command]:
    content: dict[str, tuple[bytes | str | int, ...]] = {
        "string": ("GET", key),
        "list": ("LRANGE", key, 0, -1),
        "set": ("SMEMBERS", key),
        "zset": ("ZRANGE", key, 0, -1, "WITHSCORES"),
        "hash": ("HGETALL", key),
        "stream": ("XINFO", "STREAM", key, "FULL", "COUNT", 0),
    }
    return [to_argv(content[kind]), to_argv(("PEXPIRETIME", key)), to_argv(("OBJECT", "ENCODING", key))]


def _canonical(kind: bytes, reply: bytes, without: Set[bytes]) -> bytes | Frame:
    if kind == b"+stream\r\n":
        return without_fields(parse_reply(reply), {*without, b"active-time"})
    if kind == b"+zset\r\n":
        items = enumerate(parse_reply(reply).children)
        return Frame(b"*", b"", tuple(with_17_digits(each) if at % 2 else each for at, each in items))
    if kind not in (b"+set\r\n", b"+hash\r\n"):
        return reply
    frame = parse_reply(reply)
    step = 1 if kind == b"+set\r\n" else 2
    parts = [frame.children[at : at + step] for at in range(0, len(frame.children), step)]
    return Frame(frame.kind, frame.text, tuple(child for part in sorted(parts) for child in part))


def differences(one: Content, other: Content, *, encodings: bool = True) -> list[str]:
    """Compares the contents of two servers, and returns a short description of each key that differs.

    Pass `encodings=False` to compare only values and expiry times: a value loaded from a file can have a
    different encoding from one that grew command by command.
    """
    found = []
    parts = 3 if encodings else 2
    for key in sorted(one.keys() | other.keys()):
        left, right = one.get(key, [])[:parts], other.get(key, [])[:parts]
        if left != right:
            found.append(f"{key!r:.80}: {_first_difference(left, right)}")
    return found


def _first_difference(left: Sequence[bytes | Frame], right: Sequence[bytes | Frame]) -> str:
    if not left or not right:
        return "only on one side"
    pair = next((one, other) for one, other in zip(left, right, strict=True) if one != other)
    texts = [str(each) for each in pair]
    at = next((at for at, (a, b) in enumerate(zip(*texts, strict=False)) if a != b), 0)
    return " | ".join(text[max(0, at - 60) : at + 60] for text in texts)
