"""The system calls that differ between Linux, macOS and C libraries, each with a portable fallback.

Features are detected by name. Only where macOS gives a common name another meaning is the platform tested.
The tools use this module too, so it imports nothing that is slow to load. See docs/internals/platforms.md.
"""

from __future__ import annotations

__lazy_modules__ = ["ctypes"]

import ctypes
import errno
import fcntl
import os
import resource
import signal
import socket
import sys
import warnings
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from functools import cache
from pathlib import Path
from typing import Any, Final

_IS_MACOS: Final = sys.platform == "darwin"

CAN_FORK_WITHOUT_EXEC: Final = hasattr(os, "sched_getaffinity")
"""Whether a forked child may use any library, which is known only of systems with Linux's interfaces. On
macOS, the system frameworks behind setproctitle() and getaddrinfo() may crash in such a child.
"""

_UNSUPPORTED: Final = (errno.ENOTSUP, errno.EOPNOTSUPP, errno.ENOTTY, errno.EINVAL)
_AT_FDCWD, _RENAME_EXCHANGE = -100, 2
_PR_SET_PDEATHSIG = 1
_TCP_RXT_CONNDROPTIME = 0x80
"""From macOS's netinet/tcp.h: the seconds of retransmission after which a connection is dropped."""


def fork() -> int:
    """Like os.fork(), but without Python's warning about threads, whose locks our children never take.

    With PYTHONWARNINGS=error, that warning would be raised after the fork, and lose the child's pid.
    """
    warnings.filterwarnings("ignore", "This process .* is multi-threaded", DeprecationWarning)
    return os.fork()


@cache
def c_function(name: str) -> Any:
    """Returns a function of the C library, or None if it has none of that name."""
    try:
        return getattr(ctypes.CDLL(None), name)
    except (AttributeError, OSError):  # A statically linked Python cannot open itself.
        return None


# Files


def sync_file(descriptor: int) -> None:
    """Makes a file or directory survive a power cut. Raises OSError.

    On macOS, fsync() leaves the data in the drive's cache, and only F_FULLFSYNC flushes that.
    """
    if hasattr(fcntl, "F_FULLFSYNC"):
        try:
            fcntl.fcntl(descriptor, fcntl.F_FULLFSYNC)
            return
        except OSError as error:
            # Network file systems lack it. Other errors must surface, since a second fsync may hide them.
            if error.errno not in _UNSUPPORTED:
                raise
    os.fsync(descriptor)


def sync_data(descriptor: int) -> None:
    """Like sync_file(), but may skip metadata that is not needed for reading the file. Raises OSError."""
    if hasattr(os, "fdatasync") and "F_FULLFSYNC" not in vars(fcntl):  # A failing hasattr() is slow.
        os.fdatasync(descriptor)
    else:
        sync_file(descriptor)


def swap_names(one: str, other: str) -> bool:
    """Swaps the names of two files atomically. Returns False if that fails or the system cannot do it."""
    rename = c_function("renameat2")
    return rename is not None and not rename(
        _AT_FDCWD, os.fsencode(one), _AT_FDCWD, os.fsencode(other), _RENAME_EXCHANGE
    )


def grow_pipe(descriptor: int, size_bytes: int) -> None:
    """Enlarges a pipe's buffer, if the system allows it."""
    if hasattr(fcntl, "F_SETPIPE_SZ"):
        with suppress(OSError):
            fcntl.fcntl(descriptor, fcntl.F_SETPIPE_SZ, size_bytes)


def open_descriptors() -> list[int]:
    """Returns this process's open descriptors, including one used to list them. Raises OSError."""
    folder = Path("/proc/self/fd")
    return [int(path.name) for path in (folder if folder.is_dir() else Path("/dev/fd")).iterdir()]


def raise_descriptor_limit(wanted: int) -> int:
    """Raises the soft limit on open files as far towards `wanted` as possible, and returns the new limit.

    macOS reports no hard limit but refuses values above kern.maxfilesperproc, so the highest accepted value
    is found by bisection.
    """
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    if soft == resource.RLIM_INFINITY:
        return sys.maxsize
    attempt = highest = wanted if hard == resource.RLIM_INFINITY else min(wanted, hard)
    while soft < highest:
        try:
            resource.setrlimit(resource.RLIMIT_NOFILE, (attempt, hard))
            soft = attempt
        except (ValueError, OverflowError, OSError):
            highest = attempt - 1
        attempt = (soft + highest + 1) // 2
    return soft


# Sockets


