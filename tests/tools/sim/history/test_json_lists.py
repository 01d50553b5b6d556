"""Histories notice a JSON write that a failover or a slot move loses or repeats."""

from __future__ import annotations

import json

import pytest

from starling.cluster.store import dump
from starling.cluster.store.json.document import Document
from starling.tools.lib.histories import json_lists
from starling.tools.sim.history.kinds import select
from starling.tools.sim.history.run import try_history
from tests.support.seeds import known_first

pytestmark = pytest.mark.slow


def test_a_write_that_a_failover_loses_is_found():
    kinds = select(["partition", "failover"])
    outcomes = (try_history(seed, 0, kinds) for seed in known_first(range(1, 40)))
    assert any(json_lists.NAME in write for each in outcomes for write in each.appends.lost)


@pytest.mark.parametrize(
    ("move", "copies", "finding"), [("cli-reshard", 0, "lost"), ("migrate-slots", 2, "doubled")]
)
def test_a_write_that_a_slot_move_loses_or_repeats_is_found(monkeypatch, move, copies, finding):
    payload_of = dump.dump

    def faulty(value, **options):
        if isinstance(value, Document):
            content = json.loads(value.text())
            content["items"][-1:] *= copies
            value = Document(json.dumps(content).encode())
        return payload_of(value, **options)

    monkeypatch.setattr(dump, "dump", faulty)
    outcomes = (
        try_history(seed, kinds=select([move]), duration_ms=2000) for seed in known_first(range(1, 20))
    )
    found = next(each for each in outcomes if getattr(each.appends, finding))
    assert found.wrong and all(map(json_lists.is_json, found.wrong))
