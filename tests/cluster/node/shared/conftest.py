"""The fixtures of the shared state's tests.

A test that takes `sharing` or `configured` runs without a cluster. The release run repeats it on a simulated
one, which shows that detached.py still acts like a cluster.
"""

import pytest

from tests.cluster.node.shared.cluster import Sharing
from tests.cluster.node.shared.configured import Configured
from tests.cluster.node.shared.detached import Detached, DetachedSharing

_REPEAT = [pytest.mark.slow, pytest.mark.release]


def _checked(cluster):
    yield cluster
    for host in cluster.hosts:
        assert not [line for line in host.world.lines if "Traceback" in line or "Failed to apply" in line]


@pytest.fixture
def cluster():
    yield from _checked(Sharing(maxmemory="1gb"))


@pytest.fixture(params=[DetachedSharing, pytest.param(Sharing, marks=_REPEAT)])
def sharing(request):
    return request.param


@pytest.fixture
def nodes(sharing):
    yield from _checked(sharing(maxmemory="1gb"))


@pytest.fixture(params=[Detached, pytest.param(Configured, marks=_REPEAT)])
def configured(request):
    return request.param
