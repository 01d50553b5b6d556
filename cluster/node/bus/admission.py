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

    def password_hashes(self) -> list[bytes]:
        """Returns the hashes that this node can prove, the most likely first."""

    def judge(self, applicant: Applicant) -> bytes:
        """Returns ADMITTED or one of REFUSALS."""

    def refused(self, peer: Address, verdict: bytes, *, is_ours: bool) -> None:
        """Reports that this node has refused a peer, or was refused by it."""

    def message_handled(self) -> None:
        """Reports that the core has handled a message, which may have changed the members."""
