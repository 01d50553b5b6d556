from __future__ import annotations

import pytest

from starling.tools.bench import slots
from starling.tools.bench.results import Plan
from starling.tools.bench.servers import REFERENCE
from tests.conftest import NO_SERVER, REQUIRED
from tests.e2e.cluster import REDIS_CLI


@pytest.mark.e2e
@pytest.mark.skipif(REDIS_CLI is None and not REQUIRED, reason=NO_SERVER)
def test_each_tool_moves_slots_without_and_with_keys(plan: Plan, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(slots, "SLOTS", 5)
    monkeypatch.setattr(slots, "KEYS", 16384)
    rows = list(slots.run_slots(plan))
    assert [row.title for row in rows] == [
        "empty slots, redis-cli",
        "empty slots, starling reshard",
        "slots with 1 small keys each, redis-cli",
        "slots with 1 small keys each, starling reshard",
    ]
    assert all((row.value(REFERENCE) or 0) > 0 for row in rows)
