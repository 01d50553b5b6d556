import pytest

from starling.tools.lib.client import waiting
from starling.tools.lib.nodes import retry


@pytest.fixture
def no_retries(monkeypatch):
    """Makes slot migrations and repairs give up after the first failed attempt."""
    monkeypatch.setattr(retry, "RETRY_S", -1.0)


@pytest.fixture
def no_pauses(monkeypatch):
    """Makes slot migrations and repairs retry without sleeping, since the fake cluster recovers instantly."""
    monkeypatch.setattr(waiting, "_POLL_S", 0)
    monkeypatch.setattr(waiting, "_SLEEP_FACTOR", 0)
