"""Runs an admin tool as a process of its own, so that faults hit it in the middle of its work."""

from __future__ import annotations

import json
import re
import subprocess
import sys
import tempfile
from collections.abc import Callable, Sequence
from contextlib import suppress
from typing import IO, NamedTuple

from starling.tools.admin.client import Access, AdminError
from starling.tools.up.processes import environment

_WAITING_STARLING = (
    "import json, sys; from starling.tools.subcommands import run; sys.exit(run(json.load(sys.stdin)))"
)
_FINISH_S = 90.0
"""Longer than a MIGRATE timeout, and than the tools retry."""
_SHOWN_MAX = 300
_COLORS = re.compile(r"\x1b\[[\d;]*m")


class _Tool(NamedTuple):
    process: subprocess.Popen[bytes]
    output: IO[bytes]

    def end(self) -> tuple[int, str]:
        """Kills it if it still runs. Returns its exit code and its last line of output."""
        with self.process, self.output:
            self.process.kill()
            self.output.seek(0)
            lines = _COLORS.sub("", self.output.read().decode(errors="replace")).strip().splitlines()
        return self.process.returncode, "".join(lines[-1:])


class Background:
    """At most one tool runs at a time. It may fail: faults are meant to get in its way."""

    def __init__(self, access: Access, tell: Callable[[str], None]) -> None:
        self._access = access
        self._tell = tell
        self._name = ""
        self._tool: _Tool | None = None
        self._spare: _Tool | None = None

    @property
    def is_running(self) -> bool:
        return self._tool is not None and self._tool.process.poll() is None

    def require_idle(self) -> None:
        """Raises AdminError while a tool runs."""
        if self.is_running:
            raise AdminError(f"{self._name} is still running")
        self.finish()

    def prepare(self) -> None:
        """Starts the next `starling` ahead of time: its imports take longer than many faults last."""
        self._spare = self._spare or self._spawn([sys.executable, "-c", _WAITING_STARLING])

    def start(self, name: str, arguments: Sequence[str], program: str | None = None) -> None:
        """Runs `starling`, or redis-cli as `program`, with our login. Raises AdminError while a tool runs."""
        self.require_idle()
        user = self._access.login[:-1]
        arguments = [*arguments, *(("--user", *user) if user else ())]
        self._name = name
        if program:
            self._tool = self._spawn([program, *arguments])
        else:
            self.prepare()
            self._tool, self._spare = self._spare, None
        assert self._tool is not None
        assert self._tool.process.stdin is not None
        with suppress(BrokenPipeError), self._tool.process.stdin as pipe:
            pipe.write(b"" if program else json.dumps(arguments).encode())
        self.prepare()

    def _spawn(self, command: Sequence[str]) -> _Tool:
        login = {"REDISCLI_AUTH": self._access.login[-1]} if self._access.login else {}
        output = tempfile.TemporaryFile()  # noqa: SIM115 - closed by _Tool.end()
        process = subprocess.Popen(
            command, stdin=subprocess.PIPE, stdout=output, stderr=output, env=environment() | login
        )
        return _Tool(process, output)

    def kill(self) -> None:
        """kill -9, if a tool runs."""
        self.finish(0)

    def close(self) -> None:
        """Ends all processes."""
        self.kill()
        if self._spare is not None:
            self._spare.end()
            self._spare = None

    def finish(self, timeout_s: float = _FINISH_S) -> None:
        """Waits for the tool, kills it if it hangs, and reports how it ended."""
        if self._tool is None:
            return
        with suppress(subprocess.TimeoutExpired):
            self._tool.process.wait(timeout_s)
        code, last_line = self._tool.end()
        self._tool = None
        if code > 0:
            self._tell(f"{self._name} failed: {last_line[:_SHOWN_MAX]}")
        else:
            self._tell(f"{self._name} {'was killed' if code else 'finished'}")
