"""Fixtures that start this release on a copy of a sample."""

from __future__ import annotations

import itertools
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest

from tests.stored.opened import OpenedCluster


@pytest.fixture
def unpacked(tmp_path: Path) -> Iterator[Callable[[int, str], OpenedCluster]]:
    """Returns a function that unpacks a cluster's sample. Its nodes are killed after the test."""
    numbers = itertools.count()
    with ExitStack() as stack:
        yield lambda *sample: stack.enter_context(OpenedCluster(tmp_path / f"copy{next(numbers)}", *sample))
