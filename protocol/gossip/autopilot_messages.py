"""The cluster bus messages of the autopilot, with their wire formats."""

from __future__ import annotations

from enum import IntEnum
from typing import ClassVar, Final

from starling.protocol.gossip.autopilot_state import (
    CHANGE,
    CONFIG,
    DATED_SPREAD,
    NO_STAMP,
    PROGRESS,
    RECORD,
    SHAPE,
    SPREAD,
    STAMP,
    STEP,
    Change,
    ClusterConfig,
    Progress,
    Record,
    Shape,
    Stamp,
    Step,
)
from starling.protocol.gossip.fields import (
    FLAG,
    NODE_ID,
    TEXT,
    U32,
    U64,
    VERSION,
    Layout,
    enumeration,
    many,
    optional,
    record,
)
from starling.protocol.gossip.messages import Message
from starling.protocol.gossip.usage import USAGE, Usage
from starling.protocol.spread import UNDATED, DatedSpread
from starling.protocol.values import value


@value
class AutopilotMessage(Message):
    """The base class. `term` is the highest coordinator term that the sender knows or asks for."""

    term: int


@value
class Witness:
    """What a primary adds to an answer that counts toward a majority.

    The answer counts only for a node with the same `voters`, the hash of the ids of the primaries with slots.
    `voted_out` lists the primaries that the sender has voted to replace, whose answers must not count with
    it.
    """

    voters: int = 0
    voted_out: tuple[str, ...] = ()


@value
class TermRequest(AutopilotMessage):
    """A primary asks the other primaries to make it the coordinator for `term`."""

    kind: ClassVar[str] = "term-req"


@value
class TermReply(AutopilotMessage):
    """Answers a TermRequest. With a `record`, the sender has promised `term` to the receiver on disk, and
    that is the newest record that it has stored. Without one, the sender has promised `term` to another.
    """

    kind: ClassVar[str] = "term-ack"
    record: Record | None
    witness: Witness


@value
class Poll(AutopilotMessage):
    """The coordinator's heartbeat, which every member answers with a Report.

    `number` is that of the coordinator's latest record. The `record` itself goes only to primaries that have
    yet to store it, and the agreed `config` only to members with an older one. Members fetch the agreed
    `shared` state from the sender, and the `staged` draft of the next one. `spread` is the agreed one.
    """

    kind: ClassVar[str] = "poll"
    sent_ms: int
    number: int
    progress: Progress
    record: Record | None
    config: ClusterConfig | None
    shared: Stamp = NO_STAMP
    staged: Stamp = NO_STAMP
    spread: DatedSpread = UNDATED


class Outcome(IntEnum):
    RUNNING = 0
    DONE = 1
    FAILED = 2


@value
class StepResult:
    """How far a node has come with the last step that it was given."""

    number: int = 0
    outcome: Outcome = Outcome.DONE
    error: str = ""


@value
class SharedStatus:
    """The shared state that a member has, the draft on its disk, and what it could not apply or save."""

    agreed: Stamp = NO_STAMP
    staged: Stamp = NO_STAMP
    is_applied: bool = False
    error: str = ""


NOTHING_SHARED: Final = SharedStatus()


@value
class Condition:
    """The part of a Report that seldom changes. A member reports a change at once.

    - `stored_term`, `stored_number`: the version of the record on its disk.
    - `revision`: that of its ClusterConfig.
    - `claim_version`: the version of its role and slots, which shows whether the coordinator's view is
      current.
    - `shape`, `zone`, `balance`: its directives. `ordinal` is its cluster-ordinal plus 1.
    - `busy_with`, `attached_step`, `in_sync`, `is_migrating`: as in the planner's Member.
    - `databases`: its number of databases, or 0 from release 2.0.
    """

    stored_term: int
    stored_number: int
    revision: int
    claim_version: int
    shape: Shape
    zone: str
    balance: str
    ordinal: int
    busy_with: str
    attached_step: int
    in_sync: tuple[str, ...]
    is_migrating: bool
    step: StepResult
    shared: SharedStatus = NOTHING_SHARED
    databases: int = 0


