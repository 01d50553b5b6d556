"""A Debian host with systemd, in a sandbox."""

from __future__ import annotations

import subprocess
from collections.abc import Iterator, Sequence
from contextlib import closing, contextmanager
from pathlib import Path

from tests.containers import sandbox
from tests.containers.engine import run, wait_for

_PACKAGES = ("systemd", "dbus", "libstdc++6", "redis-tools", "openssl", "procps")

_BOOT = """
systemctl --root=/ --quiet mask tmp.mount  # It would hide shared folders.
mount -t tmpfs -o mode=755 tmpfs /run
mount -t cgroup2 cgroup2 /sys/fs/cgroup
export group=$(mktemp -d /sys/fs/cgroup/boot-XXXX)
chmod 755 $group
exec unshare --pid --fork sh -ec '
    echo 0 >$group/cgroup.procs
    exec unshare --cgroup --mount-proc sh -ec "$0"' '
    umount /sys/fs/cgroup
    mount -t cgroup2 cgroup2 /sys/fs/cgroup
    mount --bind -o ro /proc/sys /proc/sys
    exec setpriv --bounding-set=-sys_module,-sys_rawio,-sys_time,-syslog,-audit_control,-audit_read \
        env -i container=sandbox /usr/lib/systemd/systemd'
"""
"""systemd must be process 1 and own its cgroup, so it gets namespaces within those of the sandbox. It lacks
the capabilities for the machine's modules, devices, clock and logs.
"""


def why_not() -> str:
    """Returns the reason why systemd cannot run in a sandbox, or "" if it can."""
    # Without this hierarchy, the sandbox has no cgroup of its own there, and systemd would use the machine's.
    has_v2 = Path("/sys/fs/cgroup/unified").is_dir()
    return sandbox.why_not() or ("" if has_v2 else "it needs cgroup v2 at /sys/fs/cgroup/unified")


class Host:
    """A running systemd."""

    def __init__(self, box: sandbox.Sandbox) -> None:
        self._box = box
        self.boot()

    def boot(self) -> None:
        start = self._box.inside("setsid", "--fork", "unshare", "--mount", "sh", "-ec", _BOOT)
        subprocess.run(start, stdin=subprocess.DEVNULL, check=True)
        self._pid = wait_for("systemd to start", self._find_systemd)
        wait_for("the boot to end", lambda: self.sh("systemctl is-active multi-user.target || :") == "active")

    def reboot(self) -> None:
        self.sh("systemctl --no-block exit")
        wait_for("systemd to exit", lambda: not self._find_systemd())
        self.boot()

    def sh(self, script: str) -> str:
        """Runs a shell script as root, and returns its output."""
        enter = ("nsenter", f"--target={self._pid}", "--pid", "--mount", "env", "--unset=PYTHONPATH")
        return run(self._box.inside(*enter, "bash", "-eo", "pipefail", "-c", script))

    def diagnosis(self) -> str:
        return self.sh("journalctl --lines=200")

    def _find_systemd(self) -> str:
        return run(self._box.inside("pgrep", "--oldest", "--exact", "systemd"), check=False)


@contextmanager
def sandbox_host(shared: Sequence[Path]) -> Iterator[Host]:
    """Boots a host that can read the `shared` folders."""
    with closing(sandbox.Sandbox(sandbox.root_with("systemd", _PACKAGES), shared)) as box:
        yield Host(box)
