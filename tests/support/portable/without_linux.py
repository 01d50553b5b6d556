"""Removes what macOS or musl lacks from the standard library, psutil and the C library, and adds the macOS
replacements: kqueue, F_FULLFSYNC and TCP_KEEPALIVE.
"""

from __future__ import annotations

import builtins
import errno
import fcntl
import importlib
import io
import os
import re
import select
import socket
import subprocess
import sys
from collections import namedtuple
from collections.abc import Callable
from functools import wraps
from importlib.machinery import ModuleSpec, PathFinder
from pathlib import Path
from types import ModuleType
from typing import Any

LINUX_NAMES = {
    "select": r"epoll|EPOLL\w*|POLLRDHUP|POLLMSG",
    "selectors": r"EpollSelector",
    "socket": r"SOCK_(NONBLOCK|CLOEXEC)|MSG_(NOSIGNAL|MORE|CONFIRM|ERRQUEUE|FASTOPEN|CMSG_CLOEXEC)"
    r"|TCP_(KEEPIDLE|USER_TIMEOUT|INFO|CORK|QUICKACK|DEFER_ACCEPT|CONGESTION|SYNCNT|LINGER2|WINDOW_CLAMP)"
    r"|SO_(MARK|PEERCRED|PASSCRED|PRIORITY|BINDTODEVICE|DOMAIN|PROTOCOL|INCOMING_CPU)|SCM_CREDENTIALS"
    r"|AF_(NETLINK|VSOCK)|IP_(TRANSPARENT|BIND_ADDRESS_NO_PORT)",
    "os": r"fdatasync|pipe2|pidfd_open|P_PIDFD|sched_([gs]et(affinity|param|scheduler)|rr_get_interval)"
    r"|eventfd\w*|timerfd_\w+|memfd_create|posix_f(advise|allocate)|splice|copy_file_range|getrandom|unshare"
    r"|waitid|setns"
    r"|(get|set|list|remove)xattr|[gs]etres[ug]id|O_(DIRECT|TMPFILE|PATH|NOATIME|LARGEFILE|RSYNC)",
    "fcntl": r"F_([GS]ETPIPE_SZ|[GS]ETLEASE|[GS]ETSIG|NOTIFY|ADD_SEALS)",
    "resource": r"prlimit|RUSAGE_THREAD|RLIMIT_(MSGQUEUE|NICE|RTPRIO|RTTIME|SIGPENDING)",
    "signal": r"pidfd_send_signal|sigwaitinfo|sigtimedwait|SIG(RTMIN|RTMAX|PWR|STKFLT|POLL|CLD)",
    "time": r"CLOCK_(BOOTTIME|TAI)|pthread_getcpuclockid",
    "mmap": r"MAP_(POPULATE|STACK)|MADV_((NO)?HUGEPAGE|DONTFORK|DOFORK|REMOVE|DONTDUMP)",
}
"""For each module of the standard library, a pattern for the names that macOS lacks."""

LINUX_FUNCTIONS = (
    r"mallinfo2?|mallopt|malloc_(trim|info|stats|usable_size)|sbrk|prctl|renameat2|gnu_get_libc_version"
)
"""A pattern for the functions of the C library that macOS or musl lacks."""

LINUX_PROCESS_METHODS = ("cpu_affinity", "cpu_num", "io_counters", "ionice", "memory_maps", "rlimit")
"""The methods of psutil.Process that macOS lacks."""

_LINUX_PATH = re.compile(r"/(proc|sys|dev/full|dev/shm)(/|$)")
_FOLDER = str(Path(__file__).parent)
_F_FULLFSYNC = 51


def install() -> None:
    _add_macos_names()
    for name, pattern in LINUX_NAMES.items():
        module = importlib.import_module(name)
        for each in [each for each in vars(module) if re.fullmatch(pattern, each)]:
            delattr(module, each)
    os.process_cpu_count = os.cpu_count  # On Linux, it uses sched_getaffinity().
    # These choose their implementation on import, and pytest loads them before this module.
    for name in sys.modules.keys() & {"selectors", "shutil", "tempfile"}:
        importlib.reload(sys.modules[name])
    _hide_paths()
    _limit_loopback()
    _pass_to_children()
    sys.meta_path.insert(0, _PatchOnImport({"ctypes": _patch_ctypes, "psutil": _patch_psutil}))


def _add_macos_names() -> None:
    import fake_kqueue

    vars(select).update(fake_kqueue.CONSTANTS, kqueue=fake_kqueue.Kqueue, kevent=fake_kqueue.Kevent)
    socket.TCP_KEEPALIVE = socket.TCP_KEEPIDLE
    control, fsync = fcntl.fcntl, os.fsync
    fcntl.F_FULLFSYNC = _F_FULLFSYNC
    fcntl.fcntl = lambda file, code, *more: (
        fsync(file) if code == _F_FULLFSYNC else control(file, code, *more)
    )


