"""Fixtures for tests that use the real event loop and operating system."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from starling.cluster.node.os.world import OsWorld


@pytest.fixture
def world() -> Iterator[OsWorld]:
    """Provides a real event loop and I/O layer (OsWorld), which is closed after the test. An exception in one
    of its callbacks fails the test, unless the test sets its own `on_error` handler.
    """
    made = OsWorld()
    errors = []
    made.on_error = lambda _where, error: errors.append(error)
    yield made
    made.close()
    if errors:
        raise errors[0]
