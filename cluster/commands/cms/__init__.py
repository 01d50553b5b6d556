"""The CMS commands, with the replies and errors of RedisBloom 2.8."""

from functools import partial

from starling.cluster.spec.deferred import Family

_PER_ITEM = "O(d) for each item, where d is the depth."
_PER_CELL = "O(N) where N is the width times the depth."

family = Family(__name__, group="cms", since="8.0.0")
reading = partial(family.command, flags="READONLY", keys="RO ACCESS")
writing = partial(family.command, flags="WRITE DENYOOM", keys="RW ACCESS UPDATE")
creating = partial(writing, acl="FAST -SLOW", complexity=_PER_CELL)

creating(
    "handlers.cms_initbydim",
    "CMS.INITBYDIM",
    "key width:integer depth:integer",
    "Creates a count-min sketch with the given dimensions.",
)
creating(
    "handlers.cms_initbyprob",
    "CMS.INITBYPROB",
    "key error:double probability:double",
    "Creates a count-min sketch for an error, and the probability that a count exceeds it.",
)
writing(
    "handlers.cms_incrby",
    "CMS.INCRBY",
    "key {item increment:integer}+",
    "Increases the counts of items in a count-min sketch.",
    complexity=_PER_ITEM,
)
writing(
    "handlers.cms_merge",
    "CMS.MERGE",
    "destination:key numkeys:integer source:key+ [WEIGHTS weight:integer+]",
    "Replaces the counts of a count-min sketch with the weighted sum of other sketches.",
    keys="RW ACCESS UPDATE; RO ACCESS @ index:2 keynum:0,1,1",
    complexity="O(N) for each source, where N is the width times the depth.",
)
reading(
    "handlers.cms_query",
    "CMS.QUERY",
    "key item+",
    "Returns the estimated counts of items in a count-min sketch.",
    complexity=_PER_ITEM,
)
reading(
    "handlers.cms_info",
    "CMS.INFO",
    "key",
    "Returns the width, depth and total count of a count-min sketch.",
    acl="FAST -SLOW",
)
