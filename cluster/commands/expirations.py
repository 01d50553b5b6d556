"""Parses expiry times and the options of SET, GETEX and the EXPIRE family."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Final

from starling.cluster.commands.arguments import integer
from starling.cluster.server.context import Context
from starling.cluster.spec.errors import SYNTAX, CommandError
from starling.cluster.store.values.string import INT64_MAX, INT64_MIN

SECOND_MS: Final = 1000

TIME_UNITS: Final = {
    b"EX": (SECOND_MS, True),
    b"PX": (1, True),
    b"EXAT": (SECOND_MS, False),
    b"PXAT": (1, False),
}
"""Maps each expiry option to (its unit in milliseconds, whether it is relative to now)."""


COMPARISONS: Final = (b"IFEQ", b"IFNE", b"IFDEQ", b"IFDNE")
"""The SET and DELEX conditions that compare the key's value (IFEQ, IFNE) or its digest (IFDEQ, IFDNE) with
an argument.
"""


@dataclass(slots=True)
class StringOptions:
    """The parsed options of SET or GETEX.

    `unit` is EX, PX, EXAT, PXAT or empty, and `time` is its argument. `compared` is the argument of IFEQ,
    IFNE, IFDEQ or IFDNE.
    """

    unit: bytes = b""
    time: bytes = b""
    condition: bytes = b""
    compared: bytes = b""
    get: bool = False
    keep: bool = False
    persist: bool = False

    def expire_ms(self, ctx: Context, command: str) -> int:
        """Returns the expiry in Unix milliseconds, or 0 if none was given. Raises CommandError."""
        if not self.unit:
            return 0
        unit_ms, relative = TIME_UNITS[self.unit]
        return parse_set_expiry(ctx, self.time, command, unit_ms=unit_ms, relative=relative)


def set_options(args: Sequence[bytes]) -> StringOptions:
    """Parses SET's options. Raises CommandError."""
    options = StringOptions()
    rest = iter(args)
    for arg in rest:
        name = arg.upper()
        if name in (b"NX", b"XX") and options.condition in (b"", name):
            options.condition = name
        elif name in COMPARISONS and not options.condition:
            options.condition, options.compared = name, _next_argument(rest)
        elif name == b"GET":
            options.get = True
        elif name == b"KEEPTTL" and not options.unit:
            options.keep = True
        elif not options.keep:
            _parse_time_option(options, name, rest)
        else:
            raise CommandError(SYNTAX)
    return options


def getex_options(args: Sequence[bytes]) -> StringOptions:
    """Parses GETEX's options. Raises CommandError."""
    options = StringOptions()
    rest = iter(args)
    for arg in rest:
        name = arg.upper()
        if name == b"PERSIST" and not options.unit:
            options.persist = True
        elif not options.persist:
            _parse_time_option(options, name, rest)
        else:
            raise CommandError(SYNTAX)
    return options


def _parse_time_option(options: StringOptions, name: bytes, rest: Iterator[bytes]) -> None:
    if name not in TIME_UNITS or options.unit not in (b"", name):
        raise CommandError(SYNTAX)
    options.unit, options.time = name, _next_argument(rest)


def _next_argument(rest: Iterator[bytes]) -> bytes:
    arg = next(rest, None)
    if arg is None:
        raise CommandError(SYNTAX)
    return arg


def parse_set_expiry(ctx: Context, text: bytes, command: str, *, unit_ms: int, relative: bool) -> int:
    """Parses a SET-style expiry, which must be positive, into Unix milliseconds. Raises CommandError."""
    time = integer(text)
    at_ms = time * unit_ms + (ctx.now_ms if relative else 0)
    if time <= 0 or at_ms > INT64_MAX:
        raise _invalid(command)
    return at_ms


def parse_expire_time(ctx: Context, text: bytes, command: str, *, unit_ms: int, relative: bool) -> int:
    """Parses an EXPIRE-style expiry, which may be in the past, into Unix milliseconds. Raises
    CommandError.
    """
    time_ms = integer(text) * unit_ms
    at_ms = time_ms + (ctx.now_ms if relative else 0)
    if time_ms < INT64_MIN or at_ms > INT64_MAX:
        raise _invalid(command)
    return at_ms


def expires_now(ctx: Context, at_ms: int) -> bool:
    """Whether a key that is given the expiry `at_ms` should be deleted immediately.

    This is never true on a replica, which waits for its primary's DEL, or while data is being loaded.
    """
    return at_ms <= ctx.now_ms and ctx.db.deletes_expired


def _invalid(command: str) -> CommandError:
    return CommandError(f"ERR invalid expire time in '{command}' command")
