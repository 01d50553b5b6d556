"""Strings that are replaced or removed only while they have a certain value, told by itself or by its digest.

The digest is XXH3 of 64 bits, so that a client need not send, or keep, a long value only to name it.

Source: https://redis.io/docs/latest/commands/digest/ and delex/, https://valkey.io/commands/delifeq/
"""

from __future__ import annotations

from typing import Final

import xxhash

from starling.cluster.commands.collections import wrong_arity
from starling.cluster.commands.expirations import COMPARISONS
from starling.cluster.server.context import Context
from starling.cluster.spec.command import command
from starling.cluster.spec.errors import WRONG_TYPE, CommandError
from starling.protocol.resp.types import Reply

_DIGITS: Final = 16


def compare(condition: bytes, wanted: bytes, value: bytes | bytearray) -> bool:
    """Whether a string meets one of COMPARISONS. Raises CommandError for what can be no digest."""
    if condition in (b"IFEQ", b"IFNE"):
        return (value == wanted) == (condition == b"IFEQ")
    if len(wanted) != _DIGITS:
        raise CommandError("ERR must be exactly 16 hexadecimal characters")
    return (_digest(value) == wanted.lower()) == (condition == b"IFDEQ")


def _digest(value: bytes | bytearray) -> bytes:
    return xxhash.xxh3_64_hexdigest(value).encode()


@command("DIGEST", "key", group="string", since="8.4.0", flags="READONLY FAST", keys="RO ACCESS",
         complexity="O(N) for a string of N bytes")  # fmt: skip
def digest(ctx: Context, key: bytes) -> Reply:
    """The digest of a string value, as the options IFDEQ and IFDNE of SET and DELEX take it."""
    value = ctx.db.string(key)
    return None if value is None else _digest(value)


@command("DELEX",
         "key condition=[IFEQ ifeq-value | IFNE ifne-value | IFDEQ ifdeq-digest | IFDNE ifdne-digest]",
         group="string", since="8.4.0", flags="WRITE FAST", keys="RW DELETE VARIABLE_FLAGS",
         key_flags=lambda argv: "RW ACCESS DELETE" if len(argv) > 2 else "RW DELETE",
         complexity="O(1), with IFDEQ and IFDNE O(N) for a string of N bytes")  # fmt: skip
def delex(ctx: Context, key: bytes, *words: bytes) -> Reply:
    """Removes a key if its string value, or the digest of it, is the given one, or is not."""
    if len(words) not in (0, 2):
        raise wrong_arity("delex")
    entry = ctx.db.lookup_for_write(key)
    if entry is None:
        return 0
    if words:
        if not isinstance(entry.value, (bytes, bytearray)):
            raise CommandError("ERR Key should be of string type if conditions are specified")
        condition = words[0].upper()
        if condition not in COMPARISONS:
            raise CommandError("ERR Invalid condition. Use IFEQ, IFNE, IFDEQ, or IFDNE")
        if not compare(condition, words[1], entry.value):
            return 0
    ctx.remove(key)
    return 1


@command("DELIFEQ", "key value", group="string", since="9.0.0", flags="WRITE FAST",
         keys="RW ACCESS DELETE")  # fmt: skip
def delifeq(ctx: Context, key: bytes, value: bytes) -> Reply:
    """Removes a key if it has the given string value: what the holder of a lock does."""
    entry = ctx.db.lookup_for_write(key)
    if entry is None:
        return 0
    if not isinstance(entry.value, (bytes, bytearray)):
        raise CommandError(WRONG_TYPE)
    if entry.value != value:
        return 0
    ctx.remove(key)
    return 1
