"""Fixtures for the tests of indexes."""

import pytest

from tests.support.local import QuietHost


@pytest.fixture
def jobs(monkeypatch):
    """The background jobs, which run only if the test advances them."""
    started = []
    monkeypatch.setattr(QuietHost, "in_background", lambda _, job: started.append(job))
    return started
