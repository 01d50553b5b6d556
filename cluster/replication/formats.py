"""Chooses the RDB version for each reader of this node's data: files, DUMP payloads and replicas.

Redis 7.0's format is the default, because every server loads it. It falls short in three cases. Valkey has
its own encoding for hash field TTLs. Redis 8.6 and 8.8 have their own for idempotent producers and for
entries released by XNACK. Redis 8.8 and Valkey 9.1 have their own for stream values of three exact sizes. If
the data came from one of these servers, it is saved for that server, so that the user can go back. The
rdb-format directive overrides this.

Only Redis 8.8's format has arrays. A file with one always gets that version, so that an older server refuses
it by its header.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import Final

from starling.cluster.replication.primary import Replica
from starling.cluster.spec.options import ServerOptions
from starling.protocol.rdb import versions
from starling.protocol.rdb.packed import AMBIGUOUS_BYTES_MIN

ORIGIN_FIELD: Final = b"origin-rdb-version"
"""The RDB auxiliary field that keeps `Formats.origin` across restarts and full syncs."""

_ORIGINS: Final = (versions.REDIS_8_6, versions.REDIS_8_8, versions.VALKEY_9, versions.VALKEY_9_0)
_AMBIGUOUS_PAYLOAD_BYTES_MIN: Final = AMBIGUOUS_BYTES_MIN // 100
"""LZF compresses by less than this factor."""


class Formats:
    """The choice of RDB versions.

    `origin` is the RDB version of the server that the data came from, if its format matters.
    `newer_format_offset` is the replication offset of the last write that set a hash field TTL or is in
    `version_offsets`, or 0. That has the offset of the last write that created a value which needs each RDB
    version.
    """

    def __init__(self, options: ServerOptions) -> None:
        self._options = options
        self.origin = versions.REDIS_7_0
        self.newer_format_offset = 0
        self.version_offsets: dict[int, int] = {}

    @property
    def configured(self) -> int | None:
        """The version that rdb-format selects, or None for `auto`."""
        return versions.BY_NAME.get(self._options.rdb_format)

    def loaded(self, version: int, aux: Mapping[bytes, bytes]) -> None:
        """Notes where the data came from, given the version and auxiliary fields of a loaded RDB file."""
        if version >= versions.VALKEY_9:
            version = max(versions.VALKEY_9, versions.of_valkey(aux.get(b"valkey-ver", b"")))
        elif version > versions.REDIS_8_8:
            version = versions.REDIS_8_8
        recorded = aux.get(ORIGIN_FIELD, b"%d" % version)
        self.origin = next((each for each in _ORIGINS if b"%d" % each == recorded), versions.REDIS_7_0)

    def aux_fields(self, version: int) -> dict[bytes, bytes]:
        """Returns the auxiliary fields for an RDB file of this version."""
        return {ORIGIN_FIELD: b"%d" % self.origin} if max(version, self.origin) in _ORIGINS else {}

    def for_saving(self, needs: Callable[[int], bool]) -> int:
        """Returns the version for a file or DUMP payload, whose reader is unknown.

        `needs` says whether a server with the given version needs its own format to load the data whole.
        """
        if self.configured is not None:
            return self.configured
        return self.origin if self.origin in _ORIGINS and needs(self.origin) else versions.REDIS_7_0

    def needed_from(self, offset: int) -> int:
        """Returns the RDB version whose types a replica must have to apply the stream from `offset`, or 0."""
        return max((version for version, last in self.version_offsets.items() if last >= offset), default=0)

    def may_be_misread(self, payload: bytes, replicas: Sequence[Replica]) -> bool:
        """Whether the readers of a propagated RESTORE may expect other listpack backlens than it has."""
        if len(payload) < _AMBIGUOUS_PAYLOAD_BYTES_MIN:
            return False
        found = (int.from_bytes(payload[-10:-8], "little"), *(each.rdb_version or 0 for each in replicas))
        return any(map(versions.has_short_backlens, found))

    def for_propagating(self, replicas: Sequence[Replica], needs: Callable[[int], bool]) -> int:
        """Like for_saving(), for a RESTORE payload that all replicas and the AOF receive."""
        if not replicas:
            return self.for_saving(needs)
        newest = max(each.rdb_version or versions.REDIS_7_0 for each in replicas)
        return newest if needs(newest) else versions.REDIS_7_0

    def streams_for_redis_8_8(self, replicas: Sequence[Replica]) -> bool:
        """Whether to propagate XNACK and idempotency records as Redis 8.8 does.

        All replicas and the AOF share one stream, so this requires that none of them is another server.
        """
        found = {each.rdb_version for each in replicas}
        if found == {versions.REDIS_8_8}:
            return True
        is_wanted = (self.configured or self.origin) == versions.REDIS_8_8
        return is_wanted and found <= {versions.REDIS_8_8, versions.STARLING}
