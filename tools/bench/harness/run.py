"""Runs one group of benchmarks (a section of the results table), and handles its failures and interrupts."""

from __future__ import annotations

import math
import os
import platform
import re
import subprocess
from collections.abc import Callable, Sequence
from contextlib import closing
from dataclasses import dataclass

from starling.cluster.node.os.system import processor_name
from starling.hot_path import FORM, IS_COMPILED
from starling.tools.bench.harness.results import Plan, Row, Rows
from starling.tools.bench.harness.servers import Program

BUILD = f"Starling's {'compiled' if IS_COMPILED else 'pure-Python'} build"


@dataclass(frozen=True)
class Section:
    """A group of related benchmarks: its title in the results table, the function that runs it, and its time
    limit. An optional one runs only if `--only` names it, or if `--write` needs it.
    """

    title: str
    run: Callable[[Plan], Rows]
    limit_s: float = math.inf
    is_optional: bool = False


def run(section: Section, plan: Plan, report: Callable[[Row], None]) -> str:
    """Runs one group of benchmarks, and passes each result row to the `report` callback as soon as it is
    measured.

    Returns "" on success. An exception is caught and its message returned as one line, so that the other
    groups can still run.
    """
    try:
        with closing(section.run(plan)) as rows:
            for row in rows:
                report(row)
    except Exception as error:
        if _is_interrupt(error):
            raise KeyboardInterrupt from error
        return " ".join((str(error) or type(error).__name__).split())
    return ""


def _is_interrupt(error: BaseException | None) -> bool:
    """Whether the exception is a KeyboardInterrupt, or was raised while cleaning up after one."""
    return error is not None and (isinstance(error, KeyboardInterrupt) or _is_interrupt(error.__context__))


def machine(peers: Sequence[Program], *, for_json: bool = False) -> str:
    """Describes the hardware and the software versions that the benchmark results depend on, in one line.

    With `for_json`, Starling's build (compiled or pure-Python) is described in the fixed wording of `--json`
    output.
    """
    parts = [system(), f"Starling with its hot path {FORM}" if for_json else BUILD]
    for peer in peers:
        text = subprocess.run([*peer.command, "--version"], capture_output=True, text=True).stdout
        version = re.search(r"v=(\S+)", text)
        parts.append(f"{peer.name} {version[1] if version else 'of unknown version'}")
    return ", ".join(parts)


def system() -> str:
    """Describes the hardware, the operating system and the version of Python."""
    processor = processor_name() or platform.machine()
    return f"{os.cpu_count()} cores ({processor}), {platform.system()}, Python {platform.python_version()}"
