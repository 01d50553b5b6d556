"""Extends a tunnel's handshake by the entry node's id, so that a removed member's tunnels can be closed."""

from __future__ import annotations

from typing import Final

from starling.cluster.node.standalone.handshake import PrimaryEnd, RelayEnd, Route
from starling.cluster.node.standalone.tunnel import Accept, Tunnel
from starling.cluster.node.world import Link, World

_ID_BYTES: Final = 40
_EXTENSION_BYTES: Final = _ID_BYTES + 2048
"""The id is padded to the size that release 2.0 expects."""


class EntryEnd(RelayEnd):
    def __init__(self, world: World, route: Route, stall_ms: int, node_id: str) -> None:
        self._node_id = node_id
        self.failed_ms: int | None = None
        """When the attempt to connect failed, or the one before it while this one is under way."""
        self.probed_ms = world.now_ms()
        self.is_probing = True
        """Whether the node has yet to answer the handshake or probe that began at `probed_ms`."""
        super().__init__(world, route, stall_ms, lambda: None)

    def connected(self, link: Link) -> None:
        self.failed_ms = None
        super().connected(link)

    def closed(self, reason: str) -> None:
        if self._link is None:
            self.failed_ms = self._world.now_ms()
        super().closed(reason)

    def _answered(self, link: Link, message: bytes) -> Tunnel:
        self.is_probing = False
        tunnel = super()._answered(link, message)
        link.write(self._node_id.encode().ljust(_EXTENSION_BYTES, b"\0"))
        return tunnel


class OwnerEnd(PrimaryEnd):
    def __init__(self, world: World, key: bytes, accept: Accept) -> None:
        super().__init__(world, key, accept)
        self._expected_bytes += _EXTENSION_BYTES
        self.node_id = ""

    def _answered(self, link: Link, message: bytes) -> Tunnel | None:
        extension = message[-_EXTENSION_BYTES:]
        self.node_id = extension[:_ID_BYTES].decode(errors="replace")
        return super()._answered(link, message[:-_EXTENSION_BYTES])
