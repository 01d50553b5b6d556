"""Runs the shell script of a container for the archiver, with a stand-in for `starling`."""

from __future__ import annotations

import os
import subprocess

from tests.support.waiting import until

_FAILS_ONCE = """#!/bin/sh
if [ ! -e "$0.failed" ]; then touch "$0.failed"; exit 1; fi
trap 'kill $!; echo stored >> "$0.log"; exit 0' TERM
sleep 600 &
echo starling "$@" > "$0.log"
wait
"""


def assert_outlives_a_failure(command, folder, **variables):
    """Checks that the script starts a failed archiver again, and passes SIGTERM on. Returns its command."""
    (folder / "starling").write_text(_FAILS_ONCE)
    (folder / "starling").chmod(0o755)
    log = folder / "starling.log"
    log.touch()
    with subprocess.Popen(command, env={"PATH": f"{folder}:{os.defpath}", **variables}) as shell:
        try:
            until("the second start", lambda: log.read_text() or shell.poll() is not None)
            assert shell.poll() is None
        finally:
            shell.terminate()
    started, stopped = log.read_text().splitlines()
    assert (stopped, shell.returncode) == ("stored", 0)
    return started
