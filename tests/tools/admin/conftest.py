import pytest

from starling.tools.admin import retry, waiting


@pytest.fixture
def no_retries(monkeypatch):
    """The tools give up after the first failed attempt."""
    monkeypatch.setattr(retry, "RETRY_S", -1.0)


@pytest.fixture
def no_pauses(monkeypatch):
    """The tools retry at once: a fake cluster needs no time to recover."""
    monkeypatch.setattr(waiting, "_POLL_S", 0)
    monkeypatch.setattr(waiting, "_PAUSES", 0)
