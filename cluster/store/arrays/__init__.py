"""The sparse arrays of Redis 8.8."""

from starling.protocol.rdb import codes, versions
from starling.protocol.value_types import KnownType, announce

announce(
    KnownType(
        name=b"array",
        source=f"{__name__}.value_type",
        category="array",
        command="ARSET",
        events=(b"arset", b"armset", b"arinsert", b"arring", b"arseek", b"ardel", b"ardelrange"),
        event_class="a",
        rdb_type=codes.ARRAY,
        rdb_since=versions.REDIS_8_8,
    )
)
