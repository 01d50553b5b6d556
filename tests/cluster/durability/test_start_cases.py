"""Tests that the page about the start shows the table that decides."""

from pathlib import Path

from starling.cluster.durability.start_cases import CASES

PAGE = Path(__file__).parents[3] / "docs/internals/persistence.md"


def test_the_page_lists_the_cases_in_order():
    table = PAGE.read_text().partition("\n| case | `appendonly yes`")[2].partition("\n\n")[0]
    shown = [[cell.strip() for cell in line.split("|")[1:4]] for line in table.splitlines()[2:]]
    assert shown == [
        [case.name, *(each.value if each else "" for each in (case.with_aof, case.without_aof))]
        for case in CASES
    ]
