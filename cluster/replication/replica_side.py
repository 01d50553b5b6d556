"""A node's state toward its primary, which outlasts each connection (replica.py)."""

from __future__ import annotations

import sys
from dataclasses import dataclass

from starling.cluster.replication.replication import Replication
from starling.cluster.spec.options import ServerOptions
from starling.protocol.data_state import DataEvent

NONE, CONNECT, CONNECTING = "none", "connect", "connecting"
HANDSHAKE, SYNC, CONNECTED = "handshake", "sync", "connected"

LINK_ERROR_CHARS_MAX = 300
RETRY_MS = 1000
UNSUPPORTED_RETRY_MS = 5000
RETRY_MS_MAX = 300_000
SYNC_BUFFER_BYTES_MIN = 64 << 20


@dataclass(eq=False, repr=False)
class LinkStatus:
    """The state of the link to our primary, as reported by ROLE and INFO. Times are monotonic, 0 for
    never.

    - `sync_total_bytes` is -1 before the snapshot begins, and 0 if its length is not known in advance.
      After a partial resync, it is the size of the gap.
    - `fresh_ms` is when our data was last known to be current, normally when the last stream byte arrived.
      Bytes that only catch up do not count.
    - `was_up` is true if the link has been up at any time since this node became a replica.
    - `is_comparing` is true if the primary rejected our last PSYNC because it has restarted and is still
      checking whether a replica has newer data.
    - `sync_error` is why the last full sync could not be loaded, and `retry_delay_ms` the wait after it.
    - `error` is why the last connection failed. It is cleared once the primary accepts a handshake, unless
      `failed_syncs`, the full syncs in a row that broke off, is above 1.
    - `wants_full_sync` makes the next PSYNC ask for a full sync. It applies once, so that the replica resumes
      with its old data if that sync fails.
    - `primary_offset` is the offset to catch up to, such as the primary's at a partial resync, or -1.
    - `avoids_rdb_channel` makes the next attempt use one connection, because a second one did not get
      through, as happens at `maxclients` or behind a load balancer.
    """

    state: str = NONE
    down_since_ms: int = 0
    last_io_ms: int = 0
    sync_total_bytes: int = 0
    sync_read_bytes: int = 0
    fresh_ms: int = 0
    was_up: bool = False
    is_comparing: bool = False
    sync_error: str = ""
    error: str = ""
    failed_syncs: int = 0
    retry_delay_ms: int = 0
    wants_full_sync: bool = False
    primary_offset: int = -1
    avoids_rdb_channel: bool = False

    def back_off(self, error: str, *, is_unsupported: bool) -> None:
        """Doubles the wait before the next full sync, because each attempt costs the primary a fork."""
        self.sync_error = " ".join(error.split())
        first_ms = UNSUPPORTED_RETRY_MS if is_unsupported else RETRY_MS
        self.retry_delay_ms = min(max(first_ms, 2 * self.retry_delay_ms), RETRY_MS_MAX)


