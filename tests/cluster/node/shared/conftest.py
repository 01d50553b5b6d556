"""The fixture of the shared state's tests."""

import pytest

from tests.cluster.node.shared.cluster import Sharing


@pytest.fixture
def cluster():
    cluster = Sharing(maxmemory="1gb")
    yield cluster
    for host in cluster.hosts:
        assert not [line for line in host.world.lines if "Traceback" in line or "Failed to apply" in line]
