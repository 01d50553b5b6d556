"""Runs an exhaustive search of a model with spin."""

from __future__ import annotations

import re
import subprocess
import tempfile
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

HOLDS = "holds"


class IncompleteSearchError(Exception):
    """The search ended without a counterexample, and without visiting every state."""


@dataclass(frozen=True)
class Result:
    states: int
    trail: tuple[str, ...] = ()

    @property
    def outcome(self) -> str:
        return self.trail[-1] if self.trail else HOLDS


def search(
    model: str,
    constants: Mapping[str, int],
    *,
    optimize: bool = True,
    memory_mb: int = 5000,
    depth: int = 10_000,
) -> Result:
    """Visits every state, or stops at the first failed assertion and returns the steps that lead to it."""
    with tempfile.TemporaryDirectory() as folder:

        def run(*command: str) -> str:
            done = subprocess.run(command, cwd=folder, capture_output=True, text=True, check=False)
            if done.returncode:
                raise IncompleteSearchError(done.stdout + done.stderr)
            return done.stdout

        defines = "".join(f"#define {name} {value:d}\n" for name, value in constants.items())
        Path(folder, "main.pml").write_text(f'{defines}#include "{Path(__file__).with_name(model)}"\n')
        run("spin", "-a", "main.pml")
        # Every step uses global variables, so partial order reduction would gain nothing.
        options = "-DSAFETY", "-DNOREDUCE", "-DNOFAIR", f"-DMEMLIM={memory_mb}"
        run("gcc", "-w", "-O1" if optimize else "-O0", *options, "-o", "pan", "pan.c")
        # -E accepts states without a next step, which every bounded run ends in.
        report = run("./pan", "-E", "-n", "-w23", f"-m{depth}")
        stored = re.search(r"(\S+) states, stored", report)
        states = int(float(stored[1])) if stored else 0
        if "assertion violated 0 " in report:
            replay = run("spin", "-t", "-T", "-B", "main.pml")
            steps = re.sub(r"spin: warning.*\n", "", replay).partition("spin: ")[0]
            if not steps:  # An empty trail would mean that the property holds.
                raise IncompleteSearchError(report + replay)
            return Result(states, tuple(steps.splitlines()))
        if "errors: 0" not in report or re.search(
            "not completed|depth too small|MEMLIM|out of memory", report
        ):
            raise IncompleteSearchError(report)
        return Result(states)
