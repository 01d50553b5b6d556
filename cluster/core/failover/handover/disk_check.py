"""Finds out whether an election could finish quickly, before a primary pauses its clients for one.

The candidate and its voters must fsync. Their health does not show that they can: shared storage
slows down on each node at a different moment, and an idle disk shows nothing. So each proves it by an fsync.
"""

from __future__ import annotations

from starling.cluster.core.failover.elections.ranking import preference
from starling.cluster.core.peers import Peer
from starling.cluster.core.state import parts
from starling.protocol.gossip.health import NodeHealth
from starling.protocol.gossip.messages import DiskChecked, DiskCheckRequest
from starling.protocol.values import component

_PREFERRED_MS = 500
"""How long, from the start of the check, to wait for a preferred replica if another has already passed."""
_REPEAT_MS = 1000
_SLOW_MS = 1000
_VALID_MS = 500
"""How long a result counts, if this node was too busy to use it at once."""


def can_elect_successor(members: parts.Members, voters: parts.Voters, ids: set[str]) -> bool:
    """Returns whether the live voters among `ids` could elect our successor. In a sharded cluster with write
    acks, our own vote does not count.
    """
    absent = {*voters.failing_ids}
    if not voters.primary_may_vote():
        absent.add(members.me.node_id)
    return len(ids.intersection(voters.ids) - absent) >= voters.quorum


@component
class DiskCheck:
    """Runs one check at a time, and answers those of other nodes."""

    _env: parts.Environment
    _outbox: parts.Outbox
    _members: parts.Members
    _voters: parts.Voters

    def __post_init__(self) -> None:
        self._me = self._members.me
        self._replicas: list[Peer] = []
        self._passed: set[str] = set()
        self._ends_ms: int | None = None
        self._began_ms = self._repeat_ms = 0
        self._saved_for = "", 0

    def begin(self, replicas: list[Peer], limit_ms: int) -> None:
        """Asks these possible successors and the voters for an fsync."""
        self._replicas, self._passed, self._ends_ms = replicas, set(), self._env.now_ms + limit_ms
        self._began_ms = self._repeat_ms = self._env.now_ms
        self.tick()

    def repeat_deadline_ms(self) -> int | None:
        return None if self._ends_ms is None else self._repeat_ms

    def tick(self) -> None:
        """Repeats the request to the nodes that have not passed, since one may have restarted, recovered or
        been replaced.
        """
        if self._ends_ms is None or self._env.now_ms < self._repeat_ms:
            return
        self._repeat_ms = self._env.now_ms + _REPEAT_MS
        request = DiskCheckRequest(*self._outbox.header(), self._ends_ms)
        for member in {each.node_id: each for each in (*self._replicas, *self._voters.peers)}.values():
            if not (member is self._me or member.failing or member.node_id in self._passed):
                self._outbox.send(member, request, reliable=True)
        if self._me.node_id not in self._passed and self._save():  # Our own vote needs the same proof.
            self._passed.add(self._me.node_id)

    def _save(self) -> bool:
        """Asks for an fsync of nodes.conf, and returns True. Returns False instead if the disk is known to be
        slow: checks could then pile up, and delay a save that clients are waiting for.
        """
        if self._me.health is NodeHealth.DISK_STALLED or (
            not self._outbox.is_durable and self._outbox.save_ms > _SLOW_MS
        ):
            return False
        self._outbox.save(durable=True)
        return True

    def deadline_ms(self) -> int | None:
        """Returns when to end the running check, if any. It ends at once when a preferred replica has
        passed.
        """
        if self._ends_ms is None or not (electable := self._electable()):
            return self._ends_ms
        has_best = min(map(preference, self._replicas)) in map(preference, electable)
        return self._env.now_ms if has_best else self._began_ms + _PREFERRED_MS

    def end(self) -> list[Peer] | None:
        """Returns the replicas that could be elected quickly, or None if there is no recent check."""
        ends_ms, self._ends_ms = self._ends_ms, None
        return None if ends_ms is None or self._env.now_ms > ends_ms + _VALID_MS else self._electable()

    def _electable(self) -> list[Peer]:
        saved = self._passed if self._outbox.is_durable else self._passed - {self._me.node_id}
        if not can_elect_successor(self._members, self._voters, saved):
            return []
        return [each for each in self._replicas if each.node_id in self._passed]

    def receive(self, source: Peer, message: DiskCheckRequest | DiskChecked) -> None:
        if isinstance(message, DiskCheckRequest):
            check = source.node_id, message.number
            if check == self._saved_for or self._save():  # A second save would delay the election.
                self._saved_for = check
                self._outbox.answer(source, DiskChecked(*self._outbox.header(), message.number))
        elif message.number == self._ends_ms:
            self._passed.add(source.node_id)
