"""Runs a simulator script (see script.py) while checking the cluster's safety invariants, and compares its
output with the expected output in the file.
"""

from __future__ import annotations

import difflib
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path

from starling.tools.lib.files.text import read_text
from starling.tools.sim.cores.fault_search import reason_of
from starling.tools.sim.cores.invariants import Invariants, check_converged
from starling.tools.sim.cores.script import Line, Script, blocks
from starling.tools.sim.cores.script_args import ScriptError


@dataclass(slots=True)
class ScenarioResult:
    """The output and the failures from running one simulator script file.

    Each entry in `failures` has the file, line and seed, followed by an output diff or the error that ended
    the run.
    """

    printed: list[str] = field(default_factory=list)
    failures: list[str] = field(default_factory=list)


def play(path: Path) -> ScenarioResult:
    """Runs a simulator script file, and returns its output and any failed checks.

    Raises ScriptError, with the file and line, if the script is invalid.
    """
    try:
        found = blocks(read_text(path))
    except ValueError as error:
        raise ScriptError(f"{path}: {error}") from error
    result, script, line = ScenarioResult(), Script(prepare=Invariants), Line("", 1)

    def fail(what: str) -> None:
        result.failures.append(f"{path}:{line.number}: seed {script.cluster.seed}: {what}")

    def tracked(commands: list[Line]) -> Iterator[Line]:
        """Keeps `line` at the one being executed, whose number appears in error messages."""
        nonlocal line
        for command in commands:
            line = command
            yield command

    try:
        for commands, expected in found:
            result.printed += [f"> {command}" for command in commands]
            try:
                script.run(tracked(commands))
            finally:
                result.printed += script.printed
            if expected and script.printed != expected:
                diff = difflib.unified_diff(expected, script.printed, "expected", "got", lineterm="")
                fail("\n".join(["unexpected output", *diff]))
        if line.startswith("settle"):
            # The fault search does the same check after its final `settle`, so a saved script reproduces the
            # failure.
            check_converged(script.cluster)
    except ScriptError as error:
        raise ScriptError(f"{path}:{line.number}: {error}") from error
    except Exception as error:
        fail(reason_of(error))
    return result
