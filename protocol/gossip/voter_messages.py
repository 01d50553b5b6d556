"""The messages by which a cluster changes its list of voters.

cluster/core/failover/voter_lists/voter_agreement.py has the protocol.
"""

from __future__ import annotations

from typing import ClassVar

from starling.protocol.gossip.autopilot_state import Record
from starling.protocol.gossip.messages import ClaimFact, MemberFact, Message, OpenVote, SyncRecord, VoterList
from starling.protocol.values import value


@value
class VoterProposal(Message):
    """Asks the receiver to accept `proposed` as the successor of list `version`. Without `proposed`, it asks
    for the promise to accept no lower `ballot`. With ballot 0, it only has the two nodes compare their lists.

    `old_list` is the list of release 2.0 that the proposal converts.
    """

    kind: ClassVar[str] = "voters-propose"
    version: int
    ballot: int = 0
    proposed: VoterList | None = None
    old_list: VoterList | None = None


@value
class VoterPromise(Message):
    """Answers a VoterProposal with the highest ballot that the sender has promised, whether that promise went
    to the receiver, and the list that the sender last accepted.
    """

    kind: ClassVar[str] = "voters-promise"
    version: int
    ballot: int
    is_granted: bool
    accepted: VoterList | None


@value
class Lease:
    """For how much longer a primary may serve reads. An empty id stands for any primary."""

    primary_id: str
    remaining_ms: int


@value
class VoterState(Message):
    """The sender's list of voters, with all that a voter of that list must know.

    `accepted_ballot` is that of the VoterProposal which this message accepts, or 0. The last five fields are
    as in a Vote.
    """

    kind: ClassVar[str] = "voters-state"
    voters: VoterList
    accepted_ballot: int
    last_vote_epoch: int
    members: tuple[MemberFact, ...]
    claims: tuple[ClaimFact, ...]
    leases: tuple[Lease, ...]
    records: tuple[SyncRecord, ...]
    voted_out: tuple[str, ...]
    open_votes: tuple[OpenVote, ...]
    coordinator_term: int
    coordinator_record: Record | None
