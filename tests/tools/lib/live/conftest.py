from __future__ import annotations

import pytest


@pytest.fixture(autouse=True)
def fast_polling(monkeypatch: pytest.MonkeyPatch) -> None:
    """Shortens the interval at which ClusterMonitor polls the nodes."""
    monkeypatch.setattr("starling.tools.lib.live.monitor._POLL_S", 0.2)
