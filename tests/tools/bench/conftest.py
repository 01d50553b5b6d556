"""Fixtures for the benchmark tests. A Starling node stands in for redis-server, so none has to be
installed.
"""

from __future__ import annotations

import shutil
import sys
from collections.abc import Sequence
from typing import Any

import pytest

from starling.protocol.resp.types import Verbatim
from starling.tools.bench.harness import load
from starling.tools.bench.harness.results import Plan
from starling.tools.bench.harness.servers import REFERENCE, Program
from starling.tools.bench.sections import acl, commands, conditions, scripts
from starling.tools.lib.client.connection import Arg, Client
from starling.tools.lib.local.processes import NODE_COMMAND
from tests.support.local import Local

REDIS_STAND_IN = Program(REFERENCE, NODE_COMMAND)
needs_redis_benchmark = pytest.mark.skipif(
    shutil.which("redis-benchmark") is None, reason="needs redis-benchmark"
)
needs_cc = pytest.mark.skipif(sys.platform != "linux" or not shutil.which("cc"), reason="needs Linux and cc")


@pytest.fixture
def plan(monkeypatch: pytest.MonkeyPatch) -> Plan:
    """Returns benchmark parameters for a single short measurement of one server, with little data."""
    for module in (conditions, commands, load, scripts, acl):
        monkeypatch.setattr(module, "KEYS", 100)
    return Plan((REDIS_STAND_IN,), 1, 0.01, 100)


class LocalClient(Client):
    """A Client that calls an in-process server, without sockets."""

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 1))
        self.local = Local()
        self.local.options.enable_debug_command = "yes"

    def pipeline(self, requests: Sequence[Sequence[Arg]], *, timeout_s: float | None = None) -> list[Any]:
        replies = (self.local.call(*args) for args in requests)
        return [each.text if isinstance(each, Verbatim) else each for each in replies]
