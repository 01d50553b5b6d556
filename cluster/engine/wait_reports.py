"""Shows the waits for the disk and for each replica in LATENCY and SLOWLOG."""

from __future__ import annotations

from typing import Final

from starling.cluster.server.server import Server

DISK: Final = "disk"
"""Stands for a node's own copy, where a node id stands for that of a replica."""
_LOGGED_MIN_MS: Final = 100
"""A healthy disk often exceeds the default of slowlog-log-slower-than."""
_REPEAT_MS: Final = 10_000
"""A lasting fault must not push the slow commands out of the log."""


class WaitReports:
    def __init__(self, server: Server) -> None:
        self._server = server
        self._logged: dict[str, tuple[int, int]] = {}
        """The time and the wait of each copy's last entry in SLOWLOG."""

    def add(self, copy: str, wait_ms: int, now_ms: int) -> None:
        server, options = self._server, self._server.options
        server.record_latency("write-wait-disk" if copy == DISK else "write-wait-replica", wait_ms * 10**6)
        if wait_ms < _LOGGED_MIN_MS or not 0 <= options.slowlog_log_slower_than <= wait_ms * 1000:
            return
        self._logged = {key: each for key, each in self._logged.items() if now_ms - each[0] < _REPEAT_MS}
        if wait_ms < 2 * self._logged.get(copy, (0, 0))[1]:
            return
        self._logged[copy] = now_ms, wait_ms
        peer = server.core.members.get(copy) if server.core is not None else None
        cause = [DISK] if copy == DISK else ["replica", peer.client_address if peer else copy]
        argv = [each.encode() for each in ("(write-wait)", *cause)]
        unix_s = server.clock.now_ms // 1000
        server.statistics.add_slowlog_entry(argv, wait_ms * 1000, unix_s, "", b"", options.slowlog_max_len)
