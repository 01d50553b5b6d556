"""Runs the example project of docs/testing.md with pytest, as a user would."""

from __future__ import annotations

import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from tests.support.process import ROOT

pytest.importorskip("flask")
pytestmark = [pytest.mark.e2e, pytest.mark.xdist_group("testing")]


@pytest.mark.parametrize("server", ["", "redis-server"])
def test_the_example_service_survives_injected_faults(tmp_path: Path, server: str) -> None:
    if server and shutil.which(server) is None:
        pytest.skip("no redis-server is installed here")
    project = shutil.copytree(ROOT / "docs" / "examples" / "orders", tmp_path / "orders")
    options = ["-p", "no:cacheprovider", "--starling-server", server]
    command = [sys.executable, "-m", "pytest", *options, str(project)]
    done = subprocess.run(command, cwd=project, capture_output=True, text=True)
    assert done.returncode == 0, done.stdout
    assert "3 passed" in done.stdout
