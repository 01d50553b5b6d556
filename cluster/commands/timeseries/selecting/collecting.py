"""Reads the matching series of this node, in steps.

Other clients run between the steps. So the index reports the keys that come, go or change their labels
meanwhile, and those are read again. The result has exactly the series that match at its end, although
their samples may be from earlier steps.
"""

from __future__ import annotations

from typing import Any, Final

from starling.cluster.commands.timeseries.reads import last_sample, select
from starling.cluster.commands.timeseries.selecting.filters import candidates, matches_all
from starling.cluster.commands.timeseries.selecting.request import Request, position_of
from starling.cluster.search.budget import Budget
from starling.cluster.search.steps import Steps
from starling.cluster.server.acl_errors import log_key_denial
from starling.cluster.server.context import Context
from starling.cluster.session.acl.selector import READ
from starling.cluster.spec.errors import CommandError
from starling.cluster.store.timeseries.label_index import LabelIndex, Labels
from starling.cluster.store.timeseries.series import TimeSeries
from starling.protocol.keyslot import key_slot

Found = dict[bytes, Any]
"""For each key, its labels and its rows of samples, or None if the request reads none.

The labels are those to show. With GROUPBY, they are the name and value of the group's label.
"""

NO_PERMISSION: Final = (
    "NOPERM TSDB: current user doesn't have read permission to one or more keys that match the specified "
    "filter"
)
_PAUSING_PASSES = 3
"""The pass after these has no pauses, so that constant changes cannot keep a query from ending."""
_SERIES_BYTES = 300
_CANDIDATE_BYTES = 16
_ROW_BYTES_PER_WORK = 64


class Collector:
    """A shard sets `slots` and `skipped` before it runs this."""

    def __init__(self, ctx: Context, request: Request, budget: Budget) -> None:
        self._ctx, self._database, self._request, self._budget = ctx, ctx.db, request, budget
        self.slots: bytes | None = None
        """A bit for each slot whose keys count. By default, those of all slots do that are not hidden."""
        self.skipped: frozenset[bytes] | None = None
        self.found: Found = {}
        self._index: LabelIndex | None = None
        self._keys: list[bytes] = []
        self._at = self._passes = 0
        self._changed: dict[bytes, None] = {}
        """The keys for the next pass. `_keys` has those of this one, and `_at` the position in them."""
        self._selectors: list[Any] | None = None
        """Those of the client's ACL selectors that allow the request, unless it may read every key."""
        user = ctx.client.restricted_user
        if user is not None and request.reads_samples:
            spec = ctx.server.runner.lookup(ctx.argv)
            self._selectors = [
                each for each in user.selectors if spec and each.permits_request(spec, ctx.argv)
            ]

    def run(self) -> Steps[None]:
        """Does the remaining steps."""
        try:
            while not self.step():
                yield
        finally:
            self._stop_watching()

    def step(self) -> bool:
        """Returns whether `found` is complete. If it is not, run() must follow."""
        index: Any = self._database.indexes.get(TimeSeries)
        if index is not self._index:  # This is the first step, or the database was flushed or swapped.
            self._begin(index)
        while self._index is not None:
            self._visit_some(self._index, self._keys)
            if self._at == len(self._keys):
                if not self._changed:
                    break
                self._keys, self._at, self._passes = list(self._changed), 0, self._passes + 1
                self._changed.clear()
            elif self._passes < _PAUSING_PASSES:
                self._index.watchers[self] = self._changed
                return False
        return True

    def _begin(self, index: LabelIndex | None) -> None:
        if self._index is not None:
            self._stop_watching()
            self.found.clear()
            self._changed.clear()
            self._budget.close()
        self._index, self._at = index, 0
        self._keys = [] if index is None else candidates(self._request.filters, index)
        self._budget.hold(_CANDIDATE_BYTES * len(self._keys))

    def _stop_watching(self) -> None:
        if self._index is not None:
            self._index.watchers.pop(self, None)

    def _visit_some(self, index: LabelIndex, keys: list[bytes]) -> None:
        filters = self._request.filters
        while self._at < len(keys):
            key, work = keys[self._at], len(filters)
            self._at += 1
            labels = index.labels.get(key)
            if labels is not None and matches_all(filters, labels) and self._is_visible(key):
                work += self._read(key, labels)
            else:
                self.found.pop(key, None)
            if self._budget.should_yield(work):
                break

    def _is_visible(self, key: bytes) -> bool:
        slots = self.slots
        if slots is not None:
            slot = key_slot(key)
            if not slots[slot >> 3] >> (slot & 7) & 1 or (self.skipped is not None and key in self.skipped):
                return False
        elif self._database.hidden_slots and key_slot(key) in self._database.hidden_slots:
            return False
        return self._database.exists(key)

    def _read(self, key: bytes, labels: Labels) -> int:
        """Adds a series, and returns about how many microseconds that took."""
        request = self._request
        self._budget.hold(_SERIES_BYTES)
        if not request.reads_samples:
            self.found[key] = None
            return 0
        if self._selectors is not None:
            self._check_access(key)
        if request.group_label is None:
            shown = request.shown(labels)
        elif (at := position_of(labels, request.group_label)) >= 0:
            shown = labels[at : at + 2]
        else:
            self.found.pop(key, None)
            return 0
        value: Any = self._database.get(key)
        series = value.root
        latest = request.latest and not self._has_expired(series.source)
        if request.query is None:
            rows, work = last_sample(self._ctx, series, latest), 1
        else:
            request.query.latest = latest
            rows = select(self._ctx, series, request.query)
            # An aggregation may have read the whole series for a few rows.
            work = len(rows) // _ROW_BYTES_PER_WORK + len(series.chunks)
        self.found[key] = shown, rows
        self._budget.hold(len(rows) + _CANDIDATE_BYTES * len(request.selected))
        return work

    def _has_expired(self, key: bytes | None) -> bool:
        """A lookup would delete such a key, but a step between requests must not write."""
        return key is not None and self._database.stored(key) is not None and not self._database.exists(key)

    def _check_access(self, key: bytes) -> None:
        for each in self._selectors or ():
            if each.permits_key(key, READ):
                return
        log_key_denial(self._ctx, key)
        raise CommandError(NO_PERMISSION)
