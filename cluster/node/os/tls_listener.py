"""A listening socket whose connections begin with a TLS handshake.

A handshake costs milliseconds of CPU and tens of kilobytes, and anyone who can reach the port can start one.
Their number is therefore limited. Other connections wait, which costs little more than their sockets:

- A connection that has sent nothing needs no handshake yet.
- Half of the handshakes go to the connections that have waited longest.
- The other half go to the newest ones, so that a client passes any number of stalled ones. These begin so
  slowly that they last until the first times out, but each success lets one more begin.
- A host with few pending handshakes does not wait behind the stalled ones of other hosts.

Handshakes are aborted to make room only after many have timed out. Until then they may belong to a busy
client that is opening thousands of connections, as after a failover.
"""

from __future__ import annotations

import asyncio
import select
import socket
import ssl
from collections.abc import Callable
from functools import partial

from starling.cluster.node.os.acceptor import Acceptor, is_already_reset
from starling.cluster.node.os.poller import Poller
from starling.cluster.node.os.tls_link import TlsLink
from starling.cluster.node.os.transmit import close_socket
from starling.cluster.node.world import Endpoint, PortKind

HANDSHAKE_S = 60.0
"""A client that opens thousands of connections may send all its ClientHellos before it reads an answer."""
HANDSHAKES_MAX = 512
STALLED_S = 1.0
"""While handshakes are timing out, one of this age is aborted for a connection that waits."""
SILENT_S = 60.0
"""How long a connection may send nothing."""
WAITING_MAX = 1 << 15
"""Beyond this many waiting connections, the oldest is closed."""

_ACCEPTED_AT_ONCE = 100
_CREDITS_MAX = 32
_FEW_HANDSHAKES = 16


class _Waiting:
    """A connection whose handshake has not begun. Its input stays in the kernel."""

    __slots__ = ("_listener", "descriptor", "peer_name", "since_s")

    def __init__(self, listener: TlsListener, descriptor: int, peer_name: object, since_s: float) -> None:
        self._listener = listener
        self.descriptor = descriptor
        self.peer_name = peer_name
        self.since_s = since_s

    @property
    def host(self) -> object:
        return self.peer_name[0] if isinstance(self.peer_name, tuple) else self.peer_name

    @property
    def has_hung_up(self) -> bool:
        poll = select.poll()
        poll.register(self.descriptor, getattr(select, "POLLRDHUP", select.POLLHUP))
        return bool(poll.poll(0))

    def abort(self) -> None:
        self._listener.drop(self)


