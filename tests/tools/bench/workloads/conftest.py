"""Servers that the workload tests share."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing

import pytest

from starling.tools.bench.harness.servers import STARLING
from starling.tools.bench.workloads.targets import Target, fresh_targets


@pytest.fixture(scope="package")
def node() -> Iterator[Target]:
    """A Starling cluster of one node."""
    with closing(fresh_targets([STARLING], 1)) as started:
        yield next(started)[0]
