"""What the bus asks about its peers when it has neither `cluster-secret` nor `tls-cluster`."""

from __future__ import annotations

from typing import NamedTuple, Protocol

from starling.cluster.core.effects import Address


class Applicant(NamedTuple):
    """The peer of a handshake. It owns `public_key` and knows the password hashes in `proven`, but its
    `identity` is only a claim.
    """

    identity: bytes
    public_key: bytes
    host: str
    proven: tuple[bytes, ...]
    is_dialed: bool
    """Whether this node has opened the link."""

    @property
    def credential(self) -> bytes:
        """The name under which the peer's links and datagram keys can be revoked."""
        return self.identity + self.public_key


class Admission(Protocol):
    """Decides who may use the bus. cluster/node/shared/bus_admission.py has the rule."""

    private_key: bytes

    @property
    def has_members(self) -> bool:
        """Whether this node knows other members."""

    @property
    def is_empty(self) -> bool:
        """Whether this node has no other members, slots or keys."""

    @property
    def is_closed(self) -> bool:
        """False while members may run release 1.4, which sends plaintext."""

    def password_hashes(self) -> list[bytes]:
        """Returns the hashes that this node can prove, the most likely first."""

    def judge(self, applicant: Applicant) -> bytes:
        """Returns ADMITTED or one of REFUSALS."""

    def calls_back(self, host: str) -> bool:
        """Whether to open a link to a peer that has sent plaintext."""

    def refused(self, peer: Address, verdict: bytes, *, is_ours: bool) -> None:
        """Reports that this node has refused a peer, or was refused by it."""

    def closed_by(self, identity: bytes) -> bool:
        """Reports to a node with an open bus that a peer has closed its own. True if it is a member."""

    def message_handled(self, *, is_plain: bool) -> None:
        """Reports that the core has handled a message, which may have changed the members."""
