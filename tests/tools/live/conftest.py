from __future__ import annotations

import pytest


@pytest.fixture(autouse=True)
def quick(monkeypatch: pytest.MonkeyPatch) -> None:
    """The nodes are asked more often."""
    monkeypatch.setattr("starling.tools.live.monitor._POLL_S", 0.2)
