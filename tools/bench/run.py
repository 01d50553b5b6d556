"""Runs sections of the benchmark, and ends them."""

from __future__ import annotations

import os
import platform
import re
import signal
import subprocess
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from pathlib import Path
from types import FrameType
from typing import NoReturn

from starling.hot_path import FORM
from starling.tools.bench.results import Plan, Row
from starling.tools.bench.sections import Section
from starling.tools.bench.servers import REFERENCE, redis_server

_ENDINGS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)


def run(section: Section, plan: Plan, report: Callable[[Row], None]) -> str:
    """Tells each row as it comes. Whatever goes wrong ends this section only, and is the result, in one
    line."""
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
    """Whether it came up while something was ended because of Ctrl-C."""
    return error is not None and (isinstance(error, KeyboardInterrupt) or _is_interrupt(error.__context__))


@contextmanager
def single_interrupt() -> Iterator[None]:
    """Ctrl-C, SIGTERM and SIGHUP raise KeyboardInterrupt, but once: servers are being ended when the next
    comes."""

    def end(number: int, frame: FrameType | None) -> NoReturn:  # noqa: ARG001 - what signal calls
        for each in _ENDINGS:
            signal.signal(each, signal.SIG_IGN)
        raise KeyboardInterrupt

    before = [signal.signal(each, end) for each in _ENDINGS]
    try:
        yield
    finally:
        for each, handler in zip(_ENDINGS, before, strict=True):
            signal.signal(each, handler)


def machine() -> str:
    """What figures depend on, in one line."""
    text = subprocess.run([*redis_server().command, "--version"], capture_output=True, text=True).stdout
    version = re.search(r"v=(\S+)", text)
    return (
        f"{os.cpu_count()} cores ({_processor()}), {platform.system()}, Python {platform.python_version()}, "
        f"Starling with its hot path {FORM}, {REFERENCE} {version[1] if version else 'of unknown version'}"
    )


def _processor() -> str:
    try:
        found = re.search(r"^model name\s*: (.*)$", Path("/proc/cpuinfo").read_text(), re.MULTILINE)
    except OSError:
        found = None
    return found[1] if found else platform.machine()
