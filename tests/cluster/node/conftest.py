"""What the tests of the real World share."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from starling.cluster.node.os.world import OsWorld


@pytest.fixture
def world() -> Iterator[OsWorld]:
    """A real World; what is open in it at the end is closed. A test that expects a callback to raise sets
    `on_error`."""
    made = OsWorld()
    errors = []
    made.on_error = lambda _where, error: errors.append(error)
    yield made
    made.close()
    if errors:
        raise errors[0]
