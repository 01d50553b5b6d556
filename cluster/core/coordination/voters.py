"""Sends the autopilot's messages, and decides whether a set of answers is a majority of the primaries."""

from __future__ import annotations

from collections import deque
from collections.abc import Mapping

from starling.cluster.core.data.view_hash import digest
from starling.cluster.core.failover.write_acks.sync_records import SyncRecords
from starling.cluster.core.state import parts
from starling.protocol.gossip.autopilot_messages import AutopilotMessage, Witness
from starling.protocol.values import component


@component
class Witnesses:
    """The voters are the primaries that own slots, as in a failover. That set changes in two ways:

    - A replica replaces a voter. It inherits the voter's state through the failover votes, and the old voter
      stops counting, by the rules in failover/write_acks/sync_records.py.
    - A step adds or removes one voter. Majorities of the old and the new set then overlap. An answer counts
      only between nodes that see the same set, so a majority knows of each change before the next one starts.

    With a list of voters, the record moves with that list instead (voter_agreement.py).
    """

    _members: parts.Members
    _voters: parts.Voters
    _records: SyncRecords

    def __post_init__(self) -> None:
        self._hashed_ids: tuple[str, ...] = ()
        self._hash = 0

    def witness(self) -> Witness:
        """Returns what this node adds to its answers."""
        # Where members vote, a primary need not be listed.
        if not (self._voters.include_me or self._members.me.owned):
            return Witness()
        if self._voters.ids is not self._hashed_ids:
            self._hashed_ids, self._hash = self._voters.ids, digest("".join(self._voters.ids))
        return Witness(self._hash ^ self._voters.stated_version, self._records.voted_out())

    def is_majority(self, answers: Mapping[str, Witness], *, implies_self: bool = True) -> bool:
        """Returns whether these members, by id, are a majority, by default together with this node."""
        own = self.witness()
        if implies_self:
            answers = {**answers, self._members.me.node_id: own}
        voted_out = {
            node_id: witness.voted_out for node_id, witness in answers.items() if witness.voters == own.voters
        }
        return bool(self._members.me.owned) and self._voters.is_majority(voted_out)


@component
class Messenger:
    """Sends messages to members by id. The coordinator is a member too, and its messages to itself wait in
    `local`.
    """

    _outbox: parts.Outbox
    _members: parts.Members
    _management: parts.Management

    def __post_init__(self) -> None:
        self.local: deque[AutopilotMessage] = deque()

    def header(self) -> tuple[str, int, int]:
        """Returns the first three fields of a message: the sender, its epoch and its term."""
        return *self._outbox.header(), self._management.saved.term

    def answer(self, node_id: str, message: AutopilotMessage) -> None:
        """Replies to the message being handled, by the transport that it came on."""
        if (peer := self._members.get(node_id)) is not None:
            self._outbox.answer(peer, message)
        else:
            self.send(node_id, message)

    def send(self, node_id: str, message: AutopilotMessage) -> None:
        if node_id == self._members.me.node_id:
            self.local.append(message)
        elif (peer := self._members.get(node_id)) is not None:
            self._outbox.send(peer, message)

    def next_local(self) -> AutopilotMessage:
        return self.local.popleft()

    def drop_local(self) -> None:
        self.local.clear()
