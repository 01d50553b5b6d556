"""Tests that the benchmark titles in `starling bench --json` never change, because programs identify results
by them.
"""

from __future__ import annotations

from starling.tools.bench import conditions, replica_cost, write_acks
from starling.tools.bench.json_output import json_title, row_json
from starling.tools.bench.load import PIPELINES
from starling.tools.bench.results import Reading, Row
from starling.tools.bench.scripts import SCRIPTS


def test_row_and_its_readings_get_the_stable_title() -> None:
    title = f"SET{list(PIPELINES)[1]}"
    reading = {"title": "SET, 16 at a time", "value": 5.0, "unit": "/s", "cpu_s": 0.5}
    assert row_json(Row(title, "/s", [{"Starling": Reading(title, 5.0, cpu_s=0.5)}])) == {
        "title": "SET, 16 at a time",
        "unit": "/s",
        "rounds": [{"Starling": reading}],
    }


def test_condition_titles_are_stable() -> None:
    groups = (conditions.VALUES, conditions.CLIENT_SETUPS, conditions.SERVER_SETUPS)
    groups += (conditions.DURABILITY, conditions.SECURITY)
    assert [json_title(f"SET, {condition.label}") for group in groups for condition in group] == [
        "SET, 100 bytes",
        "SET, 10,000 bytes",
        "SET, RESP3",
        "SET, 1 client",
        "SET, 1000 clients",
        "SET, memory full",
        "SET, in cluster mode",
        "SET, appendfsync everysec",
        "SET, one replica",
        "SET, by a user with key patterns",
        "SET, by TLS",
    ]


def test_script_and_replication_titles_are_stable() -> None:
    titles = [*(script.name for script in SCRIPTS), replica_cost.TITLE, write_acks.TITLE]
    assert list(map(json_title, titles)) == [
        "EVALSHA, one GET",
        "EVALSHA, release of a lock",
        "EVALSHA, 1000 INCRs",
        "SET, 16 at a time: the replica's work",
        "SET, answered when a replica has it",
    ]
