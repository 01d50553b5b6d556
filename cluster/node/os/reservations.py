"""Reserves names in the working directory, so that two processes do not write the same file.

Each name locks one byte. Linux can lock bytes of the directory itself, which leaves nothing behind. Other
systems need an empty file. Either lock ends with its process, so a killed node can start again at once.
"""

from __future__ import annotations

import contextlib
import errno
import fcntl
import os
import struct
import sys
from collections.abc import Callable
from functools import partial
from zlib import crc32

from starling.cluster.node.os.descriptors import open_file

LOCK_FILE = "starling.lock"
_FLOCK = struct.Struct("hhqqi4x")
"""Linux's `struct flock`: type, whence, start, length and pid."""


class Reservations:
    def __init__(self) -> None:
        self._descriptors: list[int] = []
        """One for each lock file. Closing any descriptor of a file would end all our locks on it."""

    def reserve(self, name: str) -> Callable[[], None] | None:
        offset = crc32(os.fsencode(name)) >> 1
        try:
            return _lock_directory(offset)
        except OSError as error:
            if error.errno not in (errno.EINVAL, errno.ENOSYS):
                raise
        descriptor = self._open()
        try:
            fcntl.lockf(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB, 1, offset)
        except (BlockingIOError, PermissionError):  # POSIX allows either for a lock that is held.
            return None
        return partial(fcntl.lockf, descriptor, fcntl.LOCK_UN, 1, offset)

    def _open(self) -> int:
        with contextlib.suppress(FileNotFoundError):
            status = os.stat(LOCK_FILE)  # noqa: PTH116
            for descriptor in self._descriptors:
                if os.path.samestat(status, os.fstat(descriptor)):
                    return descriptor
        self._descriptors.append(open_file(LOCK_FILE, os.O_CREAT | os.O_RDWR, 0o666))
        return self._descriptors[-1]


def _lock_directory(offset: int) -> Callable[[], None] | None:
    """A directory takes only shared locks, so this takes one and then looks for another. Of two processes
    that do so at once, at least one sees the other. A forked child closes the descriptor as it begins.
    """
    if sys.platform != "linux":
        raise OSError(errno.ENOSYS, os.strerror(errno.ENOSYS))
    with contextlib.ExitStack() as stack:
        descriptor = open_file(".", os.O_RDONLY | os.O_DIRECTORY, 0)
        stack.callback(os.close, descriptor)
        fcntl.fcntl(descriptor, fcntl.F_OFD_SETLK, _FLOCK.pack(fcntl.F_RDLCK, os.SEEK_SET, offset, 1, 0))
        found = fcntl.fcntl(
            descriptor, fcntl.F_OFD_GETLK, _FLOCK.pack(fcntl.F_WRLCK, os.SEEK_SET, offset, 1, 0)
        )
        return stack.pop_all().close if _FLOCK.unpack(found)[0] == fcntl.F_UNLCK else None
