"""The TS commands, with the replies and errors of RedisTimeSeries 1.12, and the additions of Redis 8.8."""

from functools import partial

from starling.cluster.commands.timeseries import selecting  # noqa: F401 - it declares the label queries
from starling.cluster.spec.deferred import Family

_SETTINGS = (
    "[RETENTION retention-ms:integer] {encoding}[CHUNK_SIZE chunk-size:integer]"
    " [DUPLICATE_POLICY duplicate-policy] {on_duplicate}"
    "[IGNORE (max-time-diff:integer max-value-diff:double)] [LABELS {{label label-value}}+]"
)
_ENCODING = "[ENCODING encoding={COMPRESSED | UNCOMPRESSED}] "
_OF_NEW_SERIES = _SETTINGS.format(encoding=_ENCODING, on_duplicate="")
RANGE_OPTIONS = (
    "[LATEST] [FILTER_BY_TS filter-timestamp:integer+] [FILTER_BY_VALUE (min-value:double max-value:double)]"
    " [COUNT count:integer] [ALIGN align] [AGGREGATION (aggregators bucket-duration:integer"
    " [BUCKETTIMESTAMP bucket-timestamp] [EMPTY])]"
)
_PER_RULE = "O(M) for each sample, where M is the number of compaction rules."
_PER_SAMPLE = "O(log N + K) where N is the number of samples, and K the number in the range."

family = Family(__name__, group="timeseries", since="8.0.0")
reading = partial(family.command, flags="READONLY", keys="RO ACCESS")
writing = partial(family.command, flags="WRITE DENYOOM", keys="RW ACCESS UPDATE")

writing("settings.ts_create", "TS.CREATE", f"key {_OF_NEW_SERIES}", "Creates an empty time series.")
writing(
    "settings.ts_alter",
    "TS.ALTER",
    "key " + _SETTINGS.format(encoding="", on_duplicate=""),
    "Changes the retention, labels and other settings of a time series.",
)
writing(
    "writes.ts_add",
    "TS.ADD",
    "key timestamp sample-value:double "
    + _SETTINGS.format(encoding=_ENCODING, on_duplicate="[ON_DUPLICATE on-duplicate] "),
    "Adds a sample to a time series, which is created if it is missing.",
    complexity=_PER_RULE,
)
writing(
    "writes.ts_madd",
    "TS.MADD",
    "{key timestamp sample-value:double}+",
    "Adds samples to existing time series.",
    complexity=_PER_RULE,
)
for _name, _change in (("incrby", "plus"), ("decrby", "minus")):
    writing(
        f"writes.ts_{_name}",
        f"TS.{_name.upper()}",
        f"key amount:double [TIMESTAMP timestamp] {_OF_NEW_SERIES}",
        f"Stores the newest value of a time series {_change} an amount as its newest sample.",
        complexity=_PER_RULE,
    )
writing(
    "writes.ts_del",
    "TS.DEL",
    "key from-timestamp to-timestamp",
    "Deletes a range of samples from a time series.",
    flags="WRITE",
    complexity=_PER_SAMPLE,
)
writing(
    "compaction.ts_createrule",
    "TS.CREATERULE",
    "source-key destination-key AGGREGATION aggregator bucket-duration:integer [align-timestamp:integer]",
    "Creates a compaction rule, which aggregates the new samples of one time series into another.",
    flags="WRITE DENYOOM FAST",
    keys="RW ACCESS UPDATE; RW UPDATE",
)
writing(
    "compaction.ts_deleterule",
    "TS.DELETERULE",
    "source-key destination",  # Only the source is a key, so that a rule across slots can be deleted.
    "Deletes a compaction rule.",
    flags="WRITE FAST",
)
reading("reads.ts_get", "TS.GET", "key [LATEST]", "Returns the newest sample of a time series.")
reading(
    "info.ts_info",
    "TS.INFO",
    "key [DEBUG]",
    "Returns the size, settings, labels and rules of a time series.",
    flags="READONLY FAST",
)
for _name, _order in (("range", "oldest"), ("revrange", "newest")):
    reading(
        f"reads.ts_{_name}",
        f"TS.{_name.upper()}",
        f"key from-timestamp to-timestamp {RANGE_OPTIONS}",
        f"Returns a range of samples or aggregated buckets from a time series, {_order} first.",
        complexity=_PER_SAMPLE,
    )
