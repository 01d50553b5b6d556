"""Marks the replication ids that begin with a takeover, by an operator or from copies that seem lost.

An election keeps every acknowledged write, and a takeover need not. A node that returns much later must tell
the two apart before a full sync replaces its data. Snapshots and AOFs already list the earlier replication
ids, so a mark in the id outlasts restarts and further failovers, and any release passes it on.
"""

from __future__ import annotations

from starling.protocol.history import Offer
from starling.protocol.position import Position

_MARK = "7a4e0fe5"


def marked(replication_id: str) -> str:
    return _MARK + replication_id[len(_MARK) :]


def has_dropped_writes(primary: Position, ours: Position, data_offset: int) -> bool:
    """Returns whether the `primary` descends from a takeover that we have missed, and lacks some of our
    writes. The last of those ends at `data_offset`.
    """
    missed = dict(primary.lineage).keys() - dict(ours.lineage).keys()
    is_taken_over = any(each.startswith(_MARK) for each in missed)
    return is_taken_over and Offer(ours, data_offset).common_offset(primary) < min(data_offset, ours.offset)
