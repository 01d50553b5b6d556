"""Fixtures for tests that use the real event loop and operating system."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from starling.cluster.node.os.world import OsWorld


@pytest.fixture
def world() -> Iterator[OsWorld]:
    """An OsWorld that is closed after the test.

    An exception in a callback fails the test, unless the test sets its own `on_error`.
    """
    made = OsWorld()
    errors = []
    made.on_error = lambda _where, error: errors.append(error)
    yield made
    made.close()
    if errors:
        raise errors[0]
