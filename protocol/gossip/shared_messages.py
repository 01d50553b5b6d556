"""The cluster bus messages for the shared state, with their wire formats.

Secrets travel only in the `encrypted` fields, under the public `key` that the receiver has sent.
"""

from __future__ import annotations

from enum import IntEnum
from typing import ClassVar, Final

from starling.protocol.gossip.autopilot_messages import WITNESS, AutopilotMessage, Witness
from starling.protocol.gossip.autopilot_state import NO_STAMP, STAMP, Stamp
from starling.protocol.gossip.fields import (
    BYTES,
    FLAG,
    TEXT,
    U32,
    U64,
    VERSION,
    Layout,
    enumeration,
    many,
    record,
)
from starling.protocol.values import value

NAMED_MAX: Final = 64
"""How many members an EditReply names."""


@value
class StampRequest(AutopilotMessage):
    """Asks a voter which shared state is current."""

    kind: ClassVar[str] = "shared-req"
    nonce: int


@value
class StampReply(AutopilotMessage):
    """The `agreed` state that the sender has, and the one that is `recorded` in its newest record.

    `quorum` is the size of a majority in the sender's view, or 0 if its answer does not count.
    """

    kind: ClassVar[str] = "shared-ack"
    nonce: int
    witness: Witness
    quorum: int
    agreed: Stamp
    record_term: int
    record_number: int
    recorded: Stamp


@value
class ChunkRequest(AutopilotMessage):
    """Asks for the encoded entries of `stamp` that were written after version `since`, from byte `offset`."""

    kind: ClassVar[str] = "chunk-req"
    stamp: Stamp
    since: int
    offset: int
    key: bytes


@value
class Chunk(AutopilotMessage):
    kind: ClassVar[str] = "chunk"
    stamp: Stamp
    since: int
    offset: int
    encrypted: bytes


@value
class EditRequest(AutopilotMessage):
    """Asks the coordinator for the outcome of a change. The edits are included only when it asks for them."""

    kind: ClassVar[str] = "edit-req"
    request_id: int
    encrypted: bytes = b""


class EditOutcome(IntEnum):
    SEND_EDITS = 0
    AGREED = 1
    CONFLICT = 2
    REFUSED = 3


@value
class Unconfirmed:
    """A member that has not confirmed a change. Without an `error`, it has not answered."""

    address: str
    error: str


@value
class EditReply(AutopilotMessage):
    """`stamp` is that of a state which has the change, or the entry that it conflicts with."""

    kind: ClassVar[str] = "edit-ack"
    request_id: int
    outcome: EditOutcome
    stamp: Stamp = NO_STAMP
    error: str = ""
    unconfirmed: tuple[Unconfirmed, ...] = ()
    key: bytes = b""


@value
class UnstoredSettings(AutopilotMessage):
    """The sender's directives that are in force but not stored.

    It promises nothing about the sender's files, so it never waits for a save. The receiver of a request
    tests its disk, and replies with its own `entries`.
    """

    kind: ClassVar[str] = "unstored"
    entries: bytes
    is_request: bool
    disk_fails: bool


_POSITION = {"term": VERSION, "stamp": STAMP, "since": VERSION, "offset": U32}

SHARED_LAYOUTS: Final = {
    87: Layout(StampRequest, {"term": VERSION, "nonce": U64}),
    88: Layout(
        StampReply,
        {
            "term": VERSION,
            "nonce": U64,
            "witness": WITNESS,
            "quorum": U32,
            "agreed": STAMP,
            "record_term": VERSION,
            "record_number": VERSION,
            "recorded": STAMP,
        },
    ),
    89: Layout(ChunkRequest, {**_POSITION, "key": BYTES}),
    90: Layout(Chunk, {**_POSITION, "encrypted": BYTES}),
    91: Layout(EditRequest, {"term": VERSION, "request_id": U64, "encrypted": BYTES}),
    92: Layout(
        EditReply,
        {
            "term": VERSION,
            "request_id": U64,
            "outcome": enumeration(EditOutcome),
            "stamp": STAMP,
            "error": TEXT,
            "unconfirmed": many(record(Unconfirmed, {"address": TEXT, "error": TEXT}), NAMED_MAX),
            "key": BYTES,
        },
    ),
    100: Layout(
        UnstoredSettings, {"term": VERSION, "entries": BYTES, "is_request": FLAG, "disk_fails": FLAG}
    ),
}
"""The layouts by wire number, which codec.py adds to its own."""
