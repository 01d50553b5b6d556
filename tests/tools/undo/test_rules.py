"""Compaction rules, by which a write changes keys that it does not name."""

from random import Random

import pytest

from starling.protocol.resp.types import ErrorReply
from starling.tools.undo.replay import Dependents
from tests.support.local import Local
from tests.tools.undo.replays import (
    assert_values,
    room,  # noqa: F401 - a fixture
    run,
    undo,
)
from tests.tools.undo.rule_cases import CASES, RULES, SUM


@pytest.mark.parametrize("dependents", Dependents)
@pytest.mark.parametrize("case", CASES)
def test_the_buckets_are_as_without_the_bad_write(case, dependents):
    bad, later = CASES[case]
    values, conflicts = undo(RULES, bad, later, dependents)
    assert not conflicts
    assert_values(values, f"{RULES};{later.replace('|', ';')}")


@pytest.mark.parametrize(
    ("bad", "later"),
    [
        ("TS.ADD s 22 999", "TS.ADD s 22 1 ON_DUPLICATE LAST; TS.ADD s 41 1"),
        ("TS.ADD s 2 999", "TS.DEL d 0 0"),
        ("DEL s", f"TS.CREATE s; {SUM}"),
    ],
)
def test_a_conflict_leaves_all_keys_of_the_rule_alone(bad, later):
    values, conflicts = undo(RULES, bad, later)
    assert {"s", "d"} <= conflicts.keys()
    assert_values(values, f"{RULES};{bad};{later}")


def test_merge_does_not_replace_a_rule_with_its_open_bucket():
    assert "s" in undo(RULES, "TS.DELETERULE s d", SUM, Dependents.KEEP)[1]


def test_random_histories():
    random, clean = Random(1), 0
    for _ in range(25):
        run(local := Local(), RULES)
        parts = []
        for count in (2, 6):
            parts.append("")
            for _ in range(count):
                time = random.randrange(90)
                request = random.choice(
                    [f"TS.ADD s {time} {time}"] * 5
                    + [f"TS.DEL s {time} {time + 15}", f"TS.INCRBY s 1 TIMESTAMP {time + 40}"]
                    + ["DEL s", "DEL d"] * (count == 2)
                )
                changes = local.server.dirty
                if not isinstance(local.call(*request.split()), ErrorReply) and local.server.dirty > changes:
                    parts[-1] += f"{request};"
        values, conflicts = undo(RULES, *parts)
        assert_values(values, f"{RULES};{parts[0] * bool(conflicts)}{parts[1]}")
        clean += not conflicts
    assert clean > 10
