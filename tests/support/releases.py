"""Unpacks earlier releases from the Git history, for tests of clusters that mix old and new nodes."""

from __future__ import annotations

import compileall
import os
import subprocess
import sys
import tempfile
from contextlib import suppress
from pathlib import Path

import pytest

FIRST_COMPATIBLE = "41037ec27eb253063982bff7f3e874ad92147d4a"
"""The commit of the oldest release that supports a rolling upgrade to this one."""
FIRST_SELF_MANAGING = "e662a7c92508dfa2ee9b0f05e9072c9f8c0fff7f"
"""The commit of the first release with atomic slot migration, the autopilot and the Helm chart."""
FIRST_UNSHARDED = "ffe939d45c1fb43b37f206c9f84b9fee8adbcdbf"
"""The commit of the first release with unsharded clusters, their voter lists and `starling import`."""
FIRST_SHARING = "d83a5a9774978c04419cebf05528d9f9ca9c43ba"
"""The commit of release 1.0, the first with shared users, settings and functions."""
FIRST_CHECKSUMMED = "6220733e6dfbce929441fb589fc9a4ebc992c4d6"
"""The commit of release 1.1, the first with AOF checksums, nodes.conf.recent and the history of edits."""
LAST_WITHOUT_JSON = "12f6b8d6cce94b92cab321eb68229ac7b31800c4"
"""The commit of release 1.2, the first with `status --can-stop` and the production config files."""
LATEST = "edadb6ecb2d4906a64af7e16d664745e49ab599e"
"""The commit of release 1.4."""
CLUSTER_RUNS = "0315e3fb3533c9209b5f01c619f909b3c9b14d94"
"""A commit between releases 1.2 and 1.3, whose cluster nodes wrote runs of short AOF trailers."""
# The latest release comes first, because CI runs the first case of a costly test.
SHARING = (LATEST, LAST_WITHOUT_JSON, FIRST_CHECKSUMMED, FIRST_SHARING)
UNSHARDED = (*SHARING, FIRST_UNSHARDED)
SELF_MANAGING = (*UNSHARDED, FIRST_SELF_MANAGING)

_ROOT = Path(__file__).parents[2]
_PACKAGES = ("starling", "cluster", "protocol", "tools")


def unpack(commit: str, folder: Path, *paths: str) -> None:
    """Unpacks these paths of a release, or all of it, into the folder.

    Skips the test in a checkout without that commit, or fails it if STARLING_REQUIRE_HISTORY=1.
    """
    try:
        archive = subprocess.run(
            ["git", "archive", commit, *paths], cwd=_ROOT, capture_output=True, check=True
        )
    except (FileNotFoundError, subprocess.CalledProcessError):
        reason = f"commit {commit[:7]} is not in this checkout (try git fetch --unshallow)"
        if os.environ.get("STARLING_REQUIRE_HISTORY") == "1":
            pytest.fail(f"STARLING_REQUIRE_HISTORY=1, but {reason}")
        pytest.skip(reason)
    subprocess.run(["tar", "-x", "-C", str(folder)], input=archive.stdout, check=True)


def _with_bytecode(commit: str) -> Path:
    """Unpacks a release once per virtual environment. Nodes that start together would each compile it."""
    folder = Path(sys.prefix) / f"starling-{commit}"
    if not folder.exists():
        with tempfile.TemporaryDirectory(dir=sys.prefix) as temporary:
            unpack(commit, Path(temporary), *_PACKAGES)
            for name in ("cluster", "protocol"):
                compileall.compile_dir(Path(temporary, name), quiet=1)
            with suppress(OSError):  # Another worker was faster.
                Path(temporary).rename(folder)
    return folder


def node_command(commit: str = LATEST) -> tuple[str, ...]:
    """Returns the command that starts a node of a release. -P keeps it from importing this checkout."""
    # Without cached bytecode every start would compile the whole package.
    environment = ("env", "-u", "PYTHONDONTWRITEBYTECODE", f"PYTHONPATH={_with_bytecode(commit)}")
    return (*environment, sys.executable, "-P", "-m", "starling.tools.cli", "node")
