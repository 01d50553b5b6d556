"""Where Starling differs from Redis 7.4 and from Redis 7.0, as far as the random requests reach.

The fuzzers leave exactly these cases out. Those for Redis 7.4 are listed in docs/reference/compatibility.md.
test_newest.py sends the same requests, unfiltered, to Redis 8.8 and Valkey 9.1, and test_corrections.py has
an example of each correction.
"""

from __future__ import annotations

import re
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import AbstractContextManager
from itertools import pairwise
from unittest.mock import patch

from starling.cluster.store import digest
from starling.protocol.doubles import format_17_digits
from tests.support.frames import Frame, with_17_digits, without_fields

Command = tuple[bytes, ...]

_INT64_MIN = b"-9223372036854775808"


def _is_integer(text: bytes) -> bool:
    return re.fullmatch(rb"0|-?[1-9]\d*", text) is not None and -(1 << 63) <= int(text) < 1 << 63


def _is_bit_range(args: Sequence[bytes]) -> bool:
    return all(map(_is_integer, args[:2])) and list(args[2:]) in ([], [b"BYTE"], [b"BIT"])


def _has_past_expiry(args: Command) -> bool:
    now_s = time.time()
    limits = {b"EXAT": now_s, b"PXAT": now_s * 1000}
    pairs = pairwise(args[3:])
    return any(unit in limits and _is_integer(at) and 0 < int(at) < limits[unit] for unit, at in pairs)


def _is_newer_scan(cursor: Sequence[bytes], options: Sequence[bytes]) -> bool:
    is_lenient = any(text[:1] in (b"", b"\0", b"-", b" ") for text in cursor)
    return is_lenient or b"NOVALUES" in options or b"NOSCORES" in options


def _has_read_counter(args: Command) -> bool:
    return any(
        name == b"ENTRIESREAD" and _is_integer(count) and int(count) > 0 for name, count in pairwise(args)
    )


UNLIKE_REDIS_7_4: dict[bytes, Callable[[Command], bool]] = {
    # The end is optional.
    b"BITCOUNT": lambda args: len(args) == 3,
    # An index of 19 digits overflows in Redis.
    b"LSET": lambda args: len(args) > 2 and len(args[2]) >= 19,
    # An expiry in the past deletes the key instead of storing it.
    b"SET": _has_past_expiry,
    # A consumer without a name gets the delivery time 1 instead of 0.
    b"XCLAIM": lambda args: args[3:4] == (b"",) and (b"TIME", b"0") in pairwise(args),
    # ENTRIESREAD is capped at the number of entries added.
    b"XGROUP": _has_read_counter,
    # NOSCORES is an option.
    b"ZSCAN": lambda args: b"NOSCORES" in args,
}
"""For each command, whether a request (in upper case) has another outcome than in Redis 7.4."""

UNLIKE_REDIS_7_0: dict[bytes, Callable[[Command], bool]] = {
    **{name: UNLIKE_REDIS_7_4[name] for name in (b"SET", b"XCLAIM", b"XGROUP")},
    # The range is validated before the key is looked up, and BITCOUNT's end is optional.
    b"BITCOUNT": lambda args: len(args) == 3 or not _is_bit_range(args[2:]),
    b"BITPOS": lambda args: not _is_bit_range(args[3:]),
    # The lowest integer cannot be negated, and is refused.
    b"LREM": lambda args: args[2:3] == (_INT64_MIN,),
    b"LPOS": lambda args: (b"RANK", _INT64_MIN) in pairwise(args),
    # An empty or negative cursor is invalid. NOVALUES and NOSCORES are options.
    b"SCAN": lambda args: _is_newer_scan(args[1:2], args),
    **dict.fromkeys([b"HSCAN", b"SSCAN", b"ZSCAN"], lambda args: _is_newer_scan(args[2:3], args)),
    # The third argument is WITHSCORE.
    **dict.fromkeys([b"ZRANK", b"ZREVRANK"], lambda args: len(args) == 4),
    # The ID + stands for the last entry.
    **dict.fromkeys([b"XREAD", b"XREADGROUP"], lambda args: b"+" in args),
}
"""The same for Redis 7.0."""

REWORDED = {
    b"Unbalanced 'xread' list": b"Unbalanced XREAD list",
    b"Unbalanced 'xreadgroup' list of streams: for each stream key an ID or '>'": (
        b"Unbalanced XREAD list of streams: for each stream key an ID or '$'"
    ),
    b"Invalid log level": b"Invalid debug level",
}
"""Parts of Redis 7.4's errors, and the wording of Redis 7.0 that Starling keeps."""

CORRECTED_ERRORS = (
    b"-ERR The ID specified in XSETID is smaller than current max_deleted_entry_id",
    b"-ERR timeout is out of range",
)
"""Starling's errors for requests that Redis 7.0 accepts, or refuses for a wrong reason."""

NO_DATABASE = b"-NODB "
"""After a refused SELECT, every version of Redis goes on in the old database."""


def for_redis_7_4(commands: Sequence[Command]) -> Iterator[Command]:
    """Yields the commands without the requests that have another outcome in Redis 7.4."""
    return (command for command in commands if not _is_among(UNLIKE_REDIS_7_4, command))


