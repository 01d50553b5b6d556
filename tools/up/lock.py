"""Keeps two runs of `starling up` from starting the same cluster at once.

The second would overwrite the pidfiles of the first, and delete its files when it fails.
"""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from starling.tools.lib.files.directory_lock import lock_directory


@contextmanager
def starting(folder: Path) -> Iterator[None]:
    """Locks a cluster's directory, which is created if it is missing. Raises AdminError if it is locked."""
    is_new = not folder.exists()
    descriptor = lock_directory(folder, f"another `starling up` is starting the cluster in {folder}")
    try:
        yield
    finally:
        if is_new:
            with suppress(OSError):
                folder.rmdir()  # It is still empty if the arguments were rejected.
        os.close(descriptor)
