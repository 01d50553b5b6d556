"""The BF commands, with the replies and errors of RedisBloom 2.8."""

from functools import partial

from starling.cluster.spec.deferred import Family

_PER_ITEM = "O(k) for each item and sub-filter, where k is the number of hashes."
_PER_BYTE = "O(N) where N is the size of the chunk."

family = Family(__name__, group="bloom", since="8.0.0")
reading = partial(family.command, flags="READONLY FAST", keys="RO ACCESS")
writing = partial(family.command, flags="WRITE DENYOOM", keys="RW ACCESS UPDATE")

writing(
    "writes.bf_reserve",
    "BF.RESERVE",
    "key error_rate:double capacity:integer [EXPANSION expansion:integer] [NONSCALING]",
    "Creates an empty Bloom filter.",
)
writing(
    "writes.bf_add",
    "BF.ADD",
    "key item",
    "Adds an item to a Bloom filter, which is created if it is missing.",
    complexity=_PER_ITEM,
)
writing(
    "writes.bf_madd",
    "BF.MADD",
    "key item+",
    "Adds items to a Bloom filter, which is created if it is missing.",
    complexity=_PER_ITEM,
)
writing(
    "writes.bf_insert",
    "BF.INSERT",
    "key [CAPACITY capacity:integer] [ERROR error_rate:double] [EXPANSION expansion:integer] [NOCREATE]"
    " [NONSCALING] ITEMS item+",
    "Adds items to a Bloom filter. The options apply if it has to be created.",
    complexity=_PER_ITEM,
)
reading(
    "reads.bf_exists",
    "BF.EXISTS",
    "key item",
    "Returns whether an item may have been added to a Bloom filter.",
    complexity=_PER_ITEM,
)
reading(
    "reads.bf_mexists",
    "BF.MEXISTS",
    "key item+",
    "Returns for each item whether it may have been added to a Bloom filter.",
    complexity=_PER_ITEM,
)
reading(
    "reads.bf_card",
    "BF.CARD",
    "key",
    "Returns the number of items that were new when they were added to a Bloom filter.",
)
reading(
    "reads.bf_info",
    "BF.INFO",
    "key [field={CAPACITY | SIZE | FILTERS | ITEMS | EXPANSION}]",
    "Returns the capacity, size and other properties of a Bloom filter.",
)
reading("reads.bf_debug", "BF.DEBUG", "key", "Describes the sub-filters of a Bloom filter.")
reading(
    "chunks.bf_scandump",
    "BF.SCANDUMP",
    "key iterator:integer",
    "Returns the next chunk of a Bloom filter for BF.LOADCHUNK, with its iterator.",
    complexity=_PER_BYTE,
)
writing(
    "chunks.bf_loadchunk",
    "BF.LOADCHUNK",
    "key iterator:integer data",
    "Restores a chunk of a Bloom filter that BF.SCANDUMP has returned.",
    complexity=_PER_BYTE,
)
