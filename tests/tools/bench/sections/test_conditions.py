from __future__ import annotations

from dataclasses import replace

import pytest

from starling.tools.bench.harness.results import Plan
from starling.tools.bench.sections.conditions import (
    CLIENT_SETUPS,
    DURABILITY,
    SECURITY,
    SERVER_SETUPS,
    VALUES,
    Condition,
    run_conditions,
)
from tests.tools.bench.conftest import needs_redis_benchmark

pytestmark = pytest.mark.slow


@needs_redis_benchmark
@pytest.mark.parametrize(
    "condition", [*VALUES, *CLIENT_SETUPS, *SERVER_SETUPS, *DURABILITY, *SECURITY], ids=lambda one: one.label
)
@pytest.mark.ci_cases(4)
def test_requests_are_served_under_each_condition(plan: Plan, condition: Condition) -> None:
    """redis-benchmark fails on the first error reply, so finishing shows that all requests succeeded."""
    # Limit the clients, because a thousand take a second to connect on every run.
    rows = list(run_conditions(plan, (replace(condition, clients=min(condition.clients, 50)),)))
    assert [row.title for row in rows] == [
        f"{command}, {condition.label}{suffix}"
        for command in condition.commands
        for suffix in ("", ", pipeline 16")
    ]
