"""Fixtures for tests that need network namespaces, which are skipped where those are unavailable."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.conftest import NO_HOSTS, REQUIRED
from tests.hosts.network import Network, why_not
from tests.hosts.site import Site

pytest.register_assert_rewrite("tests.hosts.application", "tests.hosts.procedures")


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


@pytest.fixture
def blank_site(network: Network, request: pytest.FixtureRequest) -> Iterator[Site]:
    """A site to deploy, named by its config file and number of hosts, as in "durable-3"."""
    config, count = request.param.split("-")
    with Site(network, config, int(count)) as made:
        yield made
