"""The entry node's end of a tunnel, which also notes whether the other node answers."""

from __future__ import annotations

from starling.cluster.node.standalone.handshake import ENTRY_ID_BYTES, RelayEnd, Route
from starling.cluster.node.standalone.tunnel import Tunnel
from starling.cluster.node.world import Link, World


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
        link.write(self._node_id.encode().ljust(ENTRY_ID_BYTES, b"\0"))
        return tunnel
