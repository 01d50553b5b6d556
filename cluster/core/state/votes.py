"""What binds this node as a voter: the in-sync records that it has stored, and the votes that fence them.

failover/write_acks/sync_records.py decides what to store, and how soon each change must be on disk.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from starling.cluster.core.peers import Peer
from starling.cluster.core.state.environment import Environment
from starling.cluster.core.state.granted_votes import GrantedVotes
from starling.cluster.core.state.members import Members
from starling.cluster.core.state.voters import Voters
from starling.protocol.gossip.messages import OpenVote, SyncRecord


class Votes:
    def __init__(self, env: Environment, members: Members, voters: Voters) -> None:
        self._settings = env.settings
        self._members = members
        self._voters = voters
        self.restore({}, GrantedVotes())

    def restore(self, records: dict[str, SyncRecord], granted: GrantedVotes) -> None:
        self._records = records
        self.records: Mapping[str, SyncRecord] = records
        """The in-sync record of each primary, by id."""
        self.granted = granted

    def put(self, record: SyncRecord) -> None:
        self._records[record.primary_id] = record

    def drop(self, primary_id: str) -> None:
        del self._records[primary_id]

    @property
    def uses_records(self) -> bool:
        """Whether this node or, as far as it knows, another one has cluster-write-acks."""
        return bool(self.records or self._settings.write_acks or self._voters.stated_version)

    def open_votes(self) -> tuple[OpenVote, ...]:
        """Returns the votes behind the fences of the stored records, where all their candidates are known."""
        return tuple(vote for primary in self._fenced() for vote in self.granted.open_votes(primary))

    def reelecting(self) -> list[str]:
        """Returns the ids of the primaries whose record is fenced only by votes to re-elect them."""
        return sorted(each.node_id for each in self._fenced() if not self.granted.is_against(each))

    def _fenced(self) -> Iterator[Peer]:
        for record in self.records.values():
            primary = self._members.peers.get(record.primary_id) if record.vote_fence else None
            if primary is not None and record.vote_fence > primary.config_epoch:
                yield primary
