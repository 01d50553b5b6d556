"""Tests that the benchmark titles in `starling bench --json` never change, because programs identify results
by them.
"""

from __future__ import annotations

from starling.tools.bench.harness.results import Plan, Reading, run_rounds
from starling.tools.bench.harness.servers import STARLING
from starling.tools.bench.reports.json_output import row_json
from starling.tools.bench.sections import conditions, replica_cost, write_acks
from starling.tools.bench.sections.scripts import SCRIPTS


def test_row_and_its_readings_get_the_stable_title() -> None:
    measured = [Reading("SET, pipeline 16", 5.0, cpu_s=0.5, id="SET, 16 at a time"), Reading("SET", 1.0)]
    renamed, plain = map(row_json, run_rounds(Plan([STARLING], 1, 0, 0), [STARLING], lambda _: measured))
    reading = {"title": "SET, 16 at a time", "value": 5.0, "unit": "/s", "cpu_s": 0.5}
    assert renamed == {
        "id": "SET, 16 at a time",
        "title": "SET, 16 at a time",
        "unit": "/s",
        "ratio": None,
        "rounds": [{"Starling": reading}],
    }
    assert plain["id"] == plain["title"] == "SET"


def test_condition_titles_are_stable() -> None:
    groups = (conditions.VALUES, conditions.CLIENT_SETUPS, conditions.SERVER_SETUPS)
    groups += (conditions.DURABILITY, conditions.SECURITY)
    assert [condition.id or condition.label for group in groups for condition in group] == [
        "100 bytes",
        "10,000 bytes",
        "RESP3",
        "1 client",
        "1000 clients",
        "memory full",
        "in cluster mode",
        "appendfsync everysec",
        "one replica",
        "by a user with key patterns",
        "by TLS",
    ]


def test_script_and_replication_titles_are_stable() -> None:
    assert [*(script.id or script.name for script in SCRIPTS), replica_cost.ID, write_acks.ID] == [
        "EVALSHA, one GET",
        "EVALSHA, release of a lock",
        "EVALSHA, 1000 INCRs",
        "SET, 16 at a time: the replica's work",
        "SET, answered when a replica has it",
    ]
