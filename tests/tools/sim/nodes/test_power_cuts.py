from __future__ import annotations

import pytest

from starling.tools.sim.nodes.files import SimAppendFile
from starling.tools.sim.nodes.power_cuts import POLICIES, try_power_cuts
from tests.support.seeds import known_first


@pytest.mark.parametrize("policy", POLICIES)
@pytest.mark.parametrize("seed", range(3))
@pytest.mark.slow
def test_power_cuts_lose_no_more_than_the_policy_allows(seed: int, policy: str) -> None:
    found = try_power_cuts((seed, policy))
    assert found.broken == ""
    assert found.acknowledged > 0


def test_same_seed_gives_the_same_outcome() -> None:
    assert try_power_cuts((1, "everysec")) == try_power_cuts((1, "everysec"))


def test_missing_fsync_is_detected(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(SimAppendFile, "sync", lambda _: None)
    monkeypatch.setattr(SimAppendFile, "sync_soon", lambda _, done: done(""))
    for policy in POLICIES:
        assert any(try_power_cuts((seed, policy)).broken for seed in known_first(range(4)))
