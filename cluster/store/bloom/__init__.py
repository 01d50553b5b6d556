"""Bloom filters, with the hashes and formats of RedisBloom."""

from starling.protocol.value_types import KnownType, announce

announce(
    KnownType(
        name=b"MBbloom--",
        source=f"{__name__}.value_type",
        category="bloom",
        command="BF.ADD",
        events=(b"bf.add", b"bf.reserve", b"bf.loadchunk"),
    )
)
