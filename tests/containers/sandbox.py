"""A throw-away Debian system in Linux namespaces, in which tests can run daemons such as dockerd as root.

It has its own processes, mounts, cgroups and network, with no interface that leads out. The machine's kernel
settings and the shared folders are read-only in it, and its own files are in memory. This keeps well-behaved
programs from changing the machine; it is not a security boundary.

The sandbox lives as long as a pipe from this process stays open, so it also ends if the tests are killed.
"""

from __future__ import annotations

import os
import secrets
import shutil
import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path

from tests.containers.cache import cached, debian

_SCRIPT = Path(__file__).with_suffix(".sh")
_PACKAGES = ("iproute2", "mount", "tini")
_PATH = "/usr/sbin:/usr/bin:/sbin:/bin"


def why_not() -> str:
    """Returns the reason why this machine cannot run a sandbox, or "" if it can."""
    if sys.platform != "linux" or os.geteuid() != 0:
        return "it needs root on Linux"
    if missing := [name for name in ("mmdebstrap", "unshare", "nsenter") if not shutil.which(name)]:
        return f"it needs {' and '.join(missing)}"
    if not os.access("/sys/fs/cgroup/memory", os.W_OK):
        return "it needs writable cgroup v1 hierarchies"
    tried = subprocess.run(
        ["unshare", "--net", "--mount", "--pid", "--cgroup", "--fork", "true"], capture_output=True, text=True
    )
    return f"it needs namespaces ({tried.stderr.strip()})" if tried.returncode else ""


def root_with(name: str, packages: Sequence[str]) -> Path:
    """Returns a cached root file system for a sandbox, with these Debian packages."""
    return cached(name, debian, (*_PACKAGES, *packages))


class Sandbox:
    """A running sandbox. Each `shared` folder appears in it at the same path. /state is an empty tmpfs."""

    def __init__(self, root: Path, shared: Sequence[Path] = ()) -> None:
        name = f"starling-sandbox-{secrets.token_hex(4)}"
        memberships = [line.split(":", 2) for line in Path("/proc/self/cgroup").read_text().splitlines()]
        self.cgroups = [
            hierarchy / path.lstrip("/") / name
            for _, controllers, path in memberships
            if (hierarchy := Path("/sys/fs/cgroup", controllers or "unified")).is_dir()
        ]
        # In its own session the script does not get the terminal's Ctrl-C, and so can finish cleaning up.
        self._script = subprocess.Popen(
            ["bash", _SCRIPT, name, root, *shared],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            env={"PATH": _PATH},
            text=True,
            start_new_session=True,
        )
        line = self._script.stdout.readline()
        assert line, f"the sandbox did not start: {self._script.communicate()[1]}"
        self.pid = int(line)

    def inside(self, *command: str | Path) -> list[str]:
        """Returns the command line that runs one of the sandbox's programs in it."""
        join = "".join(f"echo $$ >'{group}/cgroup.procs'; " for group in self.cgroups)
        namespaces = ("--net", "--mount", "--pid", "--uts", "--ipc", "--cgroup")
        return [
            *("/bin/sh", "-ec", f'{join}exec "$@"', "sh"),
            *(shutil.which("nsenter"), f"--target={self.pid}", *namespaces),
            *("/usr/bin/env", f"PATH={_PATH}", "HOME=/root", *map(str, command)),
        ]

    def on_network(self, *command: str | Path) -> list[str]:
        """Returns the command line that runs one of the machine's programs on the sandbox's network."""
        return ["nsenter", f"--target={self.pid}", "--net", *map(str, command)]

    def close(self) -> None:
        """Ends the sandbox with everything in it."""
        self._script.communicate()
