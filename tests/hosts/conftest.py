"""The fixture for tests that need network namespaces. It skips them where namespaces are unavailable."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.conftest import NO_HOSTS, REQUIRED
from tests.hosts.network import Network, why_not


@pytest.fixture
def network(tmp_path: Path) -> Iterator[Network]:
    """An empty virtual network, to which a test adds emulated hosts (network namespaces)."""
    reason = why_not()
    if reason and REQUIRED:
        pytest.fail(f"STARLING_REQUIRE_REDIS=1, but {NO_HOSTS}: {reason}")
    if reason:
        pytest.skip(f"{NO_HOSTS}: {reason}")
    made = Network(tmp_path)
    yield made
    made.close()
