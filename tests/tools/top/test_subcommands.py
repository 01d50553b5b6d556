from __future__ import annotations

import os
import subprocess
import sys

import pytest

from tests.support.server_process import STARLING

pytestmark = pytest.mark.slow


def test_top_requires_a_terminal(starling) -> None:
    text = starling("top", "127.0.0.1:1", code=1).err
    assert text == "starling: `top` needs a terminal; use `info` or `events` instead\n"


REPORTS_SHUTDOWN = """
import atexit, sys
from starling.tools.cli import main
atexit.register(print, "interpreter shutdown")
main(sys.argv[1:])
"""


def _output_of_top(port: int, key: bytes) -> bytes:
    """Runs `top`, presses `key`, and returns all that the process wrote to its terminal."""
    fd, inside = os.openpty()
    args = [sys.executable, "-c", REPORTS_SHUTDOWN, "top", f"127.0.0.1:{port}"]
    own = os.environ | {"TERM": "xterm"}
    with subprocess.Popen(args, stdin=inside, stdout=inside, stderr=inside, env=own):
        os.close(inside)
        shown = b""
        while True:
            try:
                shown += os.read(fd, 1 << 16)
            except OSError:  # The process has closed its end of the terminal.
                break
            if key and b"cluster_state:" in shown:
                os.write(fd, key)
                key = b""
    os.close(fd)
    return shown


@pytest.mark.parametrize("key", [b"q", b"\x03"])
def test_top_restores_the_terminal_and_skips_the_slow_interpreter_shutdown(launch, key: bytes) -> None:
    port = launch(STARLING, "--cluster-enabled", "yes").port
    shown = _output_of_top(port, key)
    assert b"\x1b[?1049l" in shown
    assert b"interpreter shutdown" not in shown
