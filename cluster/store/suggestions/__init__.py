"""The suggestion dictionaries of FT.SUGADD and FT.SUGGET."""

from starling.protocol.value_types import KnownType, announce

announce(
    KnownType(
        name=b"trietype0",
        source=f"{__name__}.value_type",
        category="search",
        command="FT.SUGGET",
        events=(b"ft.sugadd", b"ft.sugdel"),
    )
)
