"""T-digests, with the estimates and the format of RedisBloom.

Source: Ted Dunning and Otmar Ertl, "Computing Extremely Accurate Quantiles Using t-Digests".
"""

from starling.protocol.value_types import KnownType, announce

announce(
    KnownType(
        name=b"TDIS-TYPE",
        source=f"{__name__}.value_type",
        category="tdigest",
        command="TDIGEST.ADD",
        events=(b"tdigest.create", b"tdigest.add", b"tdigest.merge", b"tdigest.reset"),
    )
)
