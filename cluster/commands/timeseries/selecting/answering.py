"""Builds the reply to a label query from the series that one node or all shards have found."""

from __future__ import annotations

from starling.cluster.commands.timeseries.replies import add_labels, add_rows, add_sample
from starling.cluster.commands.timeseries.selecting.collecting import Found
from starling.cluster.commands.timeseries.selecting.merging import Merger
from starling.cluster.commands.timeseries.selecting.request import Request
from starling.cluster.search.budget import Budget
from starling.cluster.search.steps import RUN, Steps, sorted_in_steps
from starling.cluster.store.timeseries.aggregators import CODES, NAMES
from starling.cluster.store.timeseries.buckets import reduce_rows
from starling.protocol.resp.builder import ReplyBuilder
from starling.protocol.resp.types import Reply

_SORTED_AT_ONCE = RUN
_ROW_BYTES = 16
_REPLY_BYTES_PER_BYTE = 4
"""A sample takes up to 50 bytes in RESP, and the reply's buffer has room to grow."""
_BYTES_PER_WORK = 128


class Writer:
    """It empties `found` on its way, which would otherwise be freed in one long step."""

    def __init__(self, request: Request, found: Found, out: ReplyBuilder, budget: Budget) -> None:
        self._request, self._found, self._out, self._budget = request, found, out, budget
        self._keys: list[bytes] | None = None
        self._at = 0

    def try_at_once(self) -> bool:
        """Returns whether one step has completed the reply. If not, run() continues it."""
        if len(self._found) > _SORTED_AT_ONCE or self._request.group_label is not None:
            return False
        keys = self._keys = sorted(self._found)
        self._begin(len(keys))
        return self._add_some(keys)

    def run(self) -> Steps[Reply]:
        if self._keys is None:
            self._keys = yield from sorted_in_steps(list(self._found))
            if self._request.group_label is not None:
                yield from self._add_groups(self._keys)
                return self._out.finish()
            self._begin(len(self._keys))
        while not self._add_some(self._keys):
            yield
        return self._out.finish()

    def _begin(self, count: int) -> None:
        if not self._request.reads_samples:
            self._out.set(count)
        elif self._out.is_resp3:
            self._out.map(count)
        else:
            self._out.array(count)

    def _add_some(self, keys: list[bytes]) -> bool:
        """Does one step, and returns whether it was the last."""
        while self._at < len(keys):
            key = keys[self._at]
            self._at += 1
            series, size_bytes = self._found.pop(key), len(key)
            if series is None:
                self._out.bulk(key)
            else:
                size_bytes += self._add_series(key, series[0], series[1])
            if self._is_step_over(size_bytes):
                break
        return self._at == len(keys)

    def _is_step_over(self, size_bytes: int) -> bool:
        self._budget.hold_result(_REPLY_BYTES_PER_BYTE * size_bytes)
        return self._budget.should_yield(1 + size_bytes // _BYTES_PER_WORK)

    def _add_series(self, key: bytes, labels: tuple[bytes, ...], rows: bytes) -> int:
        out, query = self._out, self._request.query
        size_bytes = len(rows) + self._add_head(key, labels, 0 if query is None else 1)
        if query is None:
            add_sample(out, rows)
            return size_bytes
        if out.is_resp3:
            self._add_list(b"aggregators", [NAMES[code] for code in query.aggregators])
        add_rows(out, rows, query.width)
        return size_bytes

    def _add_head(self, name: bytes, labels: tuple[bytes, ...], lists: int) -> int:
        """Returns about its size. In RESP3, so many `lists` come before the samples."""
        if self._out.is_resp3:
            self._out.bulk(name)
            self._out.array(2 + lists)
        else:
            self._out.array(3)
            self._out.bulk(name)
        add_labels(self._out, labels)
        size_bytes = _ROW_BYTES
        for text in labels:
            size_bytes += 4 + (len(text) if text else 0)
        return size_bytes

    def _add_list(self, name: bytes, items: list[bytes]) -> None:
        self._out.map(1)
        self._out.bulk(name)
        self._out.array(len(items))
        for item in items:
            self._out.bulk(item)

    def _add_groups(self, keys: list[bytes]) -> Steps[None]:
        groups: dict[tuple[bytes, bytes], list[bytes]] = {}
        for key in keys:
            groups.setdefault(self._found[key][0], []).append(key)
            if self._budget.should_yield(1):
                yield
        self._begin(len(groups))
        for label in (yield from sorted_in_steps(list(groups))):
            sources = groups.pop(label)
            rows = yield from self._reduce(sources)
            if self._is_step_over(self._add_group(label, sources, rows)):
                yield

    def _reduce(self, sources: list[bytes]) -> Steps[bytearray]:
        query, code = self._request.query, CODES[self._request.reducer]
        assert query is not None
        joined, ends, reduced = bytearray(), [], bytearray()
        for key in sources:
            rows = self._found.pop(key)[1]
            joined += rows
            ends.append(len(joined) // 8)
            if self._budget.should_yield(1 + len(rows) // (16 * _BYTES_PER_WORK)):
                yield
        merger = Merger(joined, ends, query.reverse)
        while len(reduced) // _ROW_BYTES < query.count and (batch := merger.next_batch()):
            reduced += reduce_rows(batch, code)
            if self._budget.should_yield(len(batch) // _BYTES_PER_WORK):
                yield
        return reduced[: _ROW_BYTES * query.count] if len(reduced) // _ROW_BYTES > query.count else reduced

    def _add_group(self, label: tuple[bytes, bytes], sources: list[bytes], rows: bytearray) -> int:
        request, out, listed = self._request, self._out, b",".join(sources)
        labels = (*label, b"__reducer__", request.reducer, b"__source__", listed)
        shown = label if out.is_resp3 and request.with_labels else request.shown(labels)
        size_bytes = len(rows) + len(listed) + self._add_head(b"=".join(label), shown, 2)
        if out.is_resp3:
            self._add_list(b"reducers", [request.reducer])
            self._add_list(b"sources", sources)
        add_rows(out, rows, 1)
        return size_bytes