def _hide_paths() -> None:
    """Hides /proc and /sys from all but psutil, which uses other interfaces on macOS."""

    def guarded(function: Callable[..., Any]) -> Callable[..., Any]:
        @wraps(function)
        def call(*args: Any, **keywords: Any) -> Any:
            path = os.fsdecode(args[0]) if args and isinstance(args[0], str | bytes | os.PathLike) else ""
            if _LINUX_PATH.match(path) and not _is_called_by_psutil():
                raise FileNotFoundError(errno.ENOENT, os.strerror(errno.ENOENT), path)
            return function(*args, **keywords)

        for supported in (os.supports_dir_fd, os.supports_fd, os.supports_follow_symlinks):
            if function in supported:
                supported.add(call)
        return call

    builtins.open = io.open = guarded(io.open)
    for name in ("open", "stat", "lstat", "listdir", "scandir", "readlink"):
        setattr(os, name, guarded(getattr(os, name)))


def _is_called_by_psutil() -> bool:
    frame = sys._getframe(2)
    while frame.f_back and frame.f_globals.get("__name__", "").partition(".")[0] in sys.stdlib_module_names:
        frame = frame.f_back
    return frame.f_globals.get("__name__", "").startswith("psutil")


def _limit_loopback() -> None:
    """Linux gives the loopback device all of 127.0.0.0/8, and macOS only 127.0.0.1.

    127.0.1.0/24 stays, like the aliases that a Mac needs for network faults, so that those tests still run.
    """
    bind = socket.socket.bind

    def bind_if_assigned(sock: socket.socket, address: Any) -> None:
        if sock.family == socket.AF_INET and re.fullmatch(r"127\.(?!0\.0\.1$|0\.1\.)[\d.]+", str(address[0])):
            raise OSError(errno.EADDRNOTAVAIL, os.strerror(errno.EADDRNOTAVAIL))
        bind(sock, address)

    socket.socket.bind = bind_if_assigned


def _pass_to_children() -> None:
    """Puts this folder on the PYTHONPATH of all child processes, even those with their own environment.

    A command that starts with `env PYTHONPATH=...` escapes, which lets earlier releases run.
    """

    def with_folder(environment: Any) -> str:
        paths = os.fspath(environment.get("PYTHONPATH", "")).split(os.pathsep)
        return os.pathsep.join(filter(None, paths if _FOLDER in paths else [*paths, _FOLDER]))

    start = subprocess.Popen.__init__

    @wraps(start)
    def start_with_folder(process: Any, *args: Any, env: Any = None, **keywords: Any) -> None:
        env = os.environ if env is None else env
        start(process, *args, env={**env, "PYTHONPATH": with_folder(env)}, **keywords)

    os.environ["PYTHONPATH"] = with_folder(os.environ)
    subprocess.Popen.__init__ = start_with_folder


def _patch_ctypes(ctypes: Any) -> None:
    find = ctypes.CDLL.__getitem__

    def find_if_portable(library: Any, name: str) -> Any:
        if re.fullmatch(LINUX_FUNCTIONS, name):
            raise AttributeError(f"undefined symbol: {name}")
        return find(library, name)

    ctypes.CDLL.__getitem__ = find_if_portable


def _patch_psutil(psutil: Any) -> None:
    def needs_root(*_args: Any, **_keywords: Any) -> None:
        raise psutil.AccessDenied

    for name in LINUX_PROCESS_METHODS:
        if hasattr(psutil.Process, name):
            delattr(psutil.Process, name)
    memory, memory_info = namedtuple("pmem", "rss vms"), psutil.Process.memory_info
    psutil.Process.memory_info = wraps(memory_info)(lambda process: memory(*memory_info(process)[:2]))
    psutil.Process.memory_full_info = psutil.net_connections = needs_root


class _PatchOnImport:
    """An import hook that patches modules without importing them early, which would slow every process."""

    def __init__(self, patches: dict[str, Callable[[Any], None]]) -> None:
        self._patches = patches
        for name in patches.keys() & sys.modules.keys():
            patches[name](sys.modules[name])

    def find_spec(self, name: str, path: Any = None, _target: Any = None) -> ModuleSpec | None:
        spec = PathFinder.find_spec(name, path) if name in self._patches else None
        if spec is not None:
            execute = spec.loader.exec_module

            def execute_and_patch(module: ModuleType) -> None:
                execute(module)
                self._patches[name](module)

            spec.loader.exec_module = execute_and_patch
        return spec
