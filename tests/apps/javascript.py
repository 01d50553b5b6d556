"""Runs the JavaScript programs of the application tests."""

from __future__ import annotations

import os
import shutil
import sys
from pathlib import Path

import pytest

from tests.conftest import REQUIRED
from tests.support.process import output_of

PROGRAMS = Path(__file__).parent / "programs"
NODE_PACKAGES = Path(sys.prefix) / "node"
"""Where npm installs the JavaScript programs' dependencies, once per virtual environment."""
NEEDED = {"bullmq": "6", "ioredis": "6", "redis": "6", "redis-om": "0.4", "redlock": "4"}


def javascript_environment() -> dict[str, str]:
    """Returns the environment for a JavaScript program, installing the dependencies on first use."""
    if shutil.which("npm") is None:
        if REQUIRED:
            pytest.fail("STARLING_REQUIRE_REDIS=1, but there is no npm")
        pytest.skip("no npm is installed here")
    modules = NODE_PACKAGES / "node_modules"
    # npm writes this file last, so without it the installation may be incomplete.
    installed = modules / ".package-lock.json"
    if not installed.exists() or not all((modules / name).exists() for name in NEEDED):
        packages = [f"{name}@{version}" for name, version in NEEDED.items()]
        output_of("npm", "install", "--silent", "--prefix", NODE_PACKAGES, *packages)
    return os.environ | {"NODE_PATH": str(modules)}


def run_javascript(program: str, *arguments: str | Path) -> None:
    output_of("node", PROGRAMS / program, *arguments, env=javascript_environment())
