"""Parses label queries, with the errors of RedisTimeSeries in its order."""

from __future__ import annotations

from typing import Any, Final

from starling.cluster.commands.timeseries.access import find, wrong_arity
from starling.cluster.commands.timeseries.queries import parse_query
from starling.cluster.commands.timeseries.selecting.filters import Filter, parse_filters
from starling.cluster.commands.tokens import is_option
from starling.cluster.server.context import Context
from starling.cluster.spec.errors import CommandError
from starling.cluster.store.timeseries.aggregators import CODES
from starling.cluster.store.timeseries.label_index import Labels
from starling.cluster.store.timeseries.reader import Query

_SELECTED_MAX: Final = 50
_END_OF_SELECTED: Final = frozenset(
    b"withlabels aggregation limit groupby reduce filter filter_by_value filter_by_ts count".split()
)
_NO_REDUCERS: Final = (b"first", b"last", b"twa")


class Request:
    def __init__(self) -> None:
        self.filters: list[Filter] = []
        self.reads_samples = self.latest = self.with_labels = False
        self.query: Query | None = None
        """Only TS.MRANGE and TS.MREVRANGE have one."""
        self.selected: tuple[bytes, ...] = ()
        self.group_label: bytes | None = None
        self.reducer = b""

    def shown(self, labels: Labels) -> tuple[Any, ...]:
        """Returns the labels for a reply, with None as the value of a missing one."""
        if not self.selected:
            return labels if self.with_labels else ()
        found: list[bytes | None] = []
        for name in self.selected:
            at = position_of(labels, name)
            if at < 0:
                at = _position_in_any_case(labels, name.lower())
            found += (name, None) if at < 0 else labels[at : at + 2]
        return tuple(found)


def position_of(labels: Labels, name: bytes) -> int:
    for at in range(0, len(labels), 2):
        if labels[at] == name:
            return at
    return -1


def _position_in_any_case(labels: Labels, name: bytes) -> int:
    for at in range(0, len(labels), 2):
        if len(labels[at]) == len(name) and labels[at].lower() == name:
            return at
    return -1


def parse_keys(args: tuple[bytes, ...]) -> Request:
    request = Request()
    request.filters = parse_filters(args)
    return request


def parse_last(ctx: Context, args: tuple[bytes, ...]) -> Request:
    request, end = Request(), find(args, b"filter")
    if not end:
        raise wrong_arity(ctx)
    _parse_shown(request, args[:end])
    request.filters = parse_filters(args[end:])
    request.reads_samples, request.latest = True, 0 < find(args, b"latest") < end
    return request


def parse_ranges(ctx: Context, args: tuple[bytes, ...], reverse: bool) -> Request:
    request, start, end = Request(), find(args, b"filter"), find(args, b"groupby")
    # FILTER itself is included, since it is what an option with too few arguments fails on.
    query = parse_query(ctx, args[: max(start, 2)] if start else args, reverse)
    request.reads_samples, request.query = True, query
    request.latest = query.latest
    if not start:
        raise CommandError("ERR TSDB: missing FILTER argument")
    _parse_shown(request, args[:start])
    if 0 < end < start:
        raise CommandError("ERR TSDB: GROUPBY should always come after filter")
    texts = args[start : end - 1] if end else args[start:]
    if not texts:
        raise CommandError("ERR TSDB: missing labels for filter argument")
    request.filters = parse_filters(texts)
    if end:
        if len(args) != end + 3 or not is_option(args[end + 1], b"reduce"):
            raise wrong_arity(ctx)
        request.group_label, request.reducer = args[end], args[end + 2].lower()
        if request.reducer not in CODES or request.reducer in _NO_REDUCERS:
            raise CommandError("ERR TSDB: Invalid reducer type")
        if query.width > 1:
            raise CommandError("ERR TSDB: GROUPBY is not allowed when multiple aggregators are specified")
    return request


def _parse_shown(request: Request, args: tuple[bytes, ...]) -> None:
    request.with_labels, start = find(args, b"withlabels") > 0, find(args, b"selected_labels")
    if not start:
        return
    if request.with_labels:
        raise CommandError("ERR TSDB: cannot accept WITHLABELS and SELECT_LABELS together")
    end = start
    while end < len(args) and not _ends_selected(args, end):
        end += 1
    if end == start:
        raise CommandError("ERR TSDB: SELECT_LABELS should have at least 1 parameter")
    if end - start > _SELECTED_MAX:
        raise CommandError("ERR TSDB: reached max size for SELECT_LABELS")
    request.selected = args[start:end]


def _ends_selected(args: tuple[bytes, ...], at: int) -> bool:
    """RedisTimeSeries would take ALIGN and its argument for labels, although the syntax puts them here."""
    if is_option(args[at], b"align"):
        return at + 2 < len(args) and is_option(args[at + 2], b"aggregation")
    return args[at].lower() in _END_OF_SELECTED