INHERITS_SOCKET_OPTIONS = sys.platform == "linux"
"""Whether accepted connections are known to get TCP_NODELAY and the keepalive times from their listener."""


def set_keepalive(sock: socket.socket, idle_s: int) -> None:
    """Probes a connection after `idle_s` of silence, and drops it after as long again. Raises OSError."""
    sock.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
    for name, value in (
        ("TCP_KEEPIDLE" if hasattr(socket, "TCP_KEEPIDLE") else "TCP_KEEPALIVE", idle_s),
        ("TCP_KEEPINTVL", max(1, idle_s // 3)),
        ("TCP_KEEPCNT", 3),
    ):
        if hasattr(socket, name):
            sock.setsockopt(socket.IPPROTO_TCP, getattr(socket, name), value)


def set_stall_timeout(sock: socket.socket, timeout_ms: int) -> None:
    """Drops a connection whose data stays unacknowledged this long, if the system can. Raises OSError."""
    if hasattr(socket, "TCP_USER_TIMEOUT"):
        sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, timeout_ms)
    elif _IS_MACOS:
        sock.setsockopt(socket.IPPROTO_TCP, _TCP_RXT_CONNDROPTIME, -(-timeout_ms // 1000))


# Processes


def signal_on_parent_death(number: signal.Signals) -> bool:
    """Asks for a signal when this process's parent dies. Returns False if the system cannot send one."""
    prctl = c_function("prctl")
    return prctl is not None and not prctl(_PR_SET_PDEATHSIG, number, 0, 0, 0)


def peak_resident_bytes() -> int:
    """Returns this process's peak resident set size. macOS reports it in bytes, and others in kilobytes."""
    return resource.getrusage(resource.RUSAGE_SELF).ru_maxrss * (1 if _IS_MACOS else 1024)


def reset_peak_of(pid: int) -> bool:
    """Restarts the record of a process's peak resident memory. Returns False if the system cannot do that."""
    try:
        Path(f"/proc/{pid}/clear_refs").write_text("5")
    except OSError:
        return False
    return True


def peak_bytes_of(pid: int) -> int:
    """Returns a process's peak resident memory since a successful reset_peak_of(). Raises OSError."""
    status = Path(f"/proc/{pid}/status").read_text()
    return int(status.partition("VmHWM:")[2].split()[0]) * 1024


def unshared_bytes() -> int:
    """Returns this process's copy-on-write memory, or 0 if the system does not report it."""
    return _mapped_bytes("self", "Private_Dirty") or 0


def proportional_bytes(pid: int) -> int | None:
    """Returns a process's resident memory, with each shared page divided among its users (PSS). Returns None
    if the process is gone or the system does not report it.
    """
    return _mapped_bytes(str(pid), "Pss")


def _mapped_bytes(process: str, field: str) -> int | None:
    try:
        lines = Path(f"/proc/{process}/smaps_rollup").read_text().splitlines()
    except OSError:
        return None
    return sum(int(line.split()[1]) * 1024 for line in lines if line.startswith(f"{field}:"))


def usable_cores() -> set[int]:
    """Returns the CPU cores that this thread can be pinned to. macOS has no pinning, so there are none."""
    return os.sched_getaffinity(0) if hasattr(os, "sched_getaffinity") else set()


@contextmanager
def pinned_to(core: int | None) -> Iterator[None]:
    """Pins this thread, and the processes that it starts meanwhile, to a core if that is possible."""
    before = usable_cores()
    if core in before and hasattr(os, "sched_setaffinity"):
        os.sched_setaffinity(0, {core})
        try:
            yield
        finally:
            os.sched_setaffinity(0, before)
    else:
        yield


def pin_process(pid: int, core: int) -> None:
    """Pins the main thread of another process to a core if that is possible."""
    if core in usable_cores() and hasattr(os, "sched_setaffinity"):
        os.sched_setaffinity(pid, {core})


def limit_file_size(pid: int, size_bytes: int) -> bool:
    """Limits the size of the files that another process writes. Returns False if this system cannot."""
    if not hasattr(resource, "prlimit"):
        return False
    resource.prlimit(pid, resource.RLIMIT_FSIZE, (size_bytes, size_bytes))
    return True


def processor_name() -> str:
    """Returns the CPU's model name, or "" if the system does not report it."""
    with suppress(OSError):
        for line in Path("/proc/cpuinfo").read_text().splitlines():
            if line.startswith("model name"):
                return line.partition(":")[2].strip()
    return ""
