"""The autopilot's commands, which the server passes to Core.execute, and its effects."""

from __future__ import annotations

from typing import TypeAlias

from starling.protocol.gossip.autopilot_state import Change, Step
from starling.protocol.gossip.usage import NO_USAGE, Usage
from starling.protocol.values import value


@value
class NodeStatus:
    """What only the server knows about this node. It is sent whenever it changes.

    `synced_replicas` are the ids of the connected replicas that have finished their sync and keep up.
    `is_migrating` covers a slot migration that is still connecting.
    """

    usage: Usage = NO_USAGE
    synced_replicas: tuple[str, ...] = ()
    is_migrating: bool = False
    is_stopping: bool = False


@value
class MoveEnded:
    """Reports the end of the slot migration of step `number`. `error` is "" if the slots have moved."""

    number: int
    error: str


@value
class ChangeConfig:
    """Asks the coordinator for a change. A ChangeAnswered effect with this `request_id` follows."""

    request_id: int
    change: Change


@value
class MoveSlots:
    """Choose slots for this MOVE step, migrate them, and report the end with MoveEnded."""

    step: Step


@value
class CancelMove:
    """Cancel the slot migration of step `number` if that is still possible. MoveEnded follows either way."""

    number: int


@value
class DeleteData:
    """This node has left its shard. Delete its keys, and make sure that its files cannot restore them.

    - `may_be_last_copy`: the shard no longer serves, so the keys are set aside first.
    """

    may_be_last_copy: bool


@value
class ChangeAnswered:
    """The outcome of a ChangeConfig command: an error reply, or "" and the revision that has the change."""

    request_id: int
    error: str
    revision: int


AutopilotCommand: TypeAlias = NodeStatus | MoveEnded | ChangeConfig
AutopilotEffect: TypeAlias = MoveSlots | CancelMove | DeleteData | ChangeAnswered
