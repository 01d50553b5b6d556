"""Fixtures for a cluster, in plaintext or with TLS."""

from __future__ import annotations

import sys

import pytest

from starling.tools.lib.local import processes
from tests.e2e.cluster import TRANSPORTS, RunningCluster
from tests.support.connecting import USES_TLS


@pytest.fixture(scope="module", autouse=True)
def _forked_nodes(request):
    """STARLING_TEST_PORTABLE=1 turns the fork server off, so each node would spend a second on imports. The
    smoke test covers that way to start a cluster.
    """
    with pytest.MonkeyPatch.context() as patch:
        if sys.platform == "linux" and request.path.stem != "test_smoke":
            patch.setattr(processes, "CAN_FORK", True)
        yield


@pytest.fixture(scope="module", params=TRANSPORTS[:1])
def by_tls(request: pytest.FixtureRequest) -> bool:
    """Whether the test's cluster should use TLS."""
    return bool(request.param == "tls")


@pytest.fixture
def cluster(tmp_path, by_tls):
    """Three shards of two nodes."""
    with RunningCluster(tmp_path / "cluster", tls=by_tls) as running:
        yield running


# CI runs the TLS case once, in `make test-portable`.
_MARKS = {"plain": (), "tls": pytest.mark.portable if USES_TLS else pytest.mark.release}
plain_and_tls = pytest.mark.parametrize(
    "by_tls", [pytest.param(each, marks=_MARKS[each]) for each in TRANSPORTS], indirect=True
)
"""Runs a test with and without TLS. Use it where TLS matters: redirects, reshards, failovers, Pub/Sub,
ACLs.
"""
