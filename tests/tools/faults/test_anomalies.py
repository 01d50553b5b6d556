from __future__ import annotations

import pytest

from starling.tools.faults.anomalies import anomalies
from starling.tools.lib.histories.linearizability import NEVER_US, Operation


def kinds(*steps):
    """Returns the kinds of anomaly (such as "lost") found in consecutive operations on one key.

    Each operation is given as (kind, value, result). A result of "?" means that its outcome is unknown.
    """
    history = [
        Operation(1, kind, "k", value, 10 * at, *((NEVER_US,) if result == "?" else (10 * at + 5, result)))
        for at, (kind, value, result) in enumerate(steps)
    ]
    return [anomaly.kind for anomaly in anomalies(history)]


@pytest.mark.parametrize(
    ("final", "expected"), [("a", []), ("a b", []), ("b", ["lost"]), ("a b b", ["duplicated"])]
)
def test_missing_and_repeated_list_elements_are_classified(final, expected):
    assert kinds(("append", "a", 1), ("append", "b", "?"), ("read-list", final, None)) == expected


@pytest.mark.parametrize(
    ("final", "expected"), [("1", []), ("2", []), (None, ["lost"]), ("3", ["duplicated"])]
)
def test_too_low_and_too_high_counters_are_classified(final, expected):
    assert kinds(("increment", None, 1), ("increment", None, "?"), ("read", final, None)) == expected


def test_deleted_register_or_released_lock_that_returns_is_resurrected():
    assert kinds(("write", "a", None), ("delete", None, 1), ("read", "a", None)) == ["resurrected"]
    lock = [("acquire", "a", 1), ("release", "a", 1)]
    assert kinds(*lock, ("acquire", "b", 0), ("read", "a", None)) == ["resurrected"]


def test_lost_write_is_detected_despite_a_later_write():
    assert kinds(("acquire", "a", 1), ("acquire", "b", 1), ("read", "b", None)) == ["lost"]
