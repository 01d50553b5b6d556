"""Parses the arguments of FT.SEARCH. query/options.py has those that FT.AGGREGATE takes too."""

from __future__ import annotations

from math import isnan

from starling.cluster.search.collecting.markup import Markup
from starling.cluster.search.collecting.pages import RESULTS_MAX
from starling.cluster.search.query.conditions import circle_of, number_of, range_of
from starling.cluster.search.query.options import QueryOptions, list_after
from starling.cluster.search.query.parser import check_field, parse_query
from starling.cluster.search.query.tree import And, Circle, Nearest, Node, Range
from starling.cluster.search.schema import Schema
from starling.cluster.spec.errors import CommandError

RETURNED_MAX = 1024
FILTERS_MAX = 256

_FLAGS = frozenset(b"NOCONTENT WITHSCORES WITHSORTKEYS WITHPAYLOADS WITHCOUNT WITHOUTCOUNT".split())
_UNSUPPORTED = frozenset(b"EXPLAINSCORE WITHCURSOR".split())
_NO_MARKUP = "Cannot use highlight/summarize because NOOFSETS was specified at index level"
"""Redis's text, with its spelling."""


class SearchRequest:
    def __init__(self, schema: Schema, query: bytes, args: list[bytes]) -> None:
        self.options = QueryOptions()
        self.flags: set[bytes] = set()
        """The options without a value."""
        self.offset, self.count = 0, 10
        self.sort_by: bytes | None = None
        self.is_descending = False
        self.returned: dict[bytes, bytes] | None = None
        """The field or path of each name in a result. None stands for the whole document."""
        self.markup: Markup | None = None
        self._filters: list[Range | Circle] = []
        at = 0
        while at < len(args):
            at = self._take(args, at)
        if "NOHL" in schema.flags and self.markup is not None:
            raise CommandError(_NO_MARKUP)
        self.tree = parse_query(query, schema, self.options)
        if self._filters:
            self.tree = _filtered(self.tree, self._filters, schema)
        if (most := self.options.max_results) is not None and most < RESULTS_MAX:
            self.count = min(self.count, most - self.offset)

    def _take(self, args: list[bytes], at: int) -> int:
        """Consumes an option, and returns the position of the next."""
        option = args[at].upper()
        if option in _FLAGS:
            self.flags.add(option)
            return at + 1
        if option == b"LIMIT":
            self.offset, self.count = _limit(args[at + 1 : at + 3], self.options.max_results)
            return at + 3
        if option == b"SORTBY":
            return self._take_order(args, at + 1)
        if option == b"RETURN":
            names = list_after(args, at)
            self.returned = _returned(names)
            return at + 2 + len(names)
        if option in (b"FILTER", b"GEOFILTER"):
            parse, end = (_range, at + 4) if option == b"FILTER" else (_circle, at + 6)
            self._filters.append(parse(args[at + 1 : end]))
            return end
        if option in (b"HIGHLIGHT", b"SUMMARIZE"):
            self.markup = self.markup or Markup()
            return self.markup.take(args, at)
        if option in _UNSUPPORTED:
            raise CommandError(b"ERR %b is not supported" % option)
        end = self.options.take(args, at)
        if end == at:
            raise CommandError(b"Unknown argument `%.128b` at position %d for <main>" % (args[at], at + 1))
        return end

    def _take_order(self, args: list[bytes], at: int) -> int:
        if self.sort_by is not None:
            raise CommandError("Multiple SORTBY steps are not allowed")
        if at == len(args):
            raise CommandError("Bad SORTBY arguments")
        direction = args[at + 1].upper() if at + 1 < len(args) else b""
        self.sort_by, self.is_descending = args[at], direction == b"DESC"
        return at + 1 + (direction in (b"ASC", b"DESC"))


def _limit(args: list[bytes], most: int | None) -> tuple[int, int]:
    if len(args) < 2:
        raise CommandError("LIMIT requires two arguments")
    if not (args[0].isdigit() and args[1].isdigit()):
        raise CommandError("LIMIT needs two numeric arguments")
    offset, count = float(args[0]), float(args[1])  # int() refuses very long numbers.
    most = RESULTS_MAX if most is None else most
    if count > most or offset > most:
        raise CommandError(f"{'LIMIT' if count > most else 'OFFSET'} exceeds maximum of {most}")
    return int(offset), int(count)


def _returned(args: list[bytes]) -> dict[bytes, bytes]:
    returned: dict[bytes, bytes] = {}
    at = 0
    while at < len(args):
        name_at = at + 2 if at + 1 < len(args) and args[at + 1].upper() == b"AS" else at
        if name_at == len(args):
            raise CommandError("RETURN path AS name - must be accompanied with NAME")
        returned.setdefault(args[name_at], args[at])
        if len(returned) > RETURNED_MAX:
            raise CommandError(f"ERR RETURN takes at most {RETURNED_MAX} fields")
        at = name_at + 1
    return returned


def _range(args: list[bytes]) -> Range:
    if len(args) < 3:
        raise CommandError("FILTER requires 3 arguments")
    return range_of(*args)


def _circle(args: list[bytes]) -> Circle:
    if len(args) < 5:
        raise CommandError("GEOFILTER requires 5 arguments")
    for text, name in zip(args[1:4], ("lon", "lat", "radius"), strict=True):
        if isnan(number_of(text)):
            raise CommandError(f"Bad arguments for <{name}>: Could not convert argument to expected type")
    if args[4].lower() not in (b"m", b"km", b"mi", b"ft"):
        raise CommandError(b"Unknown distance unit %.128b" % args[4])
    return circle_of(args[0], args[1:4], args[4])


def _filtered(tree: Node, filters: list[Range | Circle], schema: Schema) -> Node:
    """Adds the conditions of FILTER and GEOFILTER."""
    if len(filters) > FILTERS_MAX:
        raise CommandError(f"ERR A query takes at most {FILTERS_MAX} FILTER and GEOFILTER options")
    if isinstance(tree, Nearest):
        tree.child = _filtered(tree.child, filters, schema)
        return tree
    for each in filters:
        check_field(schema, each.name, "NUMERIC" if isinstance(each, Range) else "GEO")
    return And([*filters, tree])