@value
class Report(AutopilotMessage):
    """A member's state. `poll_ms` and `number` echo its latest Poll, and `clock_ms` is its own time."""

    kind: ClassVar[str] = "report"
    poll_ms: int
    number: int
    clock_ms: int
    witness: Witness
    condition: Condition
    usage: Usage


class Request(IntEnum):
    """What a StepCommand asks for."""

    APPROVE = 0
    """The primary confirms that its shard can do without the step's node."""
    RUN = 1
    RUN_APPROVED = 2
    """Like RUN, after the primary has approved."""
    CANCEL = 3


@value
class StepCommand(AutopilotMessage):
    """Asks a member to do its part of an agreed step.

    `clock_ms` echoes the member's latest Report. The member ignores a command that it receives much later.
    """

    kind: ClassVar[str] = "step"
    step: Step
    request: Request
    clock_ms: int


@value
class ChangeRequest(AutopilotMessage):
    """Forwards an administrator's change to the coordinator.

    `revision` is that of the sender's ClusterConfig when its client asked. The change never overwrites what a
    later revision has set.
    """

    kind: ClassVar[str] = "change-req"
    request_id: int
    revision: int
    change: Change


@value
class ChangeReply(AutopilotMessage):
    """Reports that the agreed ClusterConfig of this `revision` has the change, or why it was refused."""

    kind: ClassVar[str] = "change-ack"
    request_id: int
    revision: int
    error: str


_NODE_IDS = many(NODE_ID, 1 << 16)
WITNESS: Final = record(Witness, {"voters": U64, "voted_out": _NODE_IDS})
_SHARED_STATUS = record(SharedStatus, {"agreed": STAMP, "staged": STAMP, "is_applied": FLAG, "error": TEXT})
_CONDITION = record(
    Condition,
    {
        "stored_term": VERSION,
        "stored_number": VERSION,
        "revision": VERSION,
        "claim_version": VERSION,
        "shape": SHAPE,
        "zone": TEXT,
        "balance": TEXT,
        "ordinal": U32,
        "busy_with": TEXT,
        "attached_step": VERSION,
        "in_sync": _NODE_IDS,
        "is_migrating": FLAG,
        "step": record(StepResult, {"number": VERSION, "outcome": enumeration(Outcome), "error": TEXT}),
    },
)

AUTOPILOT_LAYOUTS: Final = {
    60: Layout(TermRequest, {"term": VERSION}),
    61: Layout(
        TermReply,
        {"term": VERSION, "record": optional(RECORD), "witness": WITNESS},
        added={"record.shared": STAMP, "record.spread": DATED_SPREAD},
        nested_defaults={"record.shared": NO_STAMP, "record.spread": UNDATED},
    ),
    62: Layout(
        Poll,
        {
            "term": VERSION,
            "sent_ms": U64,
            "number": VERSION,
            "progress": PROGRESS,
            "record": optional(RECORD),
            "config": optional(CONFIG),
        },
        added={
            "record.shared": STAMP,
            "shared": STAMP,
            "staged": STAMP,
            "record.spread": DATED_SPREAD,
            "spread": DATED_SPREAD,
        },
        nested_defaults={"record.shared": NO_STAMP, "record.spread": UNDATED},
    ),
    63: Layout(
        Report,
        {
            "term": VERSION,
            "poll_ms": U64,
            "number": VERSION,
            "clock_ms": U64,
            "witness": WITNESS,
            "condition": _CONDITION,
            "usage": USAGE,
        },
        added={"condition.shared": _SHARED_STATUS, "condition.databases": U32},
        nested_defaults={"condition.shared": NOTHING_SHARED, "condition.databases": 0},
    ),
    64: Layout(
        StepCommand, {"term": VERSION, "step": STEP, "request": enumeration(Request), "clock_ms": U64}
    ),
    65: Layout(
        ChangeRequest,
        {"term": VERSION, "request_id": U64, "revision": VERSION, "change": CHANGE},
        added={"change.spread": optional(SPREAD)},
        nested_defaults={"change.spread": None},
    ),
    66: Layout(ChangeReply, {"term": VERSION, "request_id": U64, "revision": VERSION, "error": TEXT}),
}
"""The layouts by wire number, which codec.py adds to its own."""
