"""Fixtures for a cluster, in plaintext or with TLS."""

from __future__ import annotations

import pytest

from tests.e2e.cluster import TRANSPORTS, RunningCluster


@pytest.fixture(scope="module", params=TRANSPORTS[:1])
def by_tls(request: pytest.FixtureRequest) -> bool:
    """Whether the test's cluster should use TLS."""
    return bool(request.param == "tls")


@pytest.fixture
def cluster(tmp_path, by_tls):
    """Three shards of two nodes."""
    with RunningCluster(tmp_path / "cluster", tls=by_tls) as running:
        yield running


plain_and_tls = pytest.mark.parametrize("by_tls", TRANSPORTS, indirect=True)
"""Runs a test with and without TLS. Use it where TLS matters: redirects, reshards, failovers, Pub/Sub,
ACLs.
"""
