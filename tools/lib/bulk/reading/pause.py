"""Pauses writes on all shards for `starling backup --consistent`.

Each primary gets a short CLIENT PAUSE, a *pause lease*, which is renewed until its shard's snapshot has
started. The tool never sends CLIENT UNPAUSE. Writes therefore resume quickly even if the tool is killed, and
a longer pause that an operator has set stays in force.

The snapshots show the moment at which the last primary was paused, provided that no shard took a write
between that moment and the start of its own snapshot.
"""

from __future__ import annotations

import time
from collections.abc import Callable

from starling.tools.lib.client.connection import Client, show
from starling.tools.lib.nodes.retry import UnstableClusterError

PAUSE_LEASE_S = 0.25
PAUSE_LEASE_S_MAX = 2.0
_RENEWALS_PER_LEASE = 5
_LEASES_PER_PAUSE_MAX = 10


class PauseError(UnstableClusterError):
    """The snapshots did not start within the pause. A longer pause lease may help."""


class Rendezvous:
    """Lets the threads of all shards wait for each other. Unlike threading.Barrier, it lets them renew
    their pause leases while they wait.
    """

    def __init__(self, count: int) -> None:
        self._count = count
        self._arrived: list[None] = []

    def meet(self, tick: Callable[[], None]) -> None:
        """Returns once every thread has called it. Calls `tick` meanwhile."""
        self._arrived.append(None)
        while len(self._arrived) < self._count:
            tick()
            time.sleep(0.002)


class Pause:
    """What the shards share in one attempt at a consistent backup."""

    def __init__(self, shards: int, lease_s: float) -> None:
        self.lease_s = lease_s
        self.ready = Rendezvous(shards)
        self.paused = Rendezvous(shards)


class PauseLease:
    """The write pause of one primary, which begins when the object is created."""

    def __init__(self, primary: Client, lease_s: float) -> None:
        self._primary = primary
        self._pause_lease_s = lease_s
        self._has_lapsed = False
        self._began_s = self._sent_s = time.monotonic()
        self._send()

    @property
    def has_held(self) -> bool:
        """Whether the primary has certainly been paused without a gap until now."""
        return not self._has_lapsed and time.monotonic() < self._sent_s + self._pause_lease_s

    @property
    def duration_s(self) -> float:
        """For how long writes will have been paused when the current pause lease ends."""
        return self._sent_s + self._pause_lease_s - self._began_s

    def renew(self) -> None:
        """Extends the pause if that is due. Raises PauseError if it has lasted too long."""
        now_s, limit_s = time.monotonic(), self._pause_lease_s * _LEASES_PER_PAUSE_MAX
        if now_s > self._began_s + limit_s:
            where = show(self._primary.address)
            raise PauseError(f"the snapshots did not start within {limit_s:g} s of pausing {where}")
        if now_s > self._sent_s + self._pause_lease_s / _RENEWALS_PER_LEASE:
            self._send()
            self._has_lapsed = not self.has_held
            self._sent_s = now_s

    def _send(self) -> None:
        self._primary.call("CLIENT", "PAUSE", round(self._pause_lease_s * 1000), "WRITE")
