"""Runs a simulator script (see script.py) while checking the cluster's safety invariants, and compares its
output with the expected output in the file.
"""

from __future__ import annotations

import difflib
from collections.abc import Iterable, Iterator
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

    path: Path
    printed: list[str] = field(default_factory=list)
    failures: list[str] = field(default_factory=list)


def play(path: Path) -> ScenarioResult:
    """Runs a simulator script file, and returns its output and any failed checks.

    Raises ScriptError, with the file and line, if the script is invalid.
    """
    result, script = ScenarioResult(path), blocks(_text(path))
    run = _Run(result)
    try:
        run.run_blocks(script)
    except ScriptError as error:
        raise ScriptError(f"{path}:{run.line.number}: {error}") from error
    except Exception as error:
        run.record_failure(reason_of(error))
    return result


def _text(path: Path) -> str:
    try:
        return read_text(path)
    except ValueError as error:
        raise ScriptError(f"{path}: {error}") from error


class _Run:
    def __init__(self, result: ScenarioResult) -> None:
        self.line = Line("", 1)
        """The script line being executed, whose line number appears in error messages."""
        self._result = result
        self._script = Script(prepare=Invariants)

    def run_blocks(self, script: Iterable[tuple[list[Line], list[str]]]) -> None:
        for commands, expected in script:
            self._block(commands)
            if expected and self._script.printed != expected:
                diff = difflib.unified_diff(expected, self._script.printed, "expected", "got", lineterm="")
                self.record_failure("\n".join(["unexpected output", *diff]))
        if self.line.startswith("settle"):
            # The fault search does the same check after its final `settle`, so a saved script reproduces the
            # failure.
            check_converged(self._script.cluster)

    def _block(self, commands: list[Line]) -> None:
        self._result.printed += [f"> {command}" for command in commands]
        try:
            self._script.run(self._track_lines(commands))
        finally:
            self._result.printed += self._script.printed

    def _track_lines(self, commands: list[Line]) -> Iterator[Line]:
        for self.line in commands:
            yield self.line

    def record_failure(self, what: str) -> None:
        seed = self._script.cluster.seed
        self._result.failures.append(f"{self._result.path}:{self.line.number}: seed {seed}: {what}")
