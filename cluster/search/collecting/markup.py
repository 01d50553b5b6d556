"""Parses the HIGHLIGHT and SUMMARIZE options of FT.SEARCH."""

from __future__ import annotations

from typing import NamedTuple, TypeAlias

from starling.cluster.search.query.options import integer_after, list_after, value_after
from starling.cluster.spec.errors import CommandError

FIELDS_MAX = 1024
FRAGMENTS_MAX = 65_535
_NUMBER_MAX = (1 << 32) - 1

Tags: TypeAlias = tuple[bytes, bytes]


class Summary(NamedTuple):
    fragments: int = 3
    words: int = 20
    separator: bytes = b"... "


class Markup:
    """Settings are kept by field name. None stands for an option without FIELDS."""

    def __init__(self) -> None:
        self.tags: dict[bytes | None, Tags] = {}
        self.summaries: dict[bytes | None, Summary] = {}
        self.names: dict[bytes, int] = {}
        """The position of each name among those of all FIELDS."""

    def take(self, args: list[bytes], at: int) -> int:
        """Consumes one of the two options, and returns the position of the next."""
        option, at = args[at].upper(), at + 1
        try:
            names = list_after(args, at) if _keyword(args, at) == b"FIELDS" else None
            at += 0 if names is None else 2 + len(names)
            if option == b"HIGHLIGHT":
                tags, at = _tags(args, at)
            else:
                summary, at = _summary(args, at)
        except CommandError:
            raise CommandError(b"Bad arguments for " + option) from None
        for name in names or (None,):
            if name is not None and self.names.setdefault(name, len(self.names)) == FIELDS_MAX:
                raise CommandError(f"ERR HIGHLIGHT and SUMMARIZE take at most {FIELDS_MAX} fields")
            if option == b"HIGHLIGHT":
                self.tags[name] = tags
            else:
                self.summaries[name] = summary
        return at


def _keyword(args: list[bytes], at: int) -> bytes:
    return args[at].upper() if at < len(args) else b""


def _tags(args: list[bytes], at: int) -> tuple[Tags, int]:
    tags = b"<b>", b"</b>"
    while _keyword(args, at) == b"TAGS":
        tags, at = (value_after(args, at), value_after(args, at + 1)), at + 3
    return tags, at


def _summary(args: list[bytes], at: int) -> tuple[Summary, int]:
    fragments, words, separator = Summary()
    while (keyword := _keyword(args, at)) in (b"FRAGS", b"LEN", b"SEPARATOR"):
        if keyword == b"SEPARATOR":
            separator = value_after(args, at)
        elif not 0 <= (number := integer_after(args, at)) <= _NUMBER_MAX:
            raise CommandError("Out of range")
        elif keyword == b"FRAGS":
            fragments = min(number, FRAGMENTS_MAX)
        else:
            words = number
        at += 2
    return Summary(fragments, words, separator), at
