"""Runs an admin tool such as `starling reshard` as a separate process, so that faults can hit it in the
middle of its work.
"""

from __future__ import annotations

import json
import re
import subprocess
import sys
import tempfile
from collections.abc import Callable, Sequence
from contextlib import suppress
from typing import IO, NamedTuple

from starling.tools.lib.client.connection import Access
from starling.tools.lib.errors import AdminError
from starling.tools.lib.local.processes import environment

_RUN_ARGS_FROM_STDIN = (
    "import json, sys; from starling.tools.command_line.application import application, run; application(); "
    "sys.exit(run(json.load(sys.stdin)))"
)
_FINISH_S = 90.0
"""How long to wait for an admin tool to exit: longer than a MIGRATE timeout and than the tool's retries."""
_SHOWN_MAX = 300
_COLORS = re.compile(r"\x1b\[[\d;]*m")


class _Tool(NamedTuple):
    process: subprocess.Popen[bytes]
    output: IO[bytes]

    def end(self) -> tuple[int, str]:
        """Kills the tool if it is still running. Returns its exit code and last line of output."""
        with self.process, self.output:
            self.process.kill()
            self.output.seek(0)
            lines = _COLORS.sub("", self.output.read().decode(errors="replace")).strip().splitlines()
        return self.process.returncode, "".join(lines[-1:])


class Background:
    """Runs admin tools such as `starling reshard` in a subprocess, one at a time.

    A tool's failure is only logged, because the injected faults are meant to disrupt it.
    """

    def __init__(self, access: Access, log: Callable[[str], None]) -> None:
        self._access = access
        self._log = log
        self._name = ""
        self._tool: _Tool | None = None
        self._spare: _Tool | None = None

    @property
    def is_running(self) -> bool:
        return self._tool is not None and self._tool.process.poll() is None

    def require_idle(self) -> None:
        """Raises AdminError if the previously started admin tool is still running."""
        if self.is_running:
            raise AdminError(f"{self._name} is still running")
        self.finish()

    def prepare(self) -> None:
        """Starts a spare `starling` process that waits for its arguments, so that the next start() takes
        effect at once.

        A new process needs time for its Python imports. Many of the faults aimed at the admin tool would be
        over before it began its work.
        """
        self._spare = self._spare or self._spawn([sys.executable, "-c", _RUN_ARGS_FROM_STDIN])

    def start(self, name: str, arguments: Sequence[str], program: str | None = None) -> None:
        """Starts `starling`, or the redis-cli given as `program`, with the cluster's credentials.

        Raises AdminError if the previously started tool is still running.
        """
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
        login["STARLING_AUTH_FILE"] = ""  # An inherited one would override REDISCLI_AUTH.
        output = tempfile.TemporaryFile()  # noqa: SIM115 - closed by _Tool.end()
        process = subprocess.Popen(
            command, stdin=subprocess.PIPE, stdout=output, stderr=output, env=environment() | login
        )
        return _Tool(process, output)

    def kill(self) -> None:
        """Kills the running admin tool, if any, with SIGKILL."""
        self.finish(0)

    def close(self) -> None:
        """Kills the running admin tool, and the spare process that prepare() started for the next one."""
        self.kill()
        if self._spare is not None:
            self._spare.end()
            self._spare = None

    def finish(self, timeout_s: float = _FINISH_S) -> None:
        """Waits for the running tool, kills it after `timeout_s`, and logs how it ended."""
        if self._tool is None:
            return
        with suppress(subprocess.TimeoutExpired):
            self._tool.process.wait(timeout_s)
        code, last_line = self._tool.end()
        self._tool = None
        if code > 0:
            self._log(f"{self._name} failed: {last_line[:_SHOWN_MAX]}")
        else:
            self._log(f"{self._name} {'was killed' if code else 'finished'}")
