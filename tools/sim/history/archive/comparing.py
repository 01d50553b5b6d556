"""Decides whether a key can have had a value at some time within a period.

Unlike the check for linearizability, it ignores reads and all that follows the period, because a point may
have a write that a failover has then lost.
"""

from __future__ import annotations

from collections.abc import Sequence

from starling.tools.lib.histories.linearizability import READS, Kind, Operation

_DELETIONS = (Kind.DELETE, Kind.RELEASE)


def effective_writes(operations: Sequence[Operation]) -> list[Operation]:
    """Leaves out the reads, and the commands whose reply says that they have changed nothing."""
    return [each for each in operations if each.kind not in READS and each.result != 0]


def objection(writes: Sequence[Operation], value: str | None, first_us: int, last_us: int) -> str:
    """Takes the effective writes of one key. Returns why it cannot have had the value, or ""."""
    begun = [each for each in writes if each.called_us <= last_us]
    done = [each for each in begun if each.returned_us < first_us]
    if writes and writes[0].kind == Kind.INCREMENT:
        least = max((each.result or 0 for each in done), default=0)
        return "" if least <= int(value or 0) <= len(begun) else f"is not from {least} to {len(begun)}"
    if writes and writes[0].kind == Kind.APPEND:
        return _list_objection(begun, done, (value or "").split())
    ends_us = [
        each.returned_us for each in begun if (None if each.kind in _DELETIONS else each.value) == value
    ]
    if value is not None and not ends_us:
        return "had not been written"
    end_us = max(ends_us, default=0)
    return next((f"lacks the {each.summary}" for each in done if each.called_us > end_us), "")


def _list_objection(begun: list[Operation], done: list[Operation], elements: list[str]) -> str:
    positions = {element: at for at, element in enumerate(elements, 1)}
    if len(positions) < len(elements):
        return "repeats an element"
    if unknown := positions.keys() - {each.value for each in begun}:
        return f"has {min(unknown)}, which had not been appended"
    due = (*done, *(each for each in begun if each.result and each.value in positions))
    return next((f"lacks the {it.summary}" for it in due if positions.get(it.value or "") != it.result), "")
