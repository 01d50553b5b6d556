"""Runs an admin tool as a process of its own, so that faults hit it in the middle of its work."""

from __future__ import annotations

import re
import subprocess
import sys
import tempfile
from collections.abc import Callable, Sequence
from contextlib import suppress

from starling.tools.admin.client import Access, AdminError
from starling.tools.up.processes import environment

STARLING = (sys.executable, "-m", "starling.tools.cli")
_FINISH_S = 90.0
"""Longer than a MIGRATE timeout, and than the tools retry."""
_SHOWN_MAX = 300
_COLORS = re.compile(r"\x1b\[[\d;]*m")


class Background:
    """At most one tool runs at a time. It may fail: faults are meant to get in its way."""

    def __init__(self, access: Access, tell: Callable[[str], None]) -> None:
        self._access = access
        self._tell = tell
        self._name = ""
        self._process: subprocess.Popen[bytes] | None = None

    @property
    def is_running(self) -> bool:
        return self._process is not None and self._process.poll() is None

    def require_idle(self) -> None:
        """Raises AdminError while a tool runs."""
        if self.is_running:
            raise AdminError(f"{self._name} is still running")
        self.finish()

    def start(self, name: str, command: Sequence[str]) -> None:
        """Starts `starling` or `redis-cli`, logged in as we are. Raises AdminError while a tool runs."""
        self.require_idle()
        *user, password = self._access.login or ("",)
        self._name = name
        self._output = tempfile.TemporaryFile()  # noqa: SIM115 - closed by finish()
        self._process = subprocess.Popen(
            [*command, *(("--user", *user) if user else ())],
            stdin=subprocess.DEVNULL,
            stdout=self._output,
            stderr=subprocess.STDOUT,
            env=environment() | ({"REDISCLI_AUTH": password} if password else {}),
        )

    def kill(self) -> None:
        """kill -9, if a tool runs."""
        if self._process is not None:
            self._process.kill()
            self.finish()

    def finish(self) -> None:
        """Waits for the tool, kills it if it hangs, and reports how it ended."""
        if self._process is None:
            return
        with suppress(subprocess.TimeoutExpired):
            self._process.wait(_FINISH_S)
        self._process.kill()
        code = self._process.wait()
        self._process = None
        with self._output as output:
            output.seek(0)
            lines = _COLORS.sub("", output.read().decode(errors="replace")).strip().splitlines()
        if code > 0:
            self._tell(f"{self._name} failed: {''.join(lines[-1:])[:_SHOWN_MAX]}")
        else:
            self._tell(f"{self._name} {'was killed' if code else 'finished'}")
