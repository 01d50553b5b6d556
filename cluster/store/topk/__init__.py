"""Top-k sketches, with the hashes and formats of RedisBloom."""

from starling.protocol.value_types import KnownType, announce

announce(
    KnownType(
        name=b"TopK-TYPE",
        source=f"{__name__}.value_type",
        category="topk",
        command="TOPK.ADD",
        events=(b"topk.reserve", b"topk.add", b"topk.incrby"),
    )
)
