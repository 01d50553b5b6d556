"""Time series, with the answers and the RDB format of RedisTimeSeries.

Samples travel between these modules as *rows*: a bytearray of native 8-byte words, in which each timestamp is
followed by its value, or by one value for each aggregator.
"""

from starling.protocol.value_types import KnownType, announce

announce(
    KnownType(
        name=b"TSDB-TYPE",
        source=f"{__name__}.value_type",
        category="timeseries",
        command="TS.ADD",
        events=(
            *(b"ts.create", b"ts.alter", b"ts.add", b"ts.add:dest", b"ts.incrby", b"ts.decrby", b"ts.del"),
            *(b"ts.createrule:src", b"ts.createrule:dest", b"ts.deleterule:src", b"ts.deleterule:dest"),
        ),
    )
)
