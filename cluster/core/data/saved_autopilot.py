"""The autopilot's state in nodes.conf."""

from __future__ import annotations

import base64
from typing import Final

from starling.protocol.gossip.autopilot_state import (
    CONFIG,
    DATED_SPREAD,
    NO_CONFIG,
    NO_RECORD,
    NO_STAMP,
    RECORD,
    STAMP,
    ClusterConfig,
    Record,
    StepKind,
)
from starling.protocol.gossip.fields import FLAG, VERSION, Layout, MalformedFrame
from starling.protocol.spread import UNDATED
from starling.protocol.values import mutable


@mutable
class SavedAutopilot:
    """What a node must remember across restarts.

    - `term`: the highest coordinator term that it has promised or seen. It ignores lower ones.
    - `record`: the newest record that it has stored as a voter. It may never have been agreed.
    - `config`: the newest agreed settings of the cluster.
    - `last_step`: the number of the last step that it has started or refused. It never starts one twice.
    - `attached_step`: the number of the step that last made it a replica.
    - `is_released`: it has left a shard and has had no role since, so any keys in its files are obsolete.
    """

    term: int = 0
    record: Record = NO_RECORD
    config: ClusterConfig = NO_CONFIG
    last_step: int = 0
    attached_step: int = 0
    is_released: bool = False

    def is_being_removed(self, node_id: str) -> bool:
        """Returns whether the stored record removes this member, which then must not win a failover."""
        step = self.record.step
        is_open = step is not None and step.kind is StepKind.REMOVE and step.node_id == node_id
        return is_open or node_id in self.record.config.removed


_LAYOUT: Final = Layout(
    SavedAutopilot,
    {
        "term": VERSION,
        "record": RECORD,
        "config": CONFIG,
        "last_step": VERSION,
        "attached_step": VERSION,
        "is_released": FLAG,
    },
    added={"record.shared": STAMP, "record.spread": DATED_SPREAD},
    nested_defaults={"record.shared": NO_STAMP, "record.spread": UNDATED},
)
_EMPTY: Final = SavedAutopilot()


def to_text(saved: SavedAutopilot) -> str:
    """Returns the value of the `autopilot` variable: the bus encoding in Base64, or "" for no state."""
    if saved == _EMPTY:
        return ""
    data = bytearray()
    _LAYOUT.write(data, saved)
    return base64.b64encode(data).decode()


def from_text(text: str) -> SavedAutopilot:
    """Parses the result of to_text(). Raises ValueError."""
    if not text:
        return SavedAutopilot()
    try:
        return SavedAutopilot(**_LAYOUT.read(base64.b64decode(text, validate=True)))
    except MalformedFrame as error:
        raise ValueError(str(error)) from error
