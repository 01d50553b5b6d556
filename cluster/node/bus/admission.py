"""What the bus asks about its peers when it has no `cluster-secret`."""

from __future__ import annotations

from typing import Final, NamedTuple, Protocol

from starling.cluster.core.effects import Address

UNPROVEN: Final = b"unproven"
"""A refusal of a peer that may have the password, but has not proved it. The peer is sent NEEDS_PASSWORD."""


class Applicant(NamedTuple):
    """The peer of a handshake. It owns `public_key` and knows the join keys and hashes in `proven`, but its
    `identity` is only a claim. Over TLS, a node of release 2.0 has no key and proves nothing.
    """

    identity: bytes
    public_key: bytes
    host: str
    proven: tuple[bytes, ...]
    dialed: Address | None
    """The address to which this node has opened the link, if it has."""
    has_old_members: bool = False
    """Whether the peer says that its members may run release 2.0."""

    @property
    def credential(self) -> bytes:
        """The name under which the peer's links and datagram keys can be revoked."""
        return self.identity + self.public_key


class Admission(Protocol):
    """Decides who may use the bus. cluster/node/shared/bus_admission.py has the rule."""

    private_key: bytes

    @property
    def has_old_members(self) -> bool:
        """Whether this node has members that may run release 2.0."""

    @property
    def has_members(self) -> bool: ...

    def provable(self) -> list[bytes]:
        """Returns the join keys and hashes that this node can prove, the most likely first."""

    def judge(self, applicant: Applicant) -> bytes:
        """Returns ADMITTED, UNPROVEN or one of REFUSALS."""

    def refused(self, peer: Address, verdict: bytes, *, is_ours: bool) -> None:
        """Reports that this node has refused a peer, or was refused by it."""

    def message_handled(self) -> None:
        """Reports that the core has handled a message, which may have changed the members."""
