"""Fixtures for the tests of t-digests."""

import pytest

from starling.cluster.session.session import Kind


@pytest.fixture
def replica(local):
    """A node whose requests come from its primary."""
    local.session.kind = Kind.PRIMARY
    return local
