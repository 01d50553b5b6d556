"""Gives each server a disk of its own, such as a cloud volume, by preloading a library."""

from __future__ import annotations

import subprocess
import sys
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import replace

from starling.tools.bench.harness.servers import Program, server_folder
from starling.tools.lib.errors import AdminError

# The real fsync is left out, because the servers would wait for each other in the journal of one file system.
_SOURCE = b"""
#include <unistd.h>
int fsync(int descriptor) { usleep(1000); return 0; }
int fdatasync(int descriptor) { usleep(1000); return 0; }
"""
_CHECK = (sys.executable, "-I", "-S", "-c", "import os; os.fsync(999)")
"""Fails unless the library replaces fsync(). A loader that cannot preload it still runs the program."""


@contextmanager
def with_slow_disks(programs: Sequence[Program]) -> Iterator[list[Program]]:
    """Yields the programs with each fsync replaced by a sleep of 1 ms. Raises AdminError if that fails."""
    with server_folder() as folder:
        library = folder / "slow_disk.so"
        preload = ("env", f"LD_PRELOAD={library}")
        build = ("cc", "-shared", "-fPIC", "-o", str(library), "-x", "c", "-")
        try:
            subprocess.run(build, input=_SOURCE, capture_output=True, check=True)
            subprocess.run((*preload, *_CHECK), capture_output=True, check=True)
        except (OSError, subprocess.CalledProcessError) as error:
            raise AdminError("skipped: the slow-disk rows need a C compiler (cc) and LD_PRELOAD") from error
        yield [replace(each, command=(*preload, *each.command)) for each in programs]