def _is_among(requests: dict[bytes, Callable[[Command], bool]], command: Command) -> bool:
    args = tuple(map(bytes.upper, command))
    return args[0] in requests and requests[args[0]](args)


def for_redis7(commands: Sequence[Command]) -> Iterator[Command]:
    """Yields the commands without the corrected requests, for a comparison with Redis 7.0.

    An attempt to read or claim entries creates the consumer, which Redis 7.0 does only if there are some. So
    the consumer is created beforehand.
    """
    for command in commands:
        args = tuple(map(bytes.upper, command))
        if _is_among(UNLIKE_REDIS_7_0, command):
            continue
        if args[0] in (b"XCLAIM", b"XAUTOCLAIM") and len(args) > 3:
            yield (b"XGROUP", b"CREATECONSUMER", *command[1:4])
        elif args[0] == b"XREADGROUP" and b"GROUP" in args and b"STREAMS" in args:
            at = args.index(b"GROUP")
            for key in command[args.index(b"STREAMS") + 1 : -1]:
                yield (b"XGROUP", b"CREATECONSUMER", key, *command[at + 1 : at + 3])
        yield command


def with_kept_wording(frame: Frame) -> Frame:
    """Returns a reply of Redis 7.4 with the wording of errors that Starling keeps."""
    text = frame.text
    for newer, kept in REWORDED.items():
        text = text.replace(newer, kept)
    return Frame(frame.kind, text, tuple(map(with_kept_wording, frame.children)))


_OLD_DENIALS = {
    b"NOPERM No permissions to access a key": (
        b"NOPERM this user has no permissions to access one of the keys used as arguments"
    ),
    b"NOPERM No permissions to access a channel": (
        b"NOPERM this user has no permissions to access one of the channels used as arguments"
    ),
    rb"NOPERM User \S+ has": b"NOPERM this user has",
    rb"ACL failure in script: User \S+ has no permissions to run the '\S+' command": (
        b"The user executing the script can't run this command or subcommand"
    ),
    b"ACL failure in script: No permissions to access a key": (
        b"The user executing the script can't access at least one of the keys mentioned in the "
        b"command arguments"
    ),
    b"ACL failure in script: No permissions to access a channel": (
        b"The user executing the script can't publish to the channel mentioned in the command"
    ),
}


def with_old_denial(reply: bytes) -> bytes:
    """Returns an encoded reply with Redis 7.0's wording of an ACL error or of the result of ACL DRYRUN."""
    if reply.startswith(b"-"):
        for pattern, old in _OLD_DENIALS.items():
            reply = re.sub(pattern, old, reply)
    elif found := re.fullmatch(rb"\$\d+\r\nUser \S+( has no permissions .*)\r\n", reply):
        text = b"This user" + found[1]
        return b"$%d\r\n%b\r\n" % (len(text), text)
    return reply


def as_in_redis_7_0(command: Command, reply: Frame) -> Frame:
    """Returns a reply of either server without what has changed since Redis 7.0: the digits of doubles, the
    active time of consumers, and the counters of consumer groups, which it miscounts after a deletion.
    """
    if command[0].upper() == b"XINFO":
        return without_fields(reply, (b"lag", b"entries-read", b"inactive", b"active-time"))
    return with_17_digits(reply)


def digests_of_redis_7_0() -> AbstractContextManager[object]:
    """Makes DEBUG DIGEST of in-process nodes use 17 digits for scores."""
    return patch.object(digest, "format_shortest", format_17_digits)


def is_reordered_flush(_blocked: object, ours: list[bytes], theirs: list[bytes]) -> bool:
    """Returns whether the only difference from Redis 7.4 is that the invalidation of all keys follows the
    reply to the client's own FLUSHALL or FLUSHDB.
    """
    push, reply = b">2\r\n$10\r\ninvalidate\r\n_\r\n", b"+OK\r\n"
    return ours == [reply + each[: -len(reply)] if each.endswith(push + reply) else each for each in theirs]


def is_corrected_step(blocked: Sequence[Sequence[bytes]], ours: list[bytes],
                      theirs: list[bytes]) -> bool:  # fmt: skip
    """Returns whether a correction explains why several clients received other bytes than from Redis 7.0.

    `blocked` holds the requests of the clients that were blocked before the step.
    """
    woken = [each[0].upper() for each in blocked]
    received = b"".join(ours)
    if any(error in received for error in CORRECTED_ERRORS):
        return True
    # Consumers are created earlier, and a blocked stream read is executed again when its key changes.
    if b"xgroup-createconsumer" in received + b"".join(theirs) or {b"XREAD", b"XREADGROUP"} & set(woken):
        return True
    # A blocked pop is executed again too, so it looks at all its keys in their order.
    if any(len({arg for arg in each if arg.startswith(b"{")}) > 1 for each in blocked):
        return True
    # A client's own message, or an invalidation that is redirected to it, follows its reply.
    lines = [[sorted(each.split(b"\r\n")) for each in got] for got in (ours, theirs)]
    return (b"message" in received or b"invalidate" in received) and lines[0] == lines[1]
