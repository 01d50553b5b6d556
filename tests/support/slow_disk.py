"""Delays and records the fsyncs of real processes, with an LD_PRELOAD wrapper.

    disks = SlowDisks(tmp_path)
    with UnshardedCluster(tmp_path / "nodes", command=disks.command()) as cluster:
        disks.hang(port)

A node is named by the last part of its `dir`. In a local cluster, that is its port.
"""

from __future__ import annotations

import math
import shutil
import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path
from typing import NamedTuple

import pytest

from starling.tools.lib.local.processes import NODE_COMMAND


class Fsync(NamedTuple):
    caller: str
    """Is "loop" if the event loop waits, "thread" if it does not, and "child" for a forked process."""
    name: str
    """The name of the file or directory."""


class SlowDisks:
    """The disks of all processes that were started with command(). Skips the test without Linux and gcc."""

    def __init__(self, folder: Path) -> None:
        if sys.platform != "linux" or not shutil.which("gcc"):
            pytest.skip("needs Linux and gcc")
        self._control = folder / "slow-disks"
        self._control.mkdir(parents=True)
        self.library = self._control / "slow_disk.so"
        flags = ["-shared", "-fPIC", f'-DCONTROL="{self._control}"']
        source = Path(__file__).with_suffix(".c")
        subprocess.run(["gcc", *flags, "-o", self.library, source, "-ldl"], check=True)

    def command(self, program: Sequence[str] = NODE_COMMAND) -> tuple[str, ...]:
        # The wrapper tells callers apart by fdatasync(), which STARLING_TEST_PORTABLE hides via PYTHONPATH.
        return ("env", "-u", "PYTHONPATH", f"LD_PRELOAD={self.library}", *program)

    def delay(self, node: int | str, seconds: float) -> None:
        """Makes each fsync of a node take that long, including those that are already waiting."""
        temporary = self._control / f"{node}.new"
        temporary.write_text(str(seconds))
        temporary.rename(self._control / f"{node}.delay")

    def hang(self, node: int | str) -> None:
        self.delay(node, math.inf)

    def recover(self, node: int | str) -> None:
        self.delay(node, 0)

    def calls(self, node: int | str) -> list[Fsync]:
        """Returns the fsyncs that a node has begun since forget_calls(), oldest first."""
        path = self._control / f"{node}.calls"
        lines = path.read_text().splitlines() if path.exists() else []
        return [Fsync(line.partition(" ")[0], line.rpartition("/")[2]) for line in lines]

    def forget_calls(self, node: int | str) -> None:
        (self._control / f"{node}.calls").unlink(missing_ok=True)
