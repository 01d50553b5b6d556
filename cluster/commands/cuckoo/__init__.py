"""The CF commands, with the replies and errors of RedisBloom 2.8."""

from functools import partial

from starling.cluster.spec.deferred import Family

_LOOKUP = "O(k) for each item, where k is the number of sub-filters."
_INSERTION = "O(k + i) for each item, where k is the number of sub-filters and i is MAXITERATIONS."
_PER_BYTE = "O(N) where N is the size of the chunk."
_INSERT = "key [CAPACITY capacity:integer] [NOCREATE] ITEMS item+"

family = Family(__name__, group="cuckoo", since="8.0.0")
reading = partial(family.command, flags="READONLY FAST", keys="RO ACCESS")
looking_up = partial(reading, complexity=_LOOKUP)
writing = partial(family.command, flags="WRITE DENYOOM", keys="RW ACCESS UPDATE")
adding = partial(writing, complexity=_INSERTION)

writing(
    "writes.cf_reserve",
    "CF.RESERVE",
    "key capacity:integer [BUCKETSIZE bucketsize:integer] [MAXITERATIONS maxiterations:integer]"
    " [EXPANSION expansion:integer]",
    "Creates an empty cuckoo filter.",
    acl="FAST -SLOW",
)
adding("writes.cf_add", "CF.ADD", "key item", "Adds an item to a cuckoo filter, which is created if missing.")
adding("writes.cf_addnx", "CF.ADDNX", "key item", "Adds an item to a cuckoo filter unless it seems present.")
adding("writes.cf_insert", "CF.INSERT", _INSERT, "Adds items to a cuckoo filter.")
adding("writes.cf_insertnx", "CF.INSERTNX", _INSERT, "Adds those items to a cuckoo filter that seem absent.")
writing(
    "writes.cf_del",
    "CF.DEL",
    "key item",
    "Deletes one occurrence of an item from a cuckoo filter.",
    flags="WRITE FAST",
    complexity=_LOOKUP,
)
writing(
    "writes.cf_compact",
    "CF.COMPACT",
    "key",
    "Moves the items of a cuckoo filter to its older sub-filters, and frees the emptied ones.",
    flags="WRITE",
    complexity="O(N * k) where N is the size of the filter and k is the number of sub-filters.",
)
looking_up("reads.cf_exists", "CF.EXISTS", "key item", "Returns whether an item may be in a cuckoo filter.")
looking_up(
    "reads.cf_mexists",
    "CF.MEXISTS",
    "key item+",
    "Returns for each item whether it may be in a cuckoo filter.",
)
looking_up("reads.cf_count", "CF.COUNT", "key item", "Estimates how often an item is in a cuckoo filter.")
reading("reads.cf_info", "CF.INFO", "key", "Returns the size and other properties of a cuckoo filter.")
reading("reads.cf_debug", "CF.DEBUG", "key", "Describes a cuckoo filter in one line.")
reading(
    "chunks.cf_scandump",
    "CF.SCANDUMP",
    "key iterator:integer",
    "Returns the next chunk of a cuckoo filter for CF.LOADCHUNK, with its iterator.",
    complexity=_PER_BYTE,
)
writing(
    "chunks.cf_loadchunk",
    "CF.LOADCHUNK",
    "key iterator:integer data",
    "Restores a chunk of a cuckoo filter that CF.SCANDUMP has returned.",
    complexity=_PER_BYTE,
)
