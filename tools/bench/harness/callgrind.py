"""Counts the instructions and cache misses of running servers with Valgrind's callgrind tool."""

from __future__ import annotations

import math
import re
import shutil
import subprocess
import time
from collections.abc import Callable, Mapping
from dataclasses import replace
from pathlib import Path
from typing import NamedTuple

from starling.tools.bench.harness.servers import Program
from starling.tools.lib.errors import AdminError

TIMEOUT_S = 300.0
_ENV = ("env", "--block-signal=VTALRM", "PYTHONHASHSEED=0")
"""A node's CPU timer would fire far too often under Valgrind. The hash seed affects the cost of lookups."""
_OPTIONS = (
    "--tool=callgrind", "--quiet", "--instr-atstart=no",
    # A program may be started through `env` or a shell script.
    "--trace-children=yes",
    # Leave out a compiled node's timers and gossip. They are too uneven to be subtracted as idle work.
    "--toggle-collect=__pyx_f_*_run_cycle", "--collect-atstart=yes",
)  # fmt: skip
_CACHES = ("--cache-sim=yes", "--I1=32768,8,64", "--D1=32768,8,64", "--LL=8388608,16,64")
"""By default, the simulated caches would depend on the processor."""


class Counts(NamedTuple):
    """What a process has executed in user space. The misses are those of the first-level caches."""

    instructions: float
    code_misses: float
    data_misses: float


def parse(profile: str) -> Counts:
    """Returns the totals in the text of a callgrind file. Raises AdminError if it has none."""
    events, totals = (re.search(rf"^{name}: (.+)\n", profile, re.MULTILINE) for name in ("events", "totals"))
    if not events or not totals:
        raise AdminError("callgrind wrote an incomplete profile")
    # Callgrind leaves out trailing zeros.
    found = dict(zip(events[1].split(), map(int, totals[1].split()), strict=False))
    return Counts(found["Ir"], found.get("I1mr", 0), found.get("D1mr", 0) + found.get("D1mw", 0))


def per_request(busy: Counts, idle: Counts, requests: int) -> Counts:
    """Returns the cost of one request, given the counts of two equally long periods."""
    return Counts(*(max(total - fixed, 0) / requests for total, fixed in zip(busy, idle, strict=True)))


class Callgrind:
    """Runs programs under callgrind, whose files go to `folder`. Raises AdminError without Valgrind."""

    def __init__(self, folder: Path) -> None:
        if not shutil.which("valgrind") or not shutil.which("vgdb"):
            raise AdminError("valgrind is not installed (Debian: apt install valgrind)")
        self._folder = folder
        self._pipes = f"--vgdb-prefix={folder}/vgdb"
        self._pids: Mapping[str, int] = {}

    def wrap(self, program: Program, *, with_caches: bool) -> Program:
        """Returns the program as it runs under callgrind, which counts nothing until instrument()."""
        valgrind = ("valgrind", *_OPTIONS, self._pipes, f"--callgrind-out-file={self._folder}/%p")
        return replace(
            program, command=(*_ENV, *valgrind, *(_CACHES if with_caches else ()), *program.command)
        )

    def instrument(self, pids: Mapping[str, int]) -> None:
        """Starts counting in these named processes."""
        self._pids = pids
        self._control("instrumentation", "on")

    def count(self, send: Callable[[int], None], requests: int, prefix: Path) -> dict[str, Counts]:
        """Calls `send(requests)`, and returns each process's cost per request, less that of idling as long.

        The profiles are saved as PREFIX-NAME.busy and PREFIX-NAME.idle.
        """
        began_s = time.monotonic()
        self._control("zero")
        send(requests)
        # In whole seconds, both periods contain the same periodic jobs.
        period_s = math.ceil(time.monotonic() - began_s)
        busy = self._dump_at(began_s + period_s, prefix, "busy")
        began_s = time.monotonic()
        self._control("zero")
        idle = self._dump_at(began_s + period_s, prefix, "idle")
        return {name: per_request(busy[name], idle[name], requests) for name in self._pids}

    def _dump_at(self, time_s: float, prefix: Path, suffix: str) -> dict[str, Counts]:
        time.sleep(max(time_s - time.monotonic(), 0))
        self._control("dump")
        found = {}
        for name, pid in self._pids.items():
            (dump,) = self._folder.glob(f"{pid}.*")
            found[name] = parse(dump.read_text(errors="replace"))
            shutil.move(dump, f"{prefix}-{name}.{suffix}")
        return found

    def _control(self, *command: str) -> None:
        """Sends all processes a command at once. callgrind_control would do so in turn, and needs Perl."""
        calls = [
            subprocess.Popen(
                ["vgdb", self._pipes, f"--pid={pid}", *command],
                cwd=self._folder,
                stdout=subprocess.DEVNULL,
                stderr=subprocess.PIPE,
                text=True,
            )
            for pid in self._pids.values()
        ]
        errors = [call.communicate(timeout=TIMEOUT_S)[1] for call in calls]
        if any(call.returncode for call in calls):
            raise AdminError(f"vgdb failed: {' '.join(errors)}")
