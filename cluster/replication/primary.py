"""A primary's record of one connected replica."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass

from starling.protocol.history import KeptData, Offer
from starling.protocol.position import DataReport
from starling.protocol.rdb import versions

WAIT_BGSAVE = "wait_bgsave"
SEND_BULK = "send_bulk"
ONLINE = "online"

NO_PROBE, PROBE_WANTED, PROBING, PROBED = "none", "wanted", "running", "done"

DATA, FUNCTIONS = "data", "functions"
RDB_PARTS = frozenset((DATA, FUNCTIONS))
"""The parts of an RDB snapshot that a replica can request. Auxiliary fields are always included."""


def _nothing_unsent() -> int:
    return 0


@dataclass(eq=False, repr=False)
class Replica:
    """The primary's record of one connected replica. Times are monotonic.

    - `host` is the connection's source address. `announced_host` and `port` come from REPLCONF.
    - `ack_offset` is the offset that the replica has reported as applied. `synced_offset` is the offset that
      it has reported as fsynced to its AOF, or -1 if it has no AOF.
    - `rdb_version` is the newest RDB version that it is known to load, if any. `probe` is the state of the
      attempt to ask it for that version.
    - `rdb_parts` says whether it requested keys, functions or both in the snapshot.
    - `node_id` is its cluster node ID, `primary_id` the node ID that it expects us to have, and `data` its
      report of how recent its data is.
    - `told_epoch` is the config epoch that we have told it in the stream, before the offset `told_offset`.
    - `diverged_at` is the offset after which it, as a former primary, has writes that we never received, or
      -1.
    - `next_offset` is the next stream offset to send to it, or 0 until its snapshot has started. It
      stays 0 for a client that wants only the snapshot, and while the replica is served from the AOF.
    - `unsent_bytes()` returns the size of its connections' output buffers.
    - `main_session_id` is set if this is only the RDB channel of the replica with that client ID.
    - `is_leaving` is true once it has announced its shutdown.
    - `features` has the bits of its REPLCONF capa features, which only Starling nodes send.
    - `archive_id` is set if this is the connection of `starling archive`.
    - `kept` is the data that it asks us not to overwrite, unless we have had it too.
    """

    session_id: int
    host: str
    port: int = 0
    announced_host: str = ""
    state: str = WAIT_BGSAVE
    ack_offset: int = 0
    synced_offset: int = -1
    ack_ms: int = 0
    supports_eof: bool = False
    supports_psync2: bool = False
    supports_rdb_channel: bool = False
    main_session_id: int | None = None
    rdb_version: int | None = None
    probe: str = NO_PROBE
    rdb_only: bool = False
    rdb_parts: frozenset[str] = RDB_PARTS
    old_protocol: bool = False
    node_id: str = ""
    primary_id: str = ""
    data: DataReport | None = None
    offer: Offer | None = None
    told_epoch: int = 0
    told_offset: int = 0
    diverged_at: int = -1
    next_offset: int = 0
    unsent_bytes: Callable[[], int] = _nothing_unsent
    is_leaving: bool = False
    features: int = 0
    archive_id: str = ""
    kept: KeptData | None = None

    @property
    def name(self) -> tuple[str, int]:
        """The host and port at which the replica accepts connections."""
        return self.announced_host or self.host, self.port

    def knows_epoch(self, epoch: int) -> bool:
        """Returns whether the replica knows this config epoch of ours once it has reached `told_offset`.
        One that is not a cluster member needs no epoch.
        """
        reported = self.data.primary_epoch if self.data is not None else None
        return reported is None or reported >= epoch or self.told_epoch >= epoch

    @property
    def has_field_expiry(self) -> bool:
        """Whether the replica is known to support hash field TTLs."""
        return self.rdb_version is not None and versions.has_field_expiry(self.rdb_version)

    @property
    def snapshot_version(self) -> int | None:
        """The RDB version of its full sync, or None for a client that stores the snapshot as a file."""
        if self.rdb_version is not None or self.rdb_only:
            return self.rdb_version
        return versions.REDIS_7_0

    @property
    def is_online(self) -> bool:
        """Whether the replica has finished its full sync and receives the stream."""
        return self.state == ONLINE

    @property
    def address(self) -> str:
        """The replica's address as it appears in log lines."""
        if self.archive_id:
            return f"{self.host} (archiver)"
        return f"{self.announced_host or self.host}:{self.port or '<unknown-replica-port>'}"

    def lag_s(self, now_ms: int) -> int:
        """Returns the whole seconds since the replica's last acknowledgement."""
        return max(0, now_ms - self.ack_ms) // 1000
