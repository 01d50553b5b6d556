"""The TOPK commands, with the replies and errors of RedisBloom 2.8."""

from functools import partial

from starling.cluster.spec.deferred import Family

_PER_ITEM = "O(k + d) for each item, where d is the depth."

family = Family(__name__, group="topk", since="8.0.0", complexity=_PER_ITEM)
reading = partial(family.command, flags="READONLY", keys="RO ACCESS")
writing = partial(family.command, flags="WRITE DENYOOM", keys="RW ACCESS UPDATE")

writing(
    "handlers.topk_reserve",
    "TOPK.RESERVE",
    "key topk:integer [width:integer depth:integer decay:double]",
    "Creates a top-k sketch, which tracks the most frequent items.",
    acl="FAST -SLOW",
    complexity="O(k + N) where N is the width times the depth.",
)
writing(
    "handlers.topk_add",
    "TOPK.ADD",
    "key item+",
    "Counts items in a top-k sketch, and returns those that they push out of its list.",
)
writing(
    "handlers.topk_incrby",
    "TOPK.INCRBY",
    "key {item increment:integer}+",
    "Increases the counts of items in a top-k sketch, and returns those that they push out of its list.",
)
reading(
    "handlers.topk_query",
    "TOPK.QUERY",
    "key item+",
    "Returns for each item whether it is in the list of a top-k sketch.",
)
reading(
    "handlers.topk_count",
    "TOPK.COUNT",
    "key item+",
    "Returns the estimated counts of items in a top-k sketch.",
)
reading(
    "handlers.topk_list",
    "TOPK.LIST",
    "key [WITHCOUNT]",
    "Returns the most frequent items of a top-k sketch.",
    complexity="O(k log k)",
)
reading(
    "handlers.topk_info",
    "TOPK.INFO",
    "key",
    "Returns the parameters of a top-k sketch.",
    acl="FAST -SLOW",
    complexity="O(1)",
)
