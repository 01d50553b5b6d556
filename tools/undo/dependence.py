"""Says whether a good write depends on a bad one, and how to repeat it on the wanted value if it does not.

A client may compute a write from what it has read. So a command depends on the bad writes if what it
overwrites or removes differs between the actual and the wanted value. By default, that is the whole key.
The tables here name the commands that need less.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from contextlib import suppress
from decimal import Decimal, InvalidOperation
from itertools import batched, takewhile
from typing import Any

from starling.protocol.archiving import RULE
from starling.protocol.resp.types import ErrorReply
from starling.tools.lib.archives.writes import copy_database, only_key, spec_of, uses_links
from starling.tools.undo.local_server import LocalServer

type Argv = list[bytes]

_ADDITIONS = frozenset(
    b"INCR INCRBY DECR DECRBY INCRBYFLOAT APPEND HINCRBY HINCRBYFLOAT ZINCRBY LPUSH RPUSH SADD PFADD XADD "
    b"BF.ADD BF.MADD PEXPIREAT PERSIST HPEXPIREAT HPERSIST TS.INCRBY TS.DECRBY ARINSERT ARRING "
    b"CF.ADD CF.ADDNX CF.INSERT CF.INSERTNX CF.COMPACT CMS.INCRBY CMS.MERGE TOPK.ADD TOPK.INCRBY "
    b"TDIGEST.ADD TDIGEST.MERGE".split()
)
"""These overwrite nothing, so they are right on any value that accepts them."""
_JSON_ADDITIONS = frozenset(b"JSON.NUMINCRBY JSON.ARRAPPEND JSON.STRAPPEND".split())
_BY_NAMES = re.compile(rb"""\$?(?:\.?[\w-]++|\[(?:"[^"]*+"|'[^']*+')\])*+\.?""").fullmatch
"""A JSON path with an index, a wildcard or a filter may lead to another element in the wanted value."""
_CONDITIONAL = frozenset(
    (*b"SET HSETNX RENAMENX COPY MOVE LPUSHX RPUSHX JSON.SET ARSEEK".split(), *_JSON_ADDITIONS)
)
"""These can do nothing without an error."""
_FLOAT_DIGITS = 17
_FLOAT_EXPONENT_MAX = 9
"""A float has this many exact digits. Beside a number with a higher exponent, too few remain of a step."""
RENAMES = (b"RENAME", b"RENAMENX", b"MOVE")
"""These carry their source over whole."""
MOVES = (b"LMOVE", b"RPOPLPUSH")
_POPS = frozenset((b"LPOP", b"RPOP", b"ZPOPMIN", b"ZPOPMAX", *MOVES))
"""These are repeated on the elements that the client got, wherever those are in the wanted value."""
_REPLACEMENTS = frozenset(b"SET SETNX GETSET RESTORE DEL UNLINK GETDEL".split())
_ZADD_OPTIONS = frozenset(b"NX XX GT LT CH INCR".split())
_PARTS: dict[bytes, Callable[[Argv], Argv]] = {
    **dict.fromkeys((b"HSET", b"HMSET", b"HSETNX"), lambda argv: [b"HMGET", argv[1], *argv[2::2]]),
    b"HDEL": lambda argv: [b"HMGET", *argv[1:]],
    b"SREM": lambda argv: [b"SMISMEMBER", *argv[1:]],
    b"ZADD": lambda argv: [b"ZMSCORE", argv[1], *argv[3 + len(_zadd_options(argv)) :: 2]],
    b"ZREM": lambda argv: [b"ZMSCORE", *argv[1:]],
    b"ZREMRANGEBYSCORE": lambda argv: [b"ZRANGEBYSCORE", *argv[1:]],
    b"LREM": lambda argv: [b"LPOS", argv[1], argv[3], b"COUNT", argv[2].lstrip(b"-")],
    b"SETBIT": lambda argv: [b"GETBIT", *argv[1:3]],
    **dict.fromkeys((b"LPUSHX", b"RPUSHX"), lambda argv: [b"EXISTS", argv[1]]),
    **dict.fromkeys((b"JSON.SET", b"JSON.DEL"), lambda argv: [b"JSON.GET", *argv[1:3]]),
    **dict.fromkeys((b"TS.ADD", b"TS.MADD"), lambda argv: [b"TS.RANGE", *argv[1:3], argv[2]]),
    b"TS.DEL": lambda argv: [b"TS.RANGE", *argv[1:]],
    b"CF.DEL": lambda argv: [b"CF.COUNT", *argv[1:]],
    b"TDIGEST.RESET": lambda argv: [b"DUMP", argv[1]],
    b"ARSET": lambda argv: [b"ARSCAN", *argv[1:3], b"%d" % (int(argv[2]) + len(argv) - 4)],
    b"ARMSET": lambda argv: [b"ARMGET", argv[1], *argv[2::2]],
    b"ARDEL": lambda argv: [b"ARMGET", *argv[1:]],
    b"ARSEEK": lambda argv: [b"ARNEXT", argv[1]],
}
"""For each command that overwrites only a part of its key, the command that reads this part."""
_SERIES_SETTINGS = (
    b"retentionTime chunkSize duplicatePolicy labels ignoreMaxTimeDiff ignoreMaxValDiff".split()
)


def _series_settings(server: LocalServer, database: int, key: bytes, _argv: Argv) -> object:
    reply = server.run(database, [b"TS.INFO", key])
    pairs = batched(reply, 2, strict=True) if isinstance(reply, list) else ()
    return [value for name, value in pairs if bytes(name) in _SERIES_SETTINGS]


def _array_ranges(server: LocalServer, database: int, key: bytes, argv: Argv) -> object:
    return [server.run(database, [b"ARSCAN", key, *each]) for each in batched(argv[2:], 2, strict=True)]


_PART_READERS: dict[bytes, Callable[[LocalServer, int, bytes, Argv], object]] = {
    b"TS.ALTER": _series_settings,
    b"ARDELRANGE": _array_ranges,
    **dict.fromkeys((b"TS.CREATERULE", b"TS.DELETERULE"), lambda server, at, key, _: server.links(at, key)),
}
"""Like _PARTS, for the parts that no single command returns."""
_SPLITS: dict[bytes, Callable[[Argv], list[Argv]]] = {
    **dict.fromkeys((b"DEL", b"UNLINK"), lambda argv: [[argv[0], key] for key in argv[1:]]),
    **dict.fromkeys(
        (b"MSET", b"MSETNX"), lambda argv: [[b"SET", *each] for each in batched(argv[1:], 2, strict=True)]
    ),
    b"JSON.MSET": lambda argv: [[b"JSON.SET", *each] for each in batched(argv[1:], 3, strict=True)],
    b"TS.MADD": lambda argv: [[argv[0], *each] for each in batched(argv[1:], 3, strict=True)],
    b"SMOVE": lambda argv: [[b"SREM", argv[1], argv[3]], [b"SADD", *argv[2:]]],
}
"""The commands with several keys, between which no data flows."""


def split(argv: Argv) -> list[Argv]:
    """Returns commands with the same effect, and with one key each if possible."""
    return _SPLITS[argv[0]](argv) if argv[0] in _SPLITS else [argv]


def used_keys(database: int, argv: Argv) -> list[tuple[int, bytes, str]]:
    """Returns the database, name and use of each key: RO if it is only read, and OW if it is replaced."""
    if argv[0] == b"MOVE":
        return [(database, argv[1], "RW"), (int(argv[2]), argv[1], "OW")]
    if argv[0] == b"COPY":
        return [(database, argv[1], "RO"), (copy_database(database, argv), argv[2], "OW")]
    if argv[0] in _REPLACEMENTS:
        return [(database, argv[1], "OW")]
    if position := only_key(argv[0]):
        return [(database, argv[position], "RW")]
    spec = spec_of(argv)
    return [(database, argv[at], flags[0]) for at, flags in spec.flagged_keys(argv)] if spec else []


def linked_keys(argv: Argv) -> list[bytes]:
    """Returns the keys that must be replayed together, because the command computes one from another."""
    return [] if argv[0] in _SPLITS else [key for _, key, _ in used_keys(0, argv)]


def follows_links(argv: Argv) -> bool:
    """Whether the other ends of its keys' compaction rules must be loaded. A RENAME updates them."""
    return uses_links(argv[0]) or argv[0] in (b"RENAME", b"RENAMENX")


def unknown_result(argv: Argv, use: str) -> str:
    """Says why the replay cannot know a key after this command, or returns ""."""
    is_unknown = argv[0] == b"SORT" and use == "OW" and any(b"*" in each for each in argv[2:])
    return "a SORT has computed it from keys that the undo does not know" * is_unknown


def _zadd_options(argv: Argv) -> list[bytes]:
    return [*takewhile(_ZADD_OPTIONS.__contains__, map(bytes.upper, argv[2:]))]


def overwrites_nothing(name: bytes, argv: Argv) -> bool:
    if name == b"LTRIM":  # It may cap a list, or remove what the client has just read.
        start, stop = int(argv[2]), int(argv[3])
        return start == 0 <= stop or (start < 0 and stop == -1)
    if name in _JSON_ADDITIONS:
        return _has_stable_path(argv)
    if name == b"ZADD":
        return b"INCR" in _zadd_options(argv)
    return name in _ADDITIONS or name in _POPS or name == RULE


def _has_stable_path(argv: Argv) -> bool:
    return bool(_BY_NAMES(b"".join(argv[2:3])))


def has_parts(name: bytes, argv: Argv) -> bool:
    return name in _PART_READERS or (
        name in _PARTS and (not name.startswith(b"JSON.") or _has_stable_path(argv))
    )


def has_same_part(actual: LocalServer, wanted: LocalServer, database: int, key: bytes, argv: Argv) -> bool:
    if reader := _PART_READERS.get(argv[0]):
        return reader(actual, database, key, argv) == reader(wanted, database, key, argv)
    read = _PARTS[argv[0]](argv)
    one, other = actual.run(database, read), wanted.run(database, read)
    if read[0] == b"TS.RANGE":  # It fails for a missing key.
        one, other = ([] if type(each) is ErrorReply else each for each in (one, other))
    if argv[0] == b"LREM" and type(one) is type(other) is list:
        return len(one) == len(other)  # The elements may have other positions.
    if argv[0] == b"HSET" and one == other:  # HSETEX KEEPTTL comes as HSET, and then the actual TTLs.
        one, other = (each.field_expiries(database, argv[1], read[2:]) for each in (actual, wanted))
    return bool(one == other)


def keeps_expiry(actual: LocalServer, database: int, argv: Argv) -> bool:
    """Some commands that keep a TTL come as a SET with its time."""
    options = [*map(bytes.upper, argv[3:])] if argv[0] == b"SET" else []
    if options[:1] == [b"PXAT"]:
        return int(options[1]) == actual.expire_ms(database, argv[1])
    return b"KEEPTTL" in options


def run_on_both(actual: LocalServer, wanted: LocalServer, database: int, name: bytes, argv: Argv) -> bool:
    """Runs a good command. Returns False if it cannot do the same to the wanted value."""
    if name in _POPS:
        return _pop(actual, wanted, database, argv)
    repeated = _REPEATS.get(name, _as_it_is)(actual, database, name, argv)
    changes = wanted.server.dirty
    if name == b"TS.CREATERULE" and _has_rule(wanted, database, *argv[1:3]):
        return False  # Only clients are refused, and the new rule would lose the open bucket.
    if repeated and _has_failed(name, wanted.run(database, repeated)):
        return False
    return name not in _CONDITIONAL or wanted.server.dirty != changes


def _has_rule(server: LocalServer, database: int, key: bytes, other: bytes) -> bool:
    return other in server.links(database, key) and key in server.links(database, other)


def _has_failed(name: bytes, reply: Any) -> bool:
    """Some commands have a result for each item, which is -1 if a cuckoo filter is full."""
    if name in (b"TS.MADD", b"CF.INSERT", b"CF.INSERTNX") and type(reply) is list:
        return any(type(each) is ErrorReply or each == -1 for each in reply)
    return type(reply) is ErrorReply


def _as_it_is(actual: LocalServer, database: int, _name: bytes, argv: Argv) -> Argv:
    actual.run(database, [*argv])
    return argv


def _set(actual: LocalServer, database: int, _name: bytes, argv: Argv) -> Argv:
    repeated = [*argv[:3], b"KEEPTTL"] if keeps_expiry(actual, database, argv) else argv
    actual.run(database, argv)
    return repeated


def _field_expiry(actual: LocalServer, database: int, _name: bytes, argv: Argv) -> Argv:
    """After HINCRBYFLOAT, the stream repeats the actual TTL, which may be a bad one."""
    is_repeated = actual.field_expiries(database, argv[1], argv[-1:]) == [int(argv[2])] and argv[-2] == b"1"
    actual.run(database, argv)
    return [] if is_repeated else argv


def _float_increment(actual: LocalServer, database: int, name: bytes, argv: Argv) -> Argv:
    """The stream has only the result. The step is rounded, so that it has no error of the bad value."""
    read, at = (b"GET", 2) if name == b"INCRBYFLOAT" else (b"HGET", 3)
    before = actual.run(database, [read, *argv[1:at]]) or b"0"
    (expire_ms,) = actual.field_expiries(database, argv[1], argv[2:3])
    actual.run(database, argv)
    if expire_ms and name == b"HINCRBYFLOAT":
        actual.run(database, [b"HPEXPIREAT", argv[1], b"%d" % expire_ms, b"FIELDS", b"1", argv[2]])
    step = Decimal("nan")
    with suppress(InvalidOperation):
        old, new = (Decimal(bytes(each).decode("latin-1")) for each in (before, argv[at]))
        if (exponent := max(old.adjusted(), new.adjusted(), 0)) <= _FLOAT_EXPONENT_MAX:
            step = round(new - old, _FLOAT_DIGITS - exponent)
    return [name, *argv[1:at], f"{step:f}".encode()]


def _stream_addition(actual: LocalServer, database: int, _name: bytes, argv: Argv) -> Argv:
    """The stream turns `MAXLEN ~ 1000` into `MAXLEN =` and the actual length, and likewise for MINID. If that
    has removed nothing, it must not cut a longer wanted value.
    """
    length = actual.run(database, [b"XLEN", argv[1]])
    actual.run(database, [*argv])
    at = 2 + (argv[2].upper() == b"NOMKSTREAM")
    if argv[at + 1] != b"=" or argv[at].upper() not in (b"MAXLEN", b"MINID"):
        return argv
    end = at + 3 + 2 * (argv[at + 3].upper() == b"LIMIT")
    return [*argv[:at], *argv[end:]] if actual.run(database, [b"XLEN", argv[1]]) > length else argv


_REPEATS: dict[bytes, Callable[[LocalServer, int, bytes, Argv], Argv]] = {
    b"SET": _set,
    b"HPEXPIREAT": _field_expiry,
    b"INCRBYFLOAT": _float_increment,
    b"HINCRBYFLOAT": _float_increment,
    b"XADD": _stream_addition,
}
"""Each runs a command on the actual value, and returns any command that does the same to the wanted one."""


def _pop(actual: LocalServer, wanted: LocalServer, database: int, argv: Argv) -> bool:
    name, key = argv[:2]
    length = 0 if name.startswith(b"Z") else actual.run(database, [b"LLEN", key])
    reply = actual.run(database, argv)
    taken: list[Any] = reply if type(reply) is list else [reply]
    if type(reply) is ErrorReply or (not reply and reply != b""):
        return False
    if name.startswith(b"Z"):
        members = [each for each in _flat(taken) if type(each) is bytes]
        return bool(wanted.run(database, [b"ZREM", key, *members]) == len(members))
    from_left = name == b"LPOP" or (name == b"LMOVE" and argv[3].upper() == b"LEFT")
    removed = [
        _remove(wanted, database, key, it, length - at, from_left=from_left) for at, it in enumerate(taken)
    ]
    if not all(removed):
        return False
    if name in MOVES:
        to_right = name == b"LMOVE" and argv[4].upper() == b"RIGHT"
        return (
            type(wanted.run(database, [b"RPUSH" if to_right else b"LPUSH", argv[2], reply])) is not ErrorReply
        )
    return True


def _flat(items: list[Any]) -> list[Any]:
    return [each for item in items for each in (item if type(item) is list else [item])]


def _remove(
    wanted: LocalServer, database: int, key: bytes, element: bytes, length: int, *, from_left: bool
) -> bool:
    """After a flush, the element is behind all restored ones. The actual `length` then saves the search."""
    near, far, direction = (0, -length, 1) if from_left else (-1, length - 1, -1)
    is_near = wanted.run(database, [b"LINDEX", key, b"%d" % near]) == element
    if not is_near and wanted.run(database, [b"LINDEX", key, b"%d" % far]) == element:
        element, direction = b"starling-undo:taken:" + element, -direction
        wanted.run(database, [b"LSET", key, b"%d" % far, element])
    return bool(wanted.run(database, [b"LREM", key, b"%d" % direction, element]) == 1)
