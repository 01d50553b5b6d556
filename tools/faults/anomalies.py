"""Classifies a linearizability violation as a lost write, a duplicated write, or a resurrected one (a deleted
value that came back).
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Literal, NamedTuple

from starling.tools.lib.histories.linearizability import Kind, Operation, check_appends, first_violation


class Anomaly(NamedTuple):
    """A consistency problem that `starling chaos` found with one key, such as a lost or duplicated write.

    `kind` is also the name of the field that lists the problem in the final report (run.Report).
    """

    kind: Literal["lost", "duplicated", "resurrected", "unreachable"]
    key: str
    detail: str


def anomalies(history: Sequence[Operation]) -> list[Anomaly]:
    """Returns the lost, duplicated or resurrected writes among one key's operations, or [] if they are
    linearizable.

    The history must end with a read made after all other operations. A Redis list gets one anomaly per
    missing or repeated element, and other keys get one for their first violation.
    """
    wrong = first_violation(history)
    if wrong is None:
        return []
    key, final = wrong.key, history[-1]
    found: list[Anomaly] = []
    if final.kind == Kind.READ_LIST:
        appends = check_appends(history, {key: (final.value or "").split()})
        found += [Anomaly("lost", key, f"element {each.split()[-1]} is missing") for each in appends.lost]
        found += [
            Anomaly("duplicated", key, f"element {each.split()[-1]} appears twice")
            for each in appends.doubled
        ]
    if found:
        return found
    detail = f"no order of the operations explains `{wrong.summary}`"
    if _counts_too_much(history, wrong):
        return [Anomaly("duplicated", key, detail)]
    return [Anomaly("resurrected" if _sees_deleted_value(history, wrong) else "lost", key, detail)]


def _counts_too_much(history: Sequence[Operation], wrong: Operation) -> bool:
    sent = sum(each.kind == Kind.INCREMENT and each.called_us <= wrong.returned_us for each in history)
    is_counter = any(each.kind == Kind.INCREMENT for each in history)
    return is_counter and int(wrong.result or wrong.value or 0) > sent


def _sees_deleted_value(history: Sequence[Operation], wrong: Operation) -> bool:
    """Returns whether `wrong` saw its key exist, although the last acknowledged write had deleted it."""
    finds_key = (
        wrong.value is not None
        if wrong.kind == Kind.READ
        else wrong.result == int(wrong.kind != Kind.ACQUIRE)
    )
    changes = [
        each
        for each in history
        if each.returned_us < wrong.called_us and each.kind != Kind.READ and each.result != 0
    ]
    last = max(changes, key=lambda each: each.returned_us, default=None)
    return finds_key and last is not None and last.kind in (Kind.DELETE, Kind.RELEASE)
