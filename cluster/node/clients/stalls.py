"""Finds the clients that have timed out while this node was stalled, as by SIGSTOP or a hanging fsync.

The other nodes keep serving meanwhile, so such a client may have made newer writes through one of them. Its
old requests wait in this node's sockets and buffers, where they look fresh. They must not be passed on.
"""

from __future__ import annotations

from typing import Final

from starling.cluster.node.world import Link, World

GAVE_UP_MS: Final = 20
"""A client that ends its input after waiting this long for a reply has timed out, unlike `nc -N`. It may have
retried since, so its requests are not carried over to another primary.
"""
TIMED_OUT: Final = b"MASTERDOWN This node was stalled when the connection began to close"
_STALL_MS: Final = 200
"""A longer gap between two cron ticks is a stall."""
_LONG_STALL_MS: Final = 1000
"""After such a stall, a client's wait counts from its connect or its last reply, because a final QUIT or TLS
alert hides when it sent its request.
"""
_CATCH_UP_MS: Final = 1000
"""How long the node may need to accept the connections and read the input of a stall."""
_REFILL_MS: Final = 250
"""Input that did not fit into the socket during a stall begins to arrive this soon after it."""
_RETRANSMIT_MAX_MS: Final = 120_000
_KERNEL_TICK_MS: Final = 10


class Stalls:
    """This node's recent stalls. `ended_ms` is the end of the last one."""

    def __init__(self, world: World) -> None:
        self._now_ms, self._unix_ms = world.now_ms, world.unix_ms
        self._awake_ms, self._clock_offset_ms = world.now_ms(), world.unix_ms() - world.now_ms()
        self.ended_ms = self._recent_until_ms = self._long_until_ms = self._old_input_until_ms = 0
        self._length_ms = 0

    def tick(self) -> None:
        now_ms = self._now_ms()
        # The monotonic clock stands still while the machine is suspended, unlike the wall clock.
        before_ms, self._clock_offset_ms = self._clock_offset_ms, self._unix_ms() - now_ms
        suspended_ms = max(0, self._clock_offset_ms - before_ms)
        self._awake_ms -= suspended_ms
        if self.is_recent() and suspended_ms > _STALL_MS:
            self._old_input_until_ms = self._recent_until_ms
        self._awake_ms = self._now_ms()

    def is_recent(self) -> bool:
        """Returns whether input that was sent during a stall may still arrive."""
        return self._is_recent_at(self._now_ms())

    def _is_recent_at(self, now_ms: int) -> bool:
        length_ms = now_ms - self._awake_ms
        if length_ms > _STALL_MS:
            is_catching_up = self._awake_ms < self.ended_ms + _CATCH_UP_MS
            self._length_ms = max(length_ms, self._length_ms * is_catching_up)
            self.ended_ms = self._awake_ms = now_ms
            self._old_input_until_ms = max(self._old_input_until_ms, now_ms + _REFILL_MS)
            # TCP doubles its pauses, so a suspended machine can get the input as long again after it.
            until_ms = now_ms + _CATCH_UP_MS + min(length_ms, _RETRANSMIT_MAX_MS)
            self._recent_until_ms = max(self._recent_until_ms, until_ms)
            if length_ms >= _LONG_STALL_MS:
                self._long_until_ms = self._recent_until_ms
        return now_ms < self._recent_until_ms

    def timeout_clock_ms(self) -> int:
        """Returns the time for deadlines. It omits a stall until the acks that waited have been read."""
        now_ms = self._now_ms()
        return now_ms - self._length_ms if self._is_catching_up(now_ms) else now_ms

    def _is_catching_up(self, now_ms: int) -> bool:
        return self._is_recent_at(now_ms) and now_ms < self.ended_ms + _CATCH_UP_MS

    def has_delayed(self, link: Link) -> bool:
        """Returns whether a new connection may have waited in the accept queue during the stall."""
        now_ms = self._now_ms()
        if not self._is_catching_up(now_ms):
            return False
        idle = link.idle_times()
        return idle is None or now_ms - max(idle.input_ms, idle.output_ms) <= self.ended_ms + _KERNEL_TICK_MS

    def has_old_input(self, link: Link) -> bool:
        """Dates a connection's first input after the stall. The rest of a large request comes much later."""
        idle = link.idle_times()
        return idle is None or self._now_ms() - idle.input_ms <= self._old_input_until_ms

    def is_timeout(self, link: Link) -> bool:
        """Judges a client whose input has ended, and that has had no reply since the stall."""
        now_ms, idle = self._now_ms(), link.idle_times()
        if link.is_broken():
            return True
        is_long = now_ms < self._long_until_ms
        if (
            idle is None
            or idle.output_ms < idle.input_ms
            or now_ms - idle.packet_ms > self.ended_ms + _KERNEL_TICK_MS
        ):
            return is_long  # The last packet may be an ack or a retransmission, so it does not date the end.
        return (idle.output_ms if is_long else idle.input_ms) - idle.packet_ms >= GAVE_UP_MS


class StallCheck:
    """Judges one client, once: when the end of its input first shows."""

    def __init__(self, stalls: Stalls, link: Link) -> None:
        self.stalls, self._link = stalls, link
        self.is_unanswered = self.stalls.has_delayed(link)
        """Whether the client has been sent nothing since the stall that ended at `_stall_ms`."""
        self._stall_ms = self.stalls.ended_ms
        self._has_ended = False
        self.found_timeout = False
        """The last result of has_timed_out()."""

    def has_timed_out(self) -> bool:
        """Asks the kernel, because the end of the input waits behind the requests."""
        stalls = self.stalls
        if not self._has_ended and stalls.is_recent():
            if self._stall_ms != stalls.ended_ms:
                self._stall_ms, self.is_unanswered = stalls.ended_ms, stalls.has_old_input(self._link)
            if self.is_unanswered and self._link.is_closing():
                self._has_ended = True
                self.found_timeout = stalls.is_timeout(self._link)
        return self.found_timeout

    def input_ended(self) -> None:
        self.has_timed_out()
        self._has_ended = True
