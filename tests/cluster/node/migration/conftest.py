"""The fixture of the slot migration tests."""

import pytest

from tests.cluster.node.migration.moving import Moving


@pytest.fixture
def moving():
    return Moving()
