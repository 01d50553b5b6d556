"""Fixtures for tests on loop-mounted filesystems. They skip the tests where those are unavailable."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest

from tests.conftest import NO_DISKS
from tests.power.disk import FILESYSTEMS, Disk, why_not

on_ext4 = pytest.mark.parametrize("filesystem", ["ext4"], indirect=True)


@pytest.fixture(params=FILESYSTEMS)
def filesystem(request: pytest.FixtureRequest) -> str:
    if reason := why_not(request.param):
        pytest.skip(f"{NO_DISKS}: {reason}")
    return request.param


@pytest.fixture
def disk(tmp_path: Path, filesystem: str) -> Iterator[Disk]:
    with closing(Disk(tmp_path / "disk", filesystem)) as made:
        yield made
