"""A small program that cleans up after a test process that died without stopping its nodes.

Usage: janitor.py PARENT_PID FOLDER LOGS keep|delete, where the glob LOGS matches the logs in FOLDER. It is
run by path and imports nothing from Starling, so that it starts quickly. It polls its parent's pid instead of
waiting for a pipe to close, because the parent's forked children would hold such a pipe open.
"""

from __future__ import annotations

import os
import shutil
import sys
import time
from contextlib import suppress
from pathlib import Path

lazy import psutil

_POLL_S = 0.2


def kill_nodes(folder: Path, logs: str) -> bool:
    """Kills the processes whose standard output is one of the nodes' logs. Returns whether any ran.

    Unlike the pidfiles, this also finds a node that has only just started, and a node's snapshot child.
    """
    paths = {str(path) for path in folder.glob(logs)}
    has_killed = False
    for process in psutil.process_iter():
        with suppress(psutil.Error):
            if any(file.fd == 1 and file.path in paths for file in process.open_files()):
                process.kill()
                has_killed = True
    return has_killed


def main(parent_pid: int, folder: Path, logs: str, *, is_temporary: bool) -> None:
    """Waits until the parent has exited, kills its nodes, and deletes their folder if it is temporary."""
    while os.getppid() == parent_pid:
        time.sleep(_POLL_S)
    kill_nodes(folder, logs)
    time.sleep(_POLL_S)  # The fork server may still start a node that the parent had asked for.
    while kill_nodes(folder, logs):
        time.sleep(_POLL_S)
    if is_temporary:
        shutil.rmtree(folder, ignore_errors=True)


if __name__ == "__main__":
    main(int(sys.argv[1]), Path(sys.argv[2]), sys.argv[3], is_temporary=sys.argv[4] == "delete")
