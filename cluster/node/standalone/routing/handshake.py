"""Extends a tunnel's handshake by the entry node's id and its proofs of the passwords with which nodes join.

An owner takes the entry node's word for who a client is. The open bus of release 1.4 carries the relay key in
plaintext, so the proofs are needed until the bus has closed.
"""

from __future__ import annotations

import hmac
from collections.abc import Callable
from functools import partial
from typing import Final

from starling.cluster.core.core import Core
from starling.cluster.node.standalone.handshake import PrimaryEnd, RelayEnd, Route
from starling.cluster.node.standalone.tunnel import Address, Tunnel
from starling.cluster.node.world import Endpoint, Link, World
from starling.cluster.server.server import Server
from starling.protocol.gossip.discovery import PROOFS_MAX

_ID_BYTES: Final = 40
_PROOF_BYTES: Final = 32
_EXTENSION_BYTES: Final = _ID_BYTES + PROOFS_MAX * _PROOF_BYTES


def _proof(password_hash: bytes, key: bytes, nonce: bytes) -> bytes:
    return hmac.digest(password_hash, b"starling route " + key + nonce, "sha256")


def accepted_hashes(server: Server, core: Core) -> list[bytes] | None:
    """Adds the members' own login to the passwords, because no change of passwords separates that."""
    hashes = None if core.settings.passwords is None else core.settings.passwords.accepted_for_tunnels()
    return hashes and [*server.users.member.user.passwords, *hashes]


def known_hashes(server: Server, core: Core) -> list[bytes]:
    hashes = list(server.users.member.user.passwords)
    if (passwords := core.settings.passwords) is not None:
        # The owner may have restarted with a password that this node has only in its files so far.
        hashes += (*passwords.known(), *(passwords.accepted_for_tunnels() or ()))
    return list(dict.fromkeys(hashes))[:PROOFS_MAX]


class EntryEnd(RelayEnd):
    def __init__(self, world: World, route: Route, stall_ms: int, server: Server, core: Core) -> None:
        self._server, self._core = server, core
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
        extension = self._core.me.node_id.encode()
        # Without the key in them, any host that has taken over the address could guess passwords offline.
        if self.route.key:
            hashes = known_hashes(self._server, self._core)
            extension += b"".join([_proof(each, self.route.key, message) for each in hashes])
        link.write(extension.ljust(_EXTENSION_BYTES, b"\0"))
        return tunnel


class OwnerEnd(PrimaryEnd):
    def __init__(
        self,
        world: World,
        key: bytes,
        accept: Callable[[OwnerEnd, bool, tuple[Address, ...]], Endpoint | bytes | None],
    ) -> None:
        super().__init__(world, key, partial(accept, self))
        self._expected_bytes += _EXTENSION_BYTES
        self.node_id = ""
        self.is_trusted = False
        self._proofs: set[bytes] = set()

    def proves(self, accepted: list[bytes]) -> bool:
        """Takes a result of accepted_hashes()."""
        return not accepted or any(_proof(each, self.key, self._nonce) in self._proofs for each in accepted)

    def _answered(self, link: Link, message: bytes) -> Tunnel | None:
        extension = message[-_EXTENSION_BYTES:]
        self.node_id = extension[:_ID_BYTES].decode(errors="replace")
        starts = range(_ID_BYTES, _EXTENSION_BYTES, _PROOF_BYTES)
        self._proofs = {extension[start : start + _PROOF_BYTES] for start in starts}
        return super()._answered(link, message[:-_EXTENSION_BYTES])
