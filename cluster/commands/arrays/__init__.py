"""The AR commands, with the replies and errors of Redis 8.8."""

from functools import partial

from starling.cluster.spec.deferred import Family

_RANGE = "key start:integer end:integer"
_PER_VALUE = "O(N) where N is the number of values."
_PER_INDEX = "O(N) where N is the number of indexes."
_PER_ELEMENT = "O(N) where N is the number of elements in the range, however wide that is."

family = Family(__name__, group="array", since="8.8.0")
reading = partial(family.command, flags="READONLY FAST", keys="RO ACCESS")
scanning = partial(reading, flags="READONLY", complexity=_PER_ELEMENT)
writing = partial(family.command, flags="WRITE DENYOOM FAST", keys="RW UPDATE", complexity=_PER_VALUE)

writing("writes.arset", "ARSET", "key index:integer value+", "Sets consecutive elements of an array.")
writing("writes.armset", "ARMSET", "key data={index:integer value}+", "Sets array elements at any indexes.")
writing("writes.arinsert", "ARINSERT", "key value+", "Sets the elements at an array's insert cursor.")
writing(
    "writes.arring",
    "ARRING",
    "key size:integer value+",
    "Adds values to an array that wraps around at the given size.",
    flags="WRITE DENYOOM",
    complexity="O(N) where N is the number of values, plus that of the elements if the size changes.",
)
writing(
    "writes.arseek",
    "ARSEEK",
    "key index:integer",
    "Sets the insert cursor of an array.",
    flags="WRITE FAST",
    complexity="O(1)",
)
writing(
    "writes.ardel",
    "ARDEL",
    "key index:integer+",
    "Deletes elements of an array. The others keep their indexes.",
    flags="WRITE FAST",
    keys="RW DELETE",
    complexity=_PER_INDEX,
)
writing(
    "writes.ardelrange",
    "ARDELRANGE",
    "key range={start:integer end:integer}+",
    "Deletes the elements of an array in ranges of indexes.",
    flags="WRITE",
    keys="RW DELETE",
    complexity=_PER_ELEMENT,
)
reading("reads.arget", "ARGET", "key index:integer", "Returns an element of an array.")
reading(
    "reads.armget", "ARMGET", "key index:integer+", "Returns elements of an array.", complexity=_PER_INDEX
)
reading("reads.arlen", "ARLEN", "key", "Returns the highest index of an array plus 1.")
reading("reads.arcount", "ARCOUNT", "key", "Returns the number of elements in an array.")
reading("reads.arnext", "ARNEXT", "key", "Returns the insert cursor of an array.")
scanning(
    "reads.argetrange",
    "ARGETRANGE",
    _RANGE,
    "Returns the value or a null for each index in a range.",
    complexity="O(N) where N is the width of the range.",
)
scanning(
    "reads.arlastitems",
    "ARLASTITEMS",
    "key count:integer [REV]",
    "Returns the values before an array's insert cursor.",
    complexity="O(N) where N is the count.",
)
scanning(
    "reads.arscan",
    "ARSCAN",
    f"{_RANGE} [LIMIT limit:integer]",
    "Returns the index and value of each element in a range.",
)
scanning(
    "reads.arinfo",
    "ARINFO",
    "key [FULL]",
    "Returns the size and layout of an array.",
    complexity="O(1), or with FULL O(N) where N is the number of slices.",
)
scanning(
    "aggregates.arop",
    "AROP",
    f"{_RANGE} operation={{SUM | MIN | MAX | AND | OR | XOR | match=({{MATCH}} value) | USED}}",
    "Aggregates the elements in a range.",
)
scanning(
    "search.argrep",
    "ARGREP",
    "key start end predicate={exact=({EXACT} string) | match=({MATCH} string) | glob=({GLOB} pattern)"
    " | re=({RE} pattern)}+ options=[AND | OR | LIMIT limit:integer | WITHVALUES | NOCASE]+",
    "Returns the indexes of the elements in a range that match texts or patterns.",
)
