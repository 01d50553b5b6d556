"""Who holds all that a primary has acknowledged, as the voters know it (cluster-write-acks).

A primary that promises acknowledged writes acknowledges one only when every replica that may be elected has
it. Which ones may, it says in a record, and it counts on a record only when a majority of the primaries that
own slots have it on disk (in_sync.py). A voter votes for nobody whom the newest record that it knows leaves
out. Why no acknowledged write is lost, then:

- Whoever is elected has a majority. It shares a voter with the majority that took the record. If that voter
  took the record first, it has refused whom the record leaves out. If it voted first, it has taken no record
  of that primary since: a vote puts up a fence, which a word of a lower term does not pass. Both are about
  the owner of the slots that are asked for, whomever the candidate followed when it was last heard of.
- A voter may be replaced meanwhile, and not have heard of it. Votes carry the records: the new one knows all
  that a majority of the voters knew when they chose it. What its predecessor says after one of them has voted
  against it counts for nothing, be it a receipt, a vote or an answer to a probe: all of these name the owners
  whom their sender doubts so, and every majority has one that does. It goes on when the sender has heard of
  the successor, for others may not have: until the one replaced has let go itself, and as long after that as
  its last words may be counted.
- A new primary's own records begin where its predecessor's end: until it has one, the last record that names
  it as in sync holds for its replicas as well.
- A replaced primary that has not heard of it may answer reads until the word that it got from a voter has
  grown old. So a voter takes no record from the new one before that: nobody acknowledges anything earlier.
  A voter that has just come to its place, or back to it, does not know what was answered from there, and
  waits as well.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import replace

from starling.cluster.core.failover import shards
from starling.cluster.core.failover.granted_votes import GrantedVotes
from starling.cluster.core.peers import Peer
from starling.cluster.core.state import State
from starling.protocol.gossip.messages import ElectionEnded, InSync, InSyncAck, SyncRecord

ID_LENGTH = 40
_HEX = frozenset("0123456789abcdef")


class SyncRecords:
    """What this node knows of others' records, and its own. Kept in nodes.conf."""

    def __init__(self, state: State) -> None:
        self._state = state
        self._seated_ms: int | None = None
        self._began_ms = state.now_ms
        self._votes = GrantedVotes()

    def seated(self) -> None:
        """This node has come to own slots that were another's, or its own in an earlier life."""
        self._seated_ms = self._state.now_ms

    def about(self, primary: Peer) -> SyncRecord | None:
        """The newest word on whose data may take this primary's place: its own, or that of the one whose
        place it took. If others know that one of its replicas has come to lead since, whose claim we have not
        heard, that is the place which it leads from."""
        known = self._state.sync_records
        own = known.get(primary.node_id)
        found = [own] if own is not None and own.version else []
        found += [
            record
            for record in known.values()
            if primary.node_id in record.members and not self._owns_slots(record.primary_id)
        ]
        newest = max(found, key=_age, default=None)
        if newest is None:
            return None
        for record in sorted(known.values(), key=_age):
            is_next = _age(record) > _age(newest) and record.primary_id in newest.members
            if is_next and self._is_ahead(record):
                newest = record
        return newest

    def _is_ahead(self, record: SyncRecord) -> bool:
        """Whether it is about a term that we have not heard its primary claim."""
        author = self._state.peers.get(record.primary_id)
        return author is not None and record.version > 0 and record.term > author.config_epoch

    def _owns_slots(self, node_id: str) -> bool:
        peer = self._state.peers.get(node_id)
        return peer is not None and bool(peer.owned)

    def forbids(self, candidate: Peer, primary: Peer) -> bool:
        """Whether the candidate may lack what the primary has acknowledged."""
        record = self.about(primary)
        if record is None or not record.members:
            return False
        return candidate.node_id not in (record.primary_id, *record.members)

    def fence(self, primary: Peer, candidate: Peer, epoch: int, slots: int) -> None:
        """We vote, in this epoch, for the candidate to have these slots of this primary. The caller saves."""
        if not self._votes.knows(primary.node_id):
            self._votes.fix(primary.node_id, self._fence(primary))
        self._votes.add(primary.node_id, candidate.node_id, epoch, slots, self._state.now_ms)
        primary.voted_epoch = epoch
        known = self._state.sync_records
        if known or self._state.settings.write_acks:
            record = known.get(primary.node_id) or SyncRecord(primary.node_id, 0, 0, 0, ())
            known[primary.node_id] = replace(record, fence=max(record.fence, epoch))

    def withdraw(self, candidate: Peer, message: ElectionEnded) -> None:
        """The candidate has not won: lifts the fence that our vote for it put up."""
        state = self._state
        primary = state.peers.get(message.primary_id)
        if primary is None or not self._votes.withdraw(
            primary.node_id, candidate.node_id, message.election_epoch
        ):
            return
        primary.voted_epoch = self._votes.last_epoch(primary.node_id)
        record = state.sync_records.get(primary.node_id)
        if record is not None:
            state.sync_records[primary.node_id] = replace(record, fence=primary.voted_epoch)
            state.save()

    def has_rival(self, primary: Peer, candidate_id: str = "") -> bool:
        """Whether we voted within two node timeouts for another replica that may yet replace the primary."""
        since_ms = self._state.now_ms - 2 * self._state.settings.node_timeout_ms
        return self._votes.has_rival(primary, candidate_id, since_ms)

    def doubted(self) -> tuple[str, ...]:
        """Those whom we have voted to replace, in an epoch that they have not come to, if somebody may count
        their words still. Nobody where nothing was ever promised."""
        state = self._state
        if not (state.sync_records or state.settings.write_acks):
            return ()
        suspects = (state.peers.get(node_id) for node_id in sorted({*state.primary_ids, *state.sync_records}))
        return tuple(peer.node_id for peer in suspects if peer is not None and self._is_doubted(peer))

    def doubts_primary_of(self, replica: Peer) -> tuple[str, ...]:
        """The part of doubted() that concerns a replica: it may be able to release our vote."""
        state = self._state
        primary = state.peers.get(replica.primary_id or "")
        if primary is None or not state.sync_records or not self._is_doubted(primary):
            return ()
        return (primary.node_id,)

    def voted_against_myself(self) -> bool:
        """Whether this primary has voted for its own successor in its present term."""
        return self._is_voted_against(self._state.me)

    def _is_doubted(self, peer: Peer) -> bool:
        return self._is_voted_against(peer) and self._may_count(peer)

    def _is_voted_against(self, peer: Peer) -> bool:
        # A vote to re-elect a primary gives it no successor, so its word still counts. Otherwise a primary
        # that dies during another's re-election could never be replaced.
        if self._votes.knows(peer.node_id):
            return self._votes.last_epoch_against(peer.node_id) > peer.config_epoch
        return self._fence(peer) > peer.config_epoch

    def _may_count(self, peer: Peer) -> bool:
        """Whether somebody may hold it for an owner of slots, and count what it has said as such."""
        let_go_ms = max(peer.led_ms, self._began_ms)
        return not peer.is_replica or self._state.now_ms - let_go_ms < 2 * self._state.settings.election_ms

    def _fence(self, peer: Peer) -> int:
        record = self._state.sync_records.get(peer.node_id)
        return max(peer.voted_epoch, record.fence if record is not None else 0)

    def _seat_fence(self, owner: Peer) -> int:
        """Below which term we take no word of this owner's: we have voted to replace it, or for whom it has
        replaced to stay."""
        claimants = [each for each in self._state.members if each.stale() and each.claims & owner.owned]
        if not owner.owned:
            claimants += [each for each in self._state.members if shards.supersedes(self._state, owner, each)]
        fences = (self._fence(each) for each in (owner, *claimants))
        return max(self._votes.last_epoch_for_slots(owner.owned), *fences)

    def has_voted_against(self, primary: Peer) -> bool:
        """Whether this node has voted to replace the primary in its current config epoch."""
        return self._seat_fence(primary) > primary.config_epoch

    def slotless_successor(self, peer: Peer) -> Peer | None:
        """The node that has taken over from a primary without slots. Lost slots show it for the others."""
        return None if peer.is_replica or peer.claims else shards.successor(self._state, peer)

    def all(self) -> tuple[SyncRecord, ...]:
        return tuple(self._state.sync_records.values())

    def learn(self, records: Iterable[SyncRecord]) -> None:
        """Takes in what a voter knows, whom we ask for its vote. The caller saves."""
        for record in records:
            known = self._state.sync_records.get(record.primary_id)
            fence = max(record.fence, known.fence if known is not None else 0)
            self._votes.fix(record.primary_id, record.fence)
            newest = record if known is None or _age(known) < _age(record) else known
            self._state.sync_records[record.primary_id] = replace(newest, fence=fence)

    def keep(self, record: SyncRecord) -> None:
        """The newest word of a primary, on disk before anyone hears that we have it. It takes the place of
        what was said by those whom it has replaced, but for a fence that is still wanted."""
        known = self._state.sync_records
        for other in list(known.values()):
            author = self._state.peers.get(other.primary_id)
            is_over = author is None or not (author.owned or self._is_doubted(author))
            if is_over and record.primary_id in other.members and _age(other) < _age(record):
                del known[other.primary_id]
        known[record.primary_id] = record
        self._state.save(durable=True)

    def receive(self, source: Peer, message: InSync) -> None:
        """A primary asks us to keep its record. If its replica relays the record, the same rules apply."""
        state, record = self._state, message.record
        author = state.member(record.primary_id)
        if author is None or record.primary_id not in (source.node_id, source.primary_id):
            return
        fence = self._seat_fence(author)
        known = state.sync_records.get(author.node_id)
        is_known = known is not None and _age(known) == _age(record)
        taken = is_known or (fence <= record.term and self._may_take(author, record, known))
        if taken and not is_known:
            self.keep(replace(record, fence=self._fence(author)))
        if author is not source:
            return
        state.answer(
            source,
            InSyncAck(
                state.me.node_id, state.current_epoch, record.term, record.version, taken, fence,
                self.doubted(),
            ),
        )  # fmt: skip

    def _may_take(self, source: Peer, record: SyncRecord, known: SyncRecord | None) -> bool:
        if source.is_replica or record.term > source.config_epoch:
            return False
        # A primary that imports its first slots owns none, and claims none.
        if not source.owned and (source.claims or self.slotless_successor(source) is not None):
            return False
        if known is not None and _age(known) > _age(record):
            return False
        return not self._one_replaced_may_serve()

    def _one_replaced_may_serve(self) -> bool:
        """Whether a primary that is replaced may still count on an answer that was given from here."""
        state = self._state
        if self._is_just_seated():
            return True
        since_ms = state.now_ms - state.settings.node_timeout_ms
        return any(
            peer.assented_ms > since_ms and (peer.stale() or self.slotless_successor(peer) is not None)
            for peer in state.members
        )

    def _is_just_seated(self) -> bool:
        state = self._state
        return self._seated_ms is not None and self._seated_ms > state.now_ms - state.settings.node_timeout_ms

    def shares_seat(self) -> bool:
        """Whether the one whose place this node took may still count itself: as voters, the two are one."""
        me = self._state.me
        return self._is_just_seated() and any(
            peer.stale() and peer.claims & me.owned for peer in self._state.members
        )


