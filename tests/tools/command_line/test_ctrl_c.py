"""Ctrl-C ends the `starling` program without a traceback, whenever it arrives."""

import os
import signal
import subprocess
import sys
from contextlib import suppress

import psutil
import pytest

from tests.support.waiting import until

pytestmark = pytest.mark.slow

# A background job inherits an ignored SIGINT, so the script installs Python's handler itself.
SCRIPT = """
import atexit, signal, sys, threading, weakref
signal.signal(signal.SIGINT, signal.default_int_handler)

def press(*_):
    signal.raise_signal(signal.SIGINT)

def at_import(name, action=press):
    sys.addaudithook(lambda event, args: event == "import" and args[0] == name and action())

def in_finalizer():
    weakref.finalize(set(), press)
    threading.Event().wait(10)

def with_cleanup(cleanup):
    try:
        press()
    finally:
        cleanup()

{}
from starling.tools.cli import main
if __name__ == "__main__":
    sys.exit(main())
"""


def command(folder, setup, line, name="starling"):
    (folder / name).write_text(SCRIPT.format(setup))
    return [sys.executable, folder / name, *line.split()]


@pytest.mark.parametrize(
    ("setup", "line"),
    [
        ("at_import('starling.hot_path')", "--version"),
        ("at_import('starling.cluster.node.process')", "node --version"),
        ("at_import('typer')", "--help"),
        ("at_import('typer', in_finalizer)", "--help"),
        ("at_import('typer', lambda: with_cleanup(press))", "--help"),
        ("at_import('typer', lambda: with_cleanup(threading.Lock().release))", "--help"),
        ("at_import('typer', lambda: with_cleanup(threading.Thread(target=[].pop).start))", "--help"),
        ("atexit.register(press)", "--version"),
    ],
)
def test_ctrl_c_prints_nothing(tmp_path, setup, line):
    done = subprocess.run(command(tmp_path, setup, line), capture_output=True, text=True, timeout=60)
    assert (done.returncode, done.stderr) == (130, "")


def test_a_bug_keeps_its_traceback(tmp_path):
    done = subprocess.run(command(tmp_path, "at_import('typer', [].pop)", "-h"), capture_output=True)
    assert b"IndexError" in done.stderr


@pytest.mark.parametrize(("name", "handler"), [("app.py", "default_int_handler"), ("starling", "SIG_IGN")])
def test_other_programs_and_background_jobs_keep_their_handler(tmp_path, name, handler):
    setup = (
        f"signal.signal(2, old := signal.{handler}); import starling; sys.exit(signal.getsignal(2) != old)"
    )
    assert subprocess.run(command(tmp_path, setup, "", name)).returncode == 0


@pytest.mark.parametrize("send", [os.killpg, os.kill])
def test_ctrl_c_ends_the_workers_of_a_simulation(tmp_path, send):
    line = command(tmp_path, "", "sim faults --seeds 2000 --workers 2")
    with subprocess.Popen(line, stderr=subprocess.PIPE, cwd=tmp_path, start_new_session=True) as tool:
        try:
            until("the workers", lambda: len(psutil.Process(tool.pid).children()) > 2)
            send(tool.pid, signal.SIGINT)
            assert (tool.communicate(timeout=30)[1].strip(), tool.returncode) == (b"", 130)
        finally:
            with suppress(ProcessLookupError):
                os.killpg(tool.pid, signal.SIGKILL)
