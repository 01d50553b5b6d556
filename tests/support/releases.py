"""Unpacks the latest release from the Git history, for tests of clusters that mix old and new nodes."""

from __future__ import annotations

import compileall
import os
import subprocess
import sys
import tempfile
from contextlib import suppress
from pathlib import Path

import pytest

LATEST = "350b7143ffe2d654ed1674a9a827f8492d7e2fdc"
"""The commit of release 2.0."""

_ROOT = Path(__file__).parents[2]
_PACKAGES = ("starling", "cluster", "protocol", "tools")


def unpack(folder: Path, *paths: str) -> None:
    """Unpacks these paths of the release, or all of it, into the folder.

    Skips the test in a checkout without that commit, or fails it if STARLING_REQUIRE_HISTORY=1.
    """
    try:
        archive = subprocess.run(
            ["git", "archive", LATEST, *paths], cwd=_ROOT, capture_output=True, check=True
        )
    except FileNotFoundError, subprocess.CalledProcessError:
        reason = f"commit {LATEST[:7]} is not in this checkout (try git fetch --unshallow)"
        if os.environ.get("STARLING_REQUIRE_HISTORY") == "1":
            pytest.fail(f"STARLING_REQUIRE_HISTORY=1, but {reason}")
        pytest.skip(reason)
    subprocess.run(["tar", "-x", "-C", str(folder)], input=archive.stdout, check=True)


def _with_bytecode() -> Path:
    """Unpacks the release once per virtual environment. Nodes that start together would each compile it."""
    folder = Path(sys.prefix) / f"starling-{LATEST}"
    if not folder.exists():
        with tempfile.TemporaryDirectory(dir=sys.prefix) as temporary:
            unpack(Path(temporary), *_PACKAGES)
            for name in ("cluster", "protocol"):
                compileall.compile_dir(Path(temporary, name), quiet=1)
            with suppress(OSError):  # Another worker was faster.
                Path(temporary).rename(folder)
    return folder


def node_command() -> tuple[str, ...]:
    return (*cli_command(), "node")


def cli_command() -> tuple[str, ...]:
    """Returns the release's `starling` command. -P keeps it from importing this checkout."""
    # Without cached bytecode every start would compile the whole package.
    environment = ("env", "-u", "PYTHONDONTWRITEBYTECODE", f"PYTHONPATH={_with_bytecode()}")
    return (*environment, sys.executable, "-P", "-m", "starling.tools.cli")
