"""Fixtures that select plaintext or TLS for a test's cluster."""

from __future__ import annotations

import pytest

from tests.e2e.cluster import WAYS


@pytest.fixture(scope="module", params=WAYS[:1])
def by_tls(request: pytest.FixtureRequest) -> bool:
    """Whether the test's cluster should use TLS."""
    return bool(request.param == "tls")


both_ways = pytest.mark.parametrize("by_tls", WAYS, indirect=True)
"""Runs a test with and without TLS. Use it where TLS matters: redirects, reshards, failovers, Pub/Sub,
ACLs.
"""
