from __future__ import annotations

import pytest


@pytest.fixture(autouse=True)
def fast_polling(monkeypatch: pytest.MonkeyPatch) -> None:
    """Shortens the monitor's polling interval."""
    monkeypatch.setattr("starling.tools.live.monitor._POLL_S", 0.2)
