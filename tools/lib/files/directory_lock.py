"""Keeps two runs of a subcommand from working in the same directory."""

from __future__ import annotations

import fcntl
import os
from pathlib import Path

from starling.tools.lib.errors import AdminError
from starling.tools.lib.files.durable import make_folder


def lock_directory(path: Path, if_locked: str, mode: int = 0o777) -> int:
    """Creates the directory if it is missing, and locks it until the returned descriptor is closed. Raises
    AdminError with the message `if_locked` if another process holds the lock.
    """
    if path.exists() and not path.is_dir():
        raise AdminError(f"{path} is not a directory")
    make_folder(path, mode)
    descriptor = os.open(path, os.O_RDONLY)
    try:
        fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        os.close(descriptor)
        raise AdminError(if_locked) from None
    except OSError:
        pass  # Some network file systems cannot lock a directory.
    return descriptor
