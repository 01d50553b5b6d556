"""Whether this process may speak for its node id (identity/check.py)."""

from __future__ import annotations

from starling.cluster.core.effects import IdentityChanged, ServingChanged
from starling.cluster.core.state.outbox import Outbox


class Identity:
    """Invariant: a process that does not hold its id is cut off from the members, as by a partition."""

    def __init__(self, outbox: Outbox) -> None:
        self._outbox = outbox
        self.holder_address = ""
        """The client address of the process that has this node's id instead, or ""."""
        self.is_confirmed = True
        """Whether a member's answer has reached this process at the id's address. Until then it does not
        replicate, because its acks would count for whichever process is there.
        """

    @property
    def is_held(self) -> bool:
        return not self._outbox.is_muted

    @property
    def refusal(self) -> str:
        return f"This node stays out of the cluster: the process at {self.holder_address} has its node id"

    def restore(self) -> None:
        self.is_confirmed = False
        self._outbox.mute(is_muted=True)

    def yield_to(self, address: str) -> None:
        self.holder_address, self.is_confirmed = address, False
        self._outbox.mute(is_muted=True)
        self._outbox.emit(IdentityChanged())
        self._outbox.emit(ServingChanged())

    def hold(self) -> None:
        self.holder_address = ""
        self._outbox.mute(is_muted=False)
        self._outbox.emit(ServingChanged())

    def confirm(self) -> None:
        if not self.is_confirmed:
            self.is_confirmed = True
            self._outbox.emit(IdentityChanged())
