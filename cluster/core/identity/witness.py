"""The other members' side of the id check (check.py)."""

from __future__ import annotations

from dataclasses import replace

from starling.cluster.core.effects import Address
from starling.cluster.core.failover.write_acks.sync_records import SyncRecords
from starling.cluster.core.peers import Peer
from starling.cluster.core.state import parts
from starling.protocol.gossip.identity import Finding, IdCheck, IdInUse, IdStatus
from starling.protocol.gossip.messages import MemberFact
from starling.protocol.values import component

CHECKS_KEPT = 256


@component
class Witness:
    """Finds out which process answers at a member's address, and reports what is known of that member."""

    _outbox: parts.Outbox
    _members: parts.Members
    _voters: parts.Voters
    _records: SyncRecords

    def __post_init__(self) -> None:
        self._reply_to: dict[tuple[str, int], tuple[Address, ...]] = {}
        """The addresses of the latest processes that have asked, by node id and run."""

    def receive_check(self, source: Address, check: IdCheck) -> None:
        announced = Address(check.host or source.host, check.bus_port, source.by_link)
        self._reply_to[check.sender, check.run] = tuple(dict.fromkeys((source, announced)))
        # This node is still checking its own id. If all members have moved, the sender may be the only one
        # that it can find.
        if self._outbox.is_muted:
            self._outbox.note_contact(source)
            self._outbox.note_contact(announced)
        if len(self._reply_to) > CHECKS_KEPT:
            del self._reply_to[next(iter(self._reply_to))]
        if (peer := self._members.get(check.sender)) is not None:
            status = self._status(check.sender, check.run, Finding.AT_ADDRESS)
            self._outbox.send(peer, status, reliable=source.by_link)
        self._reply(check, Finding.PENDING)

    def receive_in_use(self, message: IdInUse) -> None:
        self._reply(message, Finding.IN_USE)

    def _reply(self, message: IdCheck | IdInUse, finding: Finding) -> None:
        status = self._status(message.sender, message.run, finding)
        for address in self._reply_to.get((message.sender, message.run), ()):
            self._outbox.send(address, status, reliable=address.by_link)

    def notify_moved(self, peer: Peer, old: MemberFact) -> None:
        """Notifies a member's old address that the id has moved. A process that still runs there gets no
        other message, and would go on serving. It is sent over TCP, because datagram keys are filed by node
        id, and may now be those of the other process.
        """
        if is_elsewhere(old, peer):
            status = self._status(peer.node_id, 0, Finding.MOVED)
            self._outbox.send(Address(old.host, old.bus_port), status, reliable=True)

    def _status(self, node_id: str, run: int, finding: Finding) -> IdStatus:
        status = IdStatus(*self._outbox.header(), run, node_id, finding)
        if (peer := self._members.get(node_id)) is None:
            return status
        return replace(
            status,
            member=peer.member_fact(),
            claim=replace(peer.claim_fact(), slots=peer.claims & peer.owned),
            record=None if peer.is_replica else self._records.about(peer),
            voters=self._voters.old_list,
            saved_id=peer.saved_id,
            saved_offset=peer.saved_offset,
        )


def is_elsewhere(fact: MemberFact, peer: Peer) -> bool:
    """Returns whether the two have different bus addresses. A host is "" until its node has learned it."""
    return fact.bus_port != peer.bus_port or bool(fact.host and peer.host and fact.host != peer.host)
