"""A rumor in a node's hands, and what it remembers of it."""

from __future__ import annotations

from dataclasses import dataclass, field

from starling.cluster.core.gossip.delegation import Arc, Duty, Names, covers
from starling.protocol.gossip.messages import Fact


@dataclass(slots=True)
class Spreading:
    """A fact that this node is spreading, and the members that it has covered so far.

    `has` holds the members known to have the fact or to get it from another node; this node never sends it to
    them. `names` and `ranges` are the duties that this node has accepted, finished or not. `is_unsent` marks
    a rumor that started here and has not been sent yet.
    """

    fact: Fact
    expires_ms: int
    has: set[str] = field(default_factory=set)
    names: set[str] = field(default_factory=set)
    ranges: list[Arc] = field(default_factory=list)
    is_unsent: bool = False

    def accept_duty(self, duty: Duty) -> Duty | None:
        """Accepts a duty and returns what remains to be sent, or None if earlier duties already cover it."""
        if isinstance(duty, Names):
            new = tuple(
                node_id for node_id in duty.ids if node_id not in self.has and node_id not in self.names
            )
            self.names.update(new)
            return Names(new) if new else None
        if isinstance(duty, Arc):
            if any(covers(arc, duty) for arc in self.ranges):
                return None
            self.ranges.append(duty)
        # A Ring duty is not recorded. This node is on the ring too, and may later be handed a range of it by
        # a relay that relies on it to cover that range.
        return duty

    def open_names(self, duty: Names) -> Names:
        """Returns the members of a duty that are not yet known to have the fact."""
        return Names(tuple(node_id for node_id in duty.ids if node_id not in self.has))