class ReplicaSide:
    """Changes the node's role, and reports on the link to its primary. Times are monotonic."""

    def __init__(self, replication: Replication, options: ServerOptions) -> None:
        self._replication, self._options = replication, options
        self.link = LinkStatus()
        self.node_id = self.primary_id = ""
        """In cluster mode, our node ID and the one that our primary must have."""
        self.sync_buffer_bytes = self.sync_buffer_peak_bytes = 0
        """The size of the stream that arrived during a full sync and is not applied yet, and its peak."""
        self.sharding_counts = b""  # The primary's last REPLCONF argument with SHARDING_COUNTS.
        self.awaited_marker = b""
        """The start of the REPLCONF argument that a data check awaits in the primary's stream, or b""."""
        self.keeps_data = self.is_held = False
        """Whether our data came from the present primary, and whether that has since returned without it
        (cluster/node/replication/kept_data.py).
        """

    @property
    def link_state(self) -> str:
        """ROLE's link state: "none", "connect", "connecting", "handshake", "sync" or "connected"."""
        return SYNC if self.is_catching_up else self.link.state

    @property
    def link_up(self) -> bool:
        """Whether this node is receiving its primary's command stream."""
        return self.link.state == CONNECTED

    @property
    def has_reached_primary(self) -> bool:
        """Whether this replica has closed the gap that catch_up_to() has set."""
        return self.link_up and self._replication.offset >= self.link.primary_offset

    @property
    def is_catching_up(self) -> bool:
        return self.link_up and self._replication.is_stale

    @property
    def syncing(self) -> bool:
        """Whether this node is receiving a full sync."""
        return self.link.state == SYNC

    @property
    def sync_buffer_limit_bytes(self) -> int:
        """The effective `replica-full-sync-buffer-limit`."""
        hard_limit = self._options.client_output_buffer_limit["slave"][0]
        return self._options.replica_full_sync_buffer_limit or max(hard_limit, SYNC_BUFFER_BYTES_MIN)

    def replicate_from(self, host: str, port: int, now_ms: int) -> None:
        fresh_ms = now_ms if self._replication.primary is None else self.link.fresh_ms
        self._replication.change_primary(host, port, now_ms)
        self.link = LinkStatus(CONNECT, down_since_ms=now_ms, fresh_ms=fresh_ms, was_up=self.link.was_up)

    def release_data(self) -> None:
        """Lets the next sync replace our data, because an operator has chosen the primary."""
        self.keeps_data = self.is_held = False

    def promote(self) -> None:
        self.release_data()
        self._replication.take_over()
        self.link = LinkStatus()

    def catch_up_to(self, offset: int) -> None:
        self.link.primary_offset = min(offset, sys.maxsize)
        self.link.sync_total_bytes = max(0, offset - self._replication.offset)
        self._replication.data.apply(DataEvent.FALL_BEHIND)

    def info_fields(self, now_ms: int) -> dict[str, str | int]:
        """Returns the first part of INFO replication."""
        ours, link = self._replication, self.link
        if (primary := ours.primary) is None:
            return {"role": "master"}
        io_s = (now_ms - link.last_io_ms) // 1000 if link.last_io_ms else -1
        fields: dict[str, str | int] = {
            "role": "slave",
            "master_host": primary[0],
            "master_port": primary[1],
            "master_link_status": "down" if ours.is_stale else "up",
            "master_last_io_seconds_ago": -1 if ours.is_stale else io_s,
            "master_sync_in_progress": int(self.link_state == SYNC),
            "slave_read_repl_offset": ours.offset,
            "slave_repl_offset": ours.offset,
            "replica_full_sync_buffer_size": self.sync_buffer_bytes,
            "replica_full_sync_buffer_peak": self.sync_buffer_peak_bytes,
        }
        if self.link_state == SYNC:
            total = link.sync_total_bytes
            read = link.sync_read_bytes if self.syncing else total - max(0, link.primary_offset - ours.offset)
            fields |= {
                "master_sync_total_bytes": total,
                "master_sync_read_bytes": read,
                "master_sync_left_bytes": total - read,
                "master_sync_perc": f"{100 * read / total:.2f}" if total else "0.00",
                "master_sync_last_io_seconds_ago": io_s,
            }
        if ours.is_stale:
            down_s = (now_ms - link.down_since_ms) // 1000 if link.was_up else -1
            fields["master_link_down_since_seconds"] = down_s
        if link.error and not self.link_up:
            fields["master_link_error"] = " ".join(link.error.split())[:LINK_ERROR_CHARS_MAX]
        if self.is_held:
            fields["master_sync_held"] = 1
        if link.sync_error:
            fields["master_sync_error"] = link.sync_error
            fields["master_sync_retry_seconds"] = link.retry_delay_ms // 1000
        # Sentinel never promotes a replica of priority 0.
        fields["slave_priority"] = 0 if ours.divergence.error else self._options.replica_priority
        fields["slave_read_only"] = int(self._options.replica_read_only)
        fields["replica_announced"] = int(self._options.replica_announced)
        return fields | ours.divergence.info_fields()
