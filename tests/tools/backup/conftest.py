"""Servers for the backup and restore tests."""

from __future__ import annotations

from contextlib import ExitStack, closing
from itertools import count

import pytest

from starling.testing import Cluster, Options
from tests.support.object_storage import object_storage, seaweedfs  # noqa: F401 - fixtures
from tests.support.oracle import real_server
from tests.support.server_process import REDIS_7_0, STARLING, ServerProcess
from tests.tools.backup.helpers import connect

_PATIENT_MS = 60_000


@pytest.fixture
def server(tmp_path):
    """Returns a function that starts a standalone server and returns a client, whose `port` is set."""
    numbers = count()
    with ExitStack() as stack:

        def start(*args, kind="redis-7.0"):
            folder = tmp_path / f"server{next(numbers)}"
            pings = () if kind == STARLING else ("--repl-ping-replica-period", "10")
            kind = REDIS_7_0 if kind == "redis-7.0" else kind
            process = stack.enter_context(ServerProcess(kind, folder, *pings, *args))
            client = stack.enter_context(closing(connect(process.port)))
            client.port, client.folder = process.port, folder
            return client

        yield start


@pytest.fixture(scope="package")
def _shared_starling(tmp_path_factory):
    options = Options(replicas=1, write_acks=0, node_timeout_ms=_PATIENT_MS)
    with Cluster(tmp_path_factory.mktemp("starling"), options) as cluster:
        yield cluster


@pytest.fixture(scope="package")
def _shared_redis(tmp_path_factory):
    options = Options(replicas=1, server=real_server(), node_timeout_ms=_PATIENT_MS)
    with Cluster(tmp_path_factory.mktemp("redis"), options) as cluster:
        yield cluster


@pytest.fixture
def starling_nodes(_shared_starling):
    """An empty Starling cluster with three shards of two nodes. Clients reach it by hostname."""
    _shared_starling.reset()
    return _shared_starling


@pytest.fixture
def redis_nodes(_shared_redis):
    """The same cluster made of Redis 7.0 nodes."""
    _shared_redis.reset()
    return _shared_redis


@pytest.fixture(params=["starling", "redis"])
def nodes(request):
    return request.getfixturevalue(f"{request.param}_nodes")
