"""Sets the process title that `ps` shows in place of the command line."""

from __future__ import annotations

from contextlib import suppress
from pathlib import Path


def set_title(title: str) -> None:
    """Replaces the command line. The process keeps its name, by which `pidof` and `killall` find it."""
    # On macOS the import itself loads system frameworks, after which a daemonized process may crash.
    from setproctitle import getproctitle, getthreadtitle, setproctitle, setthreadtitle

    name, title = getthreadtitle(), title.encode(errors="backslashreplace").decode().replace("\0", "")
    setproctitle(title)
    setthreadtitle(name)
    if not getproctitle():
        _overwrite_arguments(title.encode())


def _overwrite_arguments(title: bytes) -> None:
    """On Linux, setproctitle looks for the arguments in front of the first environment variable. It does
    nothing if Python has set that variable, as it sets LC_CTYPE in an empty environment.
    """
    import ctypes

    with suppress(OSError):
        # These are arg_start and arg_end, fields 48 and 49 in proc_pid_stat(5).
        start, end = map(int, Path("/proc/self/stat").read_bytes().rpartition(b")")[2].split()[45:47])
        if size := end - start:
            ctypes.memmove(start, title[: size - 1].ljust(size, b"\0"), size)
