"""Runs the example project of docs/testing.md with pytest, as a user would."""

from __future__ import annotations

import shutil
import sys
from pathlib import Path

import pytest

from tests.support.process import ROOT, output_of

pytest.importorskip("flask")
pytestmark = [pytest.mark.e2e, pytest.mark.xdist_group("testing")]


@pytest.mark.parametrize("server", ["", "redis-server"])
@pytest.mark.release
def test_the_example_service_survives_injected_faults(tmp_path: Path, server: str) -> None:
    if server and shutil.which(server) is None:
        pytest.skip("no redis-server is installed here")
    project = shutil.copytree(ROOT / "docs" / "examples" / "orders", tmp_path / "orders")
    options = ["-p", "no:cacheprovider", "--starling-server", server]
    command = [sys.executable, "-m", "pytest", *options, str(project)]
    assert "3 passed" in output_of(*command, cwd=project)
