"""Opens a tunnel on the primary's cluster bus port, which uses TLS with `tls-cluster`.

The primary believes the client addresses in a tunnel, so the relay must prove that it is a member. Each node
draws a relay key and sends it only to members, over the bus. The relay sends RELAY_LINK, the
primary answers with a nonce, and the relay returns the nonce's HMAC under the primary's key. A recorded
handshake is therefore useless, and no other node that has taken over the address accepts it.

An entry node that routes adds its id to the proof, so that a removed member's tunnels can be closed. A relay
goes on with its first frame, which begins with a zero byte.

The key changes with the TLS settings, the secret or a member's removal. A tunnel that was opened with an
earlier key keeps its clients, but gets no new ones.
"""

from __future__ import annotations

import hmac
from collections.abc import Callable
from typing import Final, NamedTuple

from starling.cluster.node.standalone.tunnel import Accept, Tunnel
from starling.cluster.node.world import Link, World
from starling.cluster.spec.options import ServerOptions
from starling.protocol.gossip.envelope import RELAY_LINK

KEY_BYTES: Final = 32
_NONCE_BYTES: Final = 16
_PROOF_BYTES: Final = 32
_ID_BYTES: Final = 40
ENTRY_ID_BYTES: Final = _ID_BYTES + 2048
"""The id is padded to the size that release 2.0 expects."""
_TIMEOUT_MS: Final = 5000
_SILENCE_MIN_MS: Final = 5000


class Route(NamedTuple):
    """How a relay reaches the primary. The tunnel is replaced if any part changes."""

    host: str
    bus_port: int
    key: bytes
    by_tls: bool


def silence_ms(options: ServerOptions) -> int:
    """Returns how long a tunnel's connection may make no progress."""
    return max(options.cluster_node_timeout, _SILENCE_MIN_MS)


def _proof(key: bytes, nonce: bytes) -> bytes:
    return hmac.digest(key, b"starling relay " + nonce, "sha256")


class TunnelEnd:
    """The handler of a tunnel's connection. `tunnel` is None until the handshake is complete."""

    def __init__(self, world: World, on_changed: Callable[[], None]) -> None:
        self.tunnel: Tunnel | None = None
        self.is_closed = False
        self.reason = ""
        self._world = world
        self._link: Link | None = None
        self._early = b""
        self._on_changed = on_changed
        self._timer = world.call_at(world.now_ms() + _TIMEOUT_MS, lambda: self.closed("Connection timed out"))

    def abort(self) -> None:
        self.is_closed = True
        self._timer.cancel()
        if self.tunnel is not None:
            self.tunnel.abort()
        elif self._link is not None:
            self._link.abort()

    def connected(self, link: Link) -> None:
        self._link = link
        if self.is_closed:
            link.abort()
        else:
            link.write(self._greeting())

    def received(self, data: bytes) -> None:
        if self.tunnel is not None:
            self.tunnel.received(data)
            return
        self._early += data
        size = self._message_bytes(self._early)
        if len(self._early) < size or self.is_closed or self._link is None:
            return
        message, rest = self._early[:size], self._early[size:]
        self._early = b""
        self._timer.cancel()
        self.tunnel = self._answered(self._link, message)
        if self.tunnel is None:
            self.abort()
        else:
            self.tunnel.received(rest)
            self._on_changed()

    def closed(self, reason: str) -> None:
        if not self.is_closed:
            self.reason = reason
            self.abort()
            self._on_changed()

    def _greeting(self) -> bytes:
        raise NotImplementedError

    def _message_bytes(self, begun: bytes) -> int:
        """Returns the size of the other end's handshake message, as far as its beginning shows that."""
        raise NotImplementedError

    def _answered(self, link: Link, message: bytes) -> Tunnel | None:
        """Handles the other end's handshake message. Returns None to refuse it."""
        raise NotImplementedError


class RelayEnd(TunnelEnd):
    """Connects to the primary. A refusal shows as a tunnel that closes before it has accepted any stream."""

    def __init__(self, world: World, route: Route, stall_ms: int, on_changed: Callable[[], None]) -> None:
        super().__init__(world, on_changed)
        self.route = route
        world.connect(route.host, route.bus_port, self, stall_ms=stall_ms, by_tls=route.by_tls)

    def _greeting(self) -> bytes:
        return RELAY_LINK

    def _message_bytes(self, begun: bytes) -> int:  # noqa: ARG002 - it is always a nonce
        return _NONCE_BYTES

    def _answered(self, link: Link, message: bytes) -> Tunnel:
        link.write(_proof(self.route.key, message))
        return Tunnel(self._world, link)


class AcceptedEnd(TunnelEnd):
    """Takes over a bus connection that began with RELAY_LINK.

    `accept_for` takes `entry_id`, which is "" for a relay, and returns None to refuse the tunnel.
    """

    def __init__(self, world: World, key: bytes, accept_for: Callable[[str], Accept | None]) -> None:
        super().__init__(world, lambda: None)
        self.entry_id = ""
        self._key = key
        self._accept_for = accept_for
        self._nonce = world.secret(_NONCE_BYTES)

    def _greeting(self) -> bytes:
        return self._nonce

    def _message_bytes(self, begun: bytes) -> int:
        if len(begun) >= _PROOF_BYTES and not self._is_proof(begun):
            return _PROOF_BYTES
        is_relay = begun[_PROOF_BYTES : _PROOF_BYTES + 1] == b"\0"
        return _PROOF_BYTES + (0 if is_relay else ENTRY_ID_BYTES)

    def _is_proof(self, message: bytes) -> bool:
        return hmac.compare_digest(message[:_PROOF_BYTES], _proof(self._key, self._nonce))

    def _answered(self, link: Link, message: bytes) -> Tunnel | None:
        self.entry_id = message[_PROOF_BYTES : _PROOF_BYTES + _ID_BYTES].decode(errors="replace")
        accept = self._accept_for(self.entry_id) if self._is_proof(message) else None
        return None if accept is None else Tunnel(self._world, link, accept)
