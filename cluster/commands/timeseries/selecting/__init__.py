"""The TS commands that select series by their labels."""

from functools import partial

from starling.cluster.spec.deferred import Family

_LABELS = "[labels={WITHLABELS | SELECTED_LABELS label+}]"
_RANGE = (
    "fromTimestamp toTimestamp [LATEST] [FILTER_BY_TS timestamp:integer+]"
    f" [FILTER_BY_VALUE min:double max:double] {_LABELS} [COUNT count:integer] [ALIGN align]"
    " [AGGREGATION aggregators bucketDuration:integer] [BUCKETTIMESTAMP bt] [EMPTY] FILTER filterExpr+"
    " [GROUPBY groupLabel REDUCE reducer]"
)
_PER_SERIES = "O(N) where N is the number of series that match the most selective filter."
_PER_SAMPLE = "O(N) where N is the number of samples in the range of all matching series."

family = Family(__name__, group="timeseries", since="8.0.0", flags="READONLY SELECTS_KEYS")
ranging = partial(family.command, complexity=_PER_SAMPLE, arity=-4)

ranging("handlers.ts_mrange", "TS.MRANGE", _RANGE, "Returns a range of each series that matches the filters.")
ranging(
    "handlers.ts_mrevrange",
    "TS.MREVRANGE",
    _RANGE,
    "Returns a range of each series that matches the filters, from the newest sample to the oldest.",
)
family.command(
    "handlers.ts_mget",
    "TS.MGET",
    f"[LATEST] {_LABELS} FILTER filterExpr+",
    "Returns the newest sample of each series that matches the filters.",
    complexity=_PER_SERIES,
)
family.command(
    "handlers.ts_queryindex",
    "TS.QUERYINDEX",
    "filterExpr+",
    "Returns the keys of the series that match the filters.",
    complexity=_PER_SERIES,
)