class TlsListener:
    """Accepts TLS connections. Each one uses the certificates that are in use when its handshake begins."""

    def __init__(
        self,
        poller: Poller,
        sock: socket.socket,
        accept: Callable[[int], Endpoint],
        context: Callable[[], ssl.SSLContext],
        kind: PortKind,
        rejected: Callable[[], object],
        reclaim: Callable[[], bool],
    ) -> None:
        self._poller = poller
        self._loop = poller.loop
        self._accept = accept
        self._context = context
        # A connection passes through these three ordered sets.
        self.silent: dict[_Waiting, None] = {}
        self.queued: dict[_Waiting, None] = {}
        self.handshakes: dict[TlsLink, object] = {}
        """The value is the peer's host."""
        self._began_s: dict[TlsLink, float] = {}
        self._newest_due_s = self._stalls_seen_s = 0.0
        self._credits = 0
        """Successful handshakes that have not yet let another begin."""
        self._timeouts = 0
        """Handshakes that timed out since a whole HANDSHAKE_S passed without a stalled one."""
        self._timer: asyncio.Handle | None = None
        self._due_s = 0.0
        self._rejected = rejected
        self._acceptor = Acceptor(
            poller,
            sock,
            self._accepted,
            at_once=_ACCEPTED_AT_ONCE,
            kind=kind,
            rejected=self._reject,
            reclaim=reclaim,
        )
        self.port = self._acceptor.port

    @property
    def waiting_count(self) -> int:
        return len(self.silent) + len(self.queued)

    def close(self) -> None:
        """Stops listening. Established connections stay open."""
        self._acceptor.close()
        for each in [*self.silent, *self.queued]:
            self.drop(each)

    def drop(self, waiting: _Waiting) -> None:
        if waiting not in self.silent and waiting not in self.queued:
            return  # Another connection may have its descriptor by now.
        self.silent.pop(waiting, None)
        self.queued.pop(waiting, None)
        self._poller.remove_reader(waiting.descriptor)
        close_socket(waiting.descriptor)

    def _reject(self) -> bytes:
        """Counts a rejected connection. No error reply can be sent before a TLS handshake."""
        self._rejected()
        return b""

    def _accepted(self, descriptor: int, peer_name: object) -> None:
        if self.waiting_count >= WAITING_MAX:
            larger = max(self.silent, self.queued, key=len)
            self.drop(next(iter(larger)))
            self._rejected()
        waiting = _Waiting(self, descriptor, peer_name, self._loop.time())
        self._advance_within(SILENT_S)
        self._poller.add_reader(descriptor, partial(self._readable, waiting))
        self.silent[waiting] = None

    def _readable(self, waiting: _Waiting) -> None:
        self._poller.remove_reader(waiting.descriptor)
        del self.silent[waiting]
        self.queued[waiting] = None
        self._advance_within(0)
        if self._is_behind_other_hosts(waiting) and (
            len(self.handshakes) < HANDSHAKES_MAX or self._make_room(waiting, self._loop.time())
        ):
            self._begin(waiting)

    def _is_behind_other_hosts(self, waiting: _Waiting) -> bool:
        if len(self.handshakes) < HANDSHAKES_MAX // 2:
            return False
        return list(self.handshakes.values()).count(waiting.host) < _FEW_HANDSHAKES

    def _advance_within(self, delay_s: float) -> None:
        due_s = self._loop.time() + delay_s
        if self._timer is not None:
            if self._due_s <= due_s:
                return
            self._timer.cancel()
        self._timer, self._due_s = self._loop.call_later(delay_s, self._advance), due_s

    def _advance(self) -> None:
        """Begins at most one handshake, so that established clients are served in between."""
        self._timer, now_s = None, self._loop.time()
        while self.silent:
            oldest = next(iter(self.silent))
            if (left_s := oldest.since_s + SILENT_S - now_s) > 0:
                self._advance_within(left_s)
                break
            self.drop(oldest)
        # Clients that time out and retry would keep the node busy with handshakes that they have given up.
        while self.queued:
            oldest = next(iter(self.queued))
            if now_s - oldest.since_s < STALLED_S or not oldest.has_hung_up:
                break
            self.drop(oldest)
        if self.queued:
            self._advance_within(_spacing_s())
            if len(self.handshakes) < HANDSHAKES_MAX // 2:
                self._begin(next(iter(self.queued)))
            elif self._make_room(newest := next(reversed(self.queued)), now_s):
                self._begin(newest)

    def _make_room(self, newest: _Waiting, now_s: float) -> bool:
        """Returns whether the newest connection may pass the others now."""
        oldest, began_s = next(iter(self._began_s.items()))
        if len(self.handshakes) < HANDSHAKES_MAX:
            if now_s >= self._newest_due_s:
                self._newest_due_s = now_s + _spacing_s()
                return True
            # Connections that came with the stalled ones would waste the credits.
            if self._credits and newest.since_s > began_s + STALLED_S:
                self._credits -= 1
                return True
        if self._recent_timeouts(now_s) >= HANDSHAKES_MAX // 2 and now_s - began_s >= STALLED_S:
            self._stalls_seen_s = now_s
            oldest.abort()
            return True
        return False

    def _recent_timeouts(self, now_s: float) -> int:
        return self._timeouts if now_s - self._stalls_seen_s < HANDSHAKE_S else 0

    def _begin(self, waiting: _Waiting) -> None:
        del self.queued[waiting]
        descriptor = waiting.descriptor
        try:
            if self.queued:
                self._advance_within(0)
            endpoint = self._accept(descriptor)
            link = TlsLink(
                self._poller, descriptor, waiting.peer_name, endpoint, self._context(), HANDSHAKE_S
            )
        except Exception as error:
            close_socket(descriptor)
            if not is_already_reset(error):
                raise
            return
        self.handshakes[link], self._began_s[link] = waiting.host, self._loop.time()
        link.on_settled = self._settled

    def _settled(self, link: TlsLink) -> None:
        del self.handshakes[link], self._began_s[link]
        if link.is_connected:
            self._credits = min(self._credits + 1, _CREDITS_MAX)
        elif link.has_timed_out and len(self.handshakes) + len(self.queued) >= HANDSHAKES_MAX // 2:
            now_s = self._loop.time()
            self._timeouts, self._stalls_seen_s = self._recent_timeouts(now_s) + 1, now_s
        if self.queued:
            self._advance_within(0)


def _spacing_s() -> float:
    return 2 * HANDSHAKE_S / HANDSHAKES_MAX
