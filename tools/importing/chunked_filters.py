"""Notices cuckoo filters whose content is missing from the source's stream.

RedisBloom 2.8 replicates only the first chunk of CF.LOADCHUNK, so the target would get an empty filter.
"""

from __future__ import annotations

from collections.abc import Iterable

from starling.protocol.rdb.errors import quote_key
from starling.tools.lib.errors import AdminError


class ChunkedFilters:
    def __init__(self) -> None:
        self._empty: set[tuple[int, bytes]] = set()

    def note(self, writes: Iterable[tuple[int, list[bytes]]]) -> None:
        for database, argv in writes:
            if argv[0].upper() == b"CF.LOADCHUNK":
                (self._empty.add if argv[2] == b"1" else self._empty.discard)((database, argv[1]))

    def require_whole(self) -> None:
        if self._empty:
            raise AdminError(
                f"the source has loaded the cuckoo filter {quote_key(min(self._empty)[1])} with "
                "CF.LOADCHUNK, but has not replicated its content. Import again once that has ended"
            )
