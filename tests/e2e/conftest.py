"""Fixtures that select plaintext or TLS for a test's cluster."""

from __future__ import annotations

import pytest

from tests.e2e.cluster import TRANSPORTS


@pytest.fixture(scope="module", params=TRANSPORTS[:1])
def by_tls(request: pytest.FixtureRequest) -> bool:
    """Whether the test's cluster should use TLS."""
    return bool(request.param == "tls")


plain_and_tls = pytest.mark.parametrize("by_tls", TRANSPORTS, indirect=True)
"""Runs a test with and without TLS. Use it where TLS matters: redirects, reshards, failovers, Pub/Sub,
ACLs.
"""