def sound(words: Mapping[str, Iterable[str]]) -> int:
    """How many of these voters count together: those whom none of them doubts. `words`: whom each doubts."""
    doubted = {node_id for ids in words.values() for node_id in ids}
    return sum(voter not in doubted for voter in words)


def settled(votes: Mapping[str, Iterable[str]]) -> frozenset[str]:
    """Who need not be asked again. While some votes do not count nobody is: doubts may have ended."""
    return frozenset(votes if sound(votes) == len(votes) else ())


def _age(record: SyncRecord) -> tuple[int, int]:
    return record.term, record.version


def to_text(records: Iterable[SyncRecord]) -> str:
    """The records as one word of nodes.conf."""
    return ";".join(
        f"{record.primary_id}:{record.term}:{record.version}:{record.fence}:{','.join(record.members)}"
        for record in records
    )


def from_text(text: str) -> dict[str, SyncRecord]:
    """The records of a word of nodes.conf. Raises ValueError."""
    records = {}
    for part in text.split(";") if text else ():
        primary_id, term, version, fence, members = part.split(":")
        ids_from_text(primary_id)
        ids = ids_from_text(members)
        if not all(word.isascii() and word.isdigit() for word in (term, version, fence)):
            raise ValueError("no number")
        records[primary_id] = SyncRecord(primary_id, int(term), int(version), int(fence), ids)
    return records


def ids_from_text(text: str) -> tuple[str, ...]:
    """Node ids with commas between them. Raises ValueError."""
    ids = tuple(text.split(",")) if text else ()
    if not all(len(node_id) == ID_LENGTH and _HEX.issuperset(node_id) for node_id in ids):
        raise ValueError("no node id")
    return ids
