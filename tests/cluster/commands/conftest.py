"""Fixtures for the tests of commands."""

import pytest

from starling.cluster.commands import BUILT_IN
from starling.cluster.spec.deferred import DeferredHandler


@pytest.fixture(scope="session", autouse=True)
def loaded_handlers():
    """A test that measures a request's memory must not count the import of its code."""
    for spec in BUILT_IN:
        if isinstance(spec.handler, DeferredHandler):
            spec.handler.load()
