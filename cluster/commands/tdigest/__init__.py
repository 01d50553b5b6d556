"""The TDIGEST commands, with the replies and errors of RedisBloom 2.8."""

from functools import partial

from starling.cluster.spec.deferred import Family

_PER_ARGUMENT = "O(log C) for each argument, where C is the compression, and O(C log C) once after a write."

family = Family(__name__, group="tdigest", since="8.0.0")
reading = partial(family.command, flags="READONLY FAST", keys="RO ACCESS", complexity=_PER_ARGUMENT)
writing = partial(family.command, flags="WRITE DENYOOM FAST", keys="RW UPDATE")

writing(
    "writes.create",
    "TDIGEST.CREATE",
    "key [COMPRESSION compression:integer]",
    "Creates an empty t-digest.",
    keys="RW INSERT",
)
writing("writes.reset", "TDIGEST.RESET", "key", "Removes all observations from a t-digest.")
writing(
    "writes.add",
    "TDIGEST.ADD",
    "key value:double+",
    "Adds observations to a t-digest.",
    flags="WRITE DENYOOM",
    complexity="O(log C) amortized for each value, where C is the compression.",
)
writing(
    "writes.merge",
    "TDIGEST.MERGE",
    "destination:key numkeys:integer source:key+ [COMPRESSION compression:integer] [OVERRIDE]",
    "Merges t-digests into one, which is created if it is missing.",
    flags="WRITE DENYOOM MOVABLEKEYS",
    keys="RW ACCESS UPDATE; RO ACCESS @ index:2 keynum:0,1,1",
    complexity="O(C log C) for each t-digest, where C is the compression.",
)
_SORTED = "O(1), and O(C log C) once after a write, where C is the compression."
reading("reads.minimum", "TDIGEST.MIN", "key", "Returns a t-digest's smallest value.", complexity=_SORTED)
reading("reads.maximum", "TDIGEST.MAX", "key", "Returns a t-digest's largest value.", complexity=_SORTED)
reading(
    "reads.quantiles",
    "TDIGEST.QUANTILE",
    "key quantile:double+",
    "Estimates for each fraction the value below which that share of the observations lies.",
)
reading(
    "reads.cdfs",
    "TDIGEST.CDF",
    "key value:double+",
    "Estimates for each value the fraction of smaller observations, plus half of the equal ones.",
)
reading(
    "reads.ranks",
    "TDIGEST.RANK",
    "key value:double+",
    "Estimates for each value the number of smaller observations, plus half of the equal ones.",
)
reading(
    "reads.reverse_ranks",
    "TDIGEST.REVRANK",
    "key value:double+",
    "Estimates for each value the number of larger observations, plus half of the equal ones.",
)
reading(
    "reads.by_rank",
    "TDIGEST.BYRANK",
    "key rank:integer+",
    "Estimates the value at each rank, where the smallest has rank 0.",
)
reading(
    "reads.by_reverse_rank",
    "TDIGEST.BYREVRANK",
    "key reverse_rank:integer+",
    "Estimates the value at each rank, where the largest has rank 0.",
)
reading(
    "reads.mean",
    "TDIGEST.TRIMMED_MEAN",
    "key low_cut_quantile:double high_cut_quantile:double",
    "Estimates the mean of the observations between two quantiles.",
    flags="READONLY",
    complexity="O(C) where C is the compression, and O(C log C) once after a write.",
)
reading(
    "reads.info",
    "TDIGEST.INFO",
    "key",
    "Returns the compression, the number of observations and other properties of a t-digest.",
    complexity="O(1)",
)
