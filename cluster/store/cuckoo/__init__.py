"""Cuckoo filters, with the hashes and formats of RedisBloom."""

from starling.protocol.value_types import KnownType, announce

announce(
    KnownType(
        name=b"MBbloomCF",
        source=f"{__name__}.value_type",
        category="cuckoo",
        command="CF.ADD",
        events=(b"cf.reserve", b"cf.add", b"cf.del", b"cf.compact", b"cf.loadchunk"),
    )
)
