"""Tests the table of a connection's transitions."""

from pathlib import Path

from starling.cluster.node.clients.states import TRANSITIONS, Event, State


def test_the_architecture_page_shows_the_table():
    page = (Path(__file__).parents[4] / "docs/internals/architecture.md").read_text()
    rows = [[cell.strip() for cell in line.split("|")[1:-1]] for line in page.splitlines()]
    assert ["state", *(event.name for event in Event)] in rows
    for state in set(State) - {State.CLOSED}:
        targets = {event: target.name for event, target in TRANSITIONS[state].items()}
        assert [state.name, *(targets.get(event, "") for event in Event)] in rows
