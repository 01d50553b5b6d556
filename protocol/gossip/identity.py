"""The bus messages that keep two processes from using one node id. cluster/core/identity/ has the protocol.

`run` is a random number that tells the asking process from any other with its node id.
"""

from __future__ import annotations

from enum import IntEnum
from typing import ClassVar

from starling.protocol.gossip.messages import ClaimFact, MemberFact, Message, SyncRecord, VoterList
from starling.protocol.values import value


class Finding(IntEnum):
    PENDING = 0
    """Sent to the asking process: the sender is trying the member's address, or knows no such member."""
    AT_ADDRESS = 1
    """Sent to the member's address: the process that receives this holds the id."""
    IN_USE = 2
    """Sent to the asking process: another one has answered at the member's address."""
    MOVED = 3
    """Sent unasked to an address that the member no longer has."""


@value
class IdCheck(Message):
    """Asks whether the sender may use its node id. It announces `host` and `bus_port`."""

    kind: ClassVar[str] = "id-check"
    run: int
    host: str
    bus_port: int


@value
class IdStatus(Message):
    """What the sender knows of the member `node_id`.

    `claim` has only the slots that the member owns, and `record` is the in-sync record that applies to them.
    `saved_id` and `saved_offset` are from its last Probe or Ack. `voters` is a list of release 2.0.
    """

    kind: ClassVar[str] = "id-status"
    run: int
    node_id: str
    finding: Finding
    member: MemberFact | None = None
    claim: ClaimFact | None = None
    record: SyncRecord | None = None
    voters: VoterList | None = None
    saved_id: str = ""
    saved_offset: int = 0


@value
class IdInUse(Message):
    """Answers an IdStatus that was meant for another process with the sender's node id."""

    kind: ClassVar[str] = "id-in-use"
    run: int
