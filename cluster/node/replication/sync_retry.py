"""The wait after a failed full sync. It grows, because each attempt costs the primary a fork, but ends early
once the replica can see that the next attempt may go differently.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress

from starling.cluster.node.replication.sync_receiver import ReceiverHost
from starling.cluster.node.runtime.errors import RESOURCE_ERRORS
from starling.cluster.replication.replica_side import RETRY_MS

DOUBLINGS_MAX = 4
"""Few, because a replica cannot see that a cause on the primary or in the network is gone."""
_PROBE_BYTES = 64 << 10


def retry_delay_ms(failed_syncs: int) -> int:
    return RETRY_MS << min(failed_syncs - 1, DOUBLINGS_MAX)


class SyncRetry:
    """Calls `retry` once, after at most `delay_ms`, unless it is cancelled."""

    def __init__(
        self, host: ReceiverHost, delay_ms: int, retry: Callable[[], None], *, disk_failed: bool
    ) -> None:
        self._host, self._world = host, host.world
        self._retry = retry
        self._due_ms = self._world.now_ms() + delay_ms
        self._load_mode = host.options.repl_diskless_load
        self._primary = self._primary_state()
        self._may_probe = disk_failed
        self._has_probe_failed = self._is_over = False
        self._world.call_at(self._world.now_ms() + RETRY_MS, self._check)

    def cancel(self) -> None:
        self._is_over = True

    def _finish(self) -> None:
        if not self._is_over:
            self._is_over = True
            self._retry()

    def _check(self) -> None:
        now_ms = self._world.now_ms()
        has_new_mode = self._load_mode != self._host.options.repl_diskless_load
        if now_ms >= self._due_ms or has_new_mode or self._may_have_restarted():
            self._finish()
        if self._is_over:
            return
        self._world.call_at(now_ms + RETRY_MS, self._check)
        if self._may_probe:
            self._may_probe = False
            with suppress(*RESOURCE_ERRORS):
                self._world.in_background(self._probe_disk, self._probed)

    def _primary_state(self) -> tuple[int, int]:
        core = self._host.server.core
        primary = core.members.my_primary() if core is not None else None
        return (primary.claim_version, primary.claims) if primary is not None else (0, 0)

    def _may_have_restarted(self) -> bool:
        """A restarted primary announces the same slots again. It waits only briefly to hear of newer data."""
        (version, slots), self._primary = self._primary, self._primary_state()
        return version != self._primary[0] and slots == self._primary[1]

    def _probe_disk(self) -> None:
        name = f"temp-probe-{self._due_ms}.{self._world.pid}.rdb"
        try:
            self._world.files.write_atomically(name, bytes(_PROBE_BYTES))
        finally:
            self._world.files.remove(name)

    def _probed(self, error: Exception | None) -> None:
        """A first probe that succeeds shows nothing, because the snapshot may still be too large."""
        if error is not None:
            self._may_probe = self._has_probe_failed = True
        elif self._has_probe_failed:
            self._finish()
