"""Empty nodes with default settings. A module overrides a fixture to give its node data."""

import pytest

from tests.cluster.node.single import RawClient, SingleNode
from tests.support.engine_harness import EngineHarness
from tests.support.local import Local


@pytest.fixture
def local() -> Local:
    return Local()


@pytest.fixture
def harness() -> EngineHarness:
    return EngineHarness()


@pytest.fixture
def single() -> SingleNode:
    return SingleNode()


@pytest.fixture
def raw(single: SingleNode) -> RawClient:
    return single.connect()
