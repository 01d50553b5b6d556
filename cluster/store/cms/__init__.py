"""Count-min sketches, with the hashes and formats of RedisBloom."""

from starling.protocol.value_types import KnownType, announce

announce(
    KnownType(
        name=b"CMSk-TYPE",
        source=f"{__name__}.value_type",
        category="cms",
        command="CMS.INCRBY",
        events=(b"cms.init", b"cms.incrby", b"cms.merge"),
    )
)
