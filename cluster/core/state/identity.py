"""Whether this process may speak for its node id (identity/check.py)."""

from __future__ import annotations

from starling.cluster.core.effects import IdentityChanged, ServingChanged
from starling.cluster.core.state.members import Members
from starling.cluster.core.state.outbox import Outbox
from starling.protocol.gossip.capabilities import Capability


class Identity:
    """Invariant: a process that does not hold its id is cut off from the members, as by a partition."""

    def __init__(self, outbox: Outbox, members: Members) -> None:
        self._outbox = outbox
        self._members = members
        self.used_at = ""
        """The client address of the process that has this node's id instead, or ""."""
        self._members_had_check = False

    @property
    def is_held(self) -> bool:
        return not self._outbox.is_muted

    @property
    def refusal(self) -> str:
        return f"This node stays out of the cluster, because the process at {self.used_at} has its node id"

    def restore(self, *, members_have_check: bool) -> None:
        self._members_had_check = members_have_check
        self._outbox.mute(is_muted=True)

    def members_have_check(self) -> bool:
        """Returns whether any running member would answer an IdCheck, so that silence proves nothing."""
        known = [peer for peer in self._members.others if peer.capabilities is not None]
        if not known:
            return self._members_had_check and bool(self._members.others)
        return all(peer.supports(Capability.ID_CHECK) for peer in known)

    def set_used_at(self, address: str) -> None:
        """Leaves the id to the process at `address`, or holds it if that is ""."""
        self.used_at = address
        self._outbox.mute(is_muted=bool(address))
        self._outbox.emit(IdentityChanged())
        self._outbox.emit(ServingChanged())
