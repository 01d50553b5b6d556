"""The settings, clients and checks of the tests that change a running cluster's password."""

from __future__ import annotations

from contextlib import closing
from functools import partial
from pathlib import Path
from types import SimpleNamespace

import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

from starling.tools.lib.client.connection import Client
from starling.tools.lib.local.cluster import HOST
from tests.e2e.load import Appender

OLD, NEW = "the-old-password", "the-new-password"
OPTIONS = {
    "requirepass": OLD,
    "masterauth": OLD,
    "loglevel": "debug",
    "cluster-write-acks-timeout-ms": "30000",
}


def guide_section(title):
    guide = (Path(__file__).parents[2] / "docs/security.md").read_text()
    return guide.split(f"# {title}\n")[1].split("\n#")[0]


def accepted(port):
    with closing(Client((HOST, port), timeout_s=60)) as client:
        return [each for each in (OLD, NEW) if client.pipeline([("AUTH", each)]) == [b"OK"]]


def writer(cluster, port, password):
    """Without retries, so that a closed connection counts as an error."""
    options = {"password": password, "retry": Retry(NoBackoff(), 0), "socket_timeout": 60}
    connect = partial(redis.Redis, HOST, cluster.standalone_ports[port], **options)
    return Appender(SimpleNamespace(redis=connect), 0.01)
