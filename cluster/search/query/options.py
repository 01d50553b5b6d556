"""The options that FT.SEARCH and FT.AGGREGATE share."""

from __future__ import annotations

import re
from typing import Any

from starling.cluster.search.words import LANGUAGES
from starling.cluster.spec.errors import QUOTED_BYTES_MAX, CommandError
from starling.cluster.spec.search_directives import UNLIMITED
from starling.cluster.store.values.integers import parse_integer

SCORERS = ("BM25STD", "BM25", "TFIDF", "TFIDF.DOCNORM", "DISMAX", "DOCSCORE", "BM25STD.TANH", "HAMMING")
"""The first is the default."""
DIALECT_MAX = 4
LIMITS = b"_LIMITS"
"""An internal first option, with which a node passes on its settings."""
_THREE_NUMBERS = re.compile(rb"\d{1,10} \d{1,10} \d{1,10}")
_ABSENT = b"Expected an argument, but none provided"


class QueryOptions:
    def __init__(self, dialect: int = 1, params: dict[bytes, bytes] | None = None) -> None:
        self.dialect = dialect
        self.params = params or {}
        self.language: str | None = None
        """None stands for the language of the index."""
        self.is_verbatim = self.keeps_stopwords = self.is_in_order = False
        self.scorer = "BM25STD"
        self.timeout_ms: int | None = None
        self.in_keys: list[bytes] | None = None
        self.in_fields: tuple[bytes, ...] | None = None
        self.slop: int | None = None
        self.max_results: int | None = None
        self.min_prefix, self.max_expansions = 1, UNLIMITED
        self.notes: dict[tuple[object, str | bytes], Any] | None = None
        """For FT.EXPLAIN, the parser adds how each part of the tree was written."""

    def take(self, args: list[bytes], at: int) -> int:
        """Reads the option at a position, and returns the next position. Returns `at` for another option."""
        option = args[at].upper()
        if option == b"DIALECT":
            self.dialect = _unsigned(args, at, "Need an argument for DIALECT")
            if not 1 <= self.dialect <= DIALECT_MAX:
                raise CommandError(f"DIALECT requires a non negative integer >=1 and <= {DIALECT_MAX}")
        elif option == b"PARAMS":
            self._set_params(list_after(args, at))
            at += 2 * len(self.params)
        elif option == b"SCORER":
            self.scorer = value_after(args, at)[:QUOTED_BYTES_MAX].decode("latin-1")
            if self.scorer not in SCORERS:
                raise CommandError(f"No such scorer {self.scorer}")
        elif option == b"LANGUAGE":
            self.language = value_after(args, at).lower().decode("latin-1")
            if self.language not in LANGUAGES:
                raise CommandError("No such language")
        elif option == b"TIMEOUT":
            self.timeout_ms = _unsigned(args, at, "Need argument for TIMEOUT")
            if self.timeout_ms < 0:
                raise CommandError("TIMEOUT requires a non negative integer")
        elif option == b"INKEYS":
            self.in_keys = list_after(args, at)
            at += len(self.in_keys)
        elif option == b"INFIELDS":
            names = list_after(args, at)
            self.in_fields = tuple(names) or None
            at += len(names)
        elif option == b"SLOP":
            slop = integer_after(args, at)
            self.slop = slop if slop >= 0 else None
        elif at == 0 and args[0] == LIMITS and _THREE_NUMBERS.fullmatch(value_after(args, 0)):
            self.max_results, self.min_prefix, self.max_expansions = map(int, args[1].split())
        elif option == b"VERBATIM":
            self.is_verbatim = True
            return at + 1
        elif option == b"NOSTOPWORDS":
            self.keeps_stopwords = True
            return at + 1
        elif option == b"INORDER":
            self.is_in_order = True
            return at + 1
        else:
            return at
        return at + 2

    def _set_params(self, pairs: list[bytes]) -> None:
        if self.params:
            raise CommandError("Multiple PARAMS are not allowed. Parameters can be defined only once")
        if not pairs or len(pairs) % 2:
            raise CommandError("Parameters must be specified in PARAM VALUE pairs")
        for at in range(0, len(pairs), 2):
            if pairs[at] in self.params:
                raise CommandError(b"Duplicate parameter `%s`" % pairs[at][:QUOTED_BYTES_MAX])
            self.params[pairs[at]] = pairs[at + 1]


def value_after(args: list[bytes], at: int) -> bytes:
    """Returns the argument of the option whose name is at a position."""
    if at + 1 == len(args):
        raise _bad_arguments(args[at], _ABSENT)
    return args[at + 1]


def integer_after(args: list[bytes], at: int) -> int:
    text = value_after(args, at)
    try:
        return parse_integer(text)
    except ValueError:
        raise _bad_arguments(args[at], b"Could not convert argument to expected type") from None


def list_after(args: list[bytes], at: int) -> list[bytes]:
    """Returns the items of an option of the form `NAME count item...`."""
    count = integer_after(args, at)
    if count < 0:
        raise _bad_arguments(args[at], b"Value is outside acceptable bounds")
    if at + 2 + count > len(args):
        raise _bad_arguments(args[at], _ABSENT)
    return args[at + 2 : at + 2 + count]


def _unsigned(args: list[bytes], at: int, if_absent: str) -> int:
    """Returns a negative number for an invalid argument."""
    if at + 1 == len(args):
        raise CommandError(if_absent)
    try:
        return parse_integer(args[at + 1])
    except ValueError:
        return -1


def _bad_arguments(name: bytes, reason: bytes) -> CommandError:
    return CommandError(b"Bad arguments for %s: %s" % (name.upper(), reason))
