"""What tests of several rooms share: real processes of our own, and the real redis-server that parity tests
compare with, with a word at the end when there was none.
"""

from __future__ import annotations

import gc
import os
from collections.abc import Iterator
from pathlib import Path

import pytest
from hypothesis import settings

from tests.support.certificates import Certificates
from tests.support.oracle import SERVER, Oracle
from tests.support.process import Process, Start

settings.register_profile("starling", deadline=None, derandomize=True, database=None)
settings.load_profile("starling")

# Hundreds of nodes are started: each would be compiled anew.
os.environ.pop("PYTHONDONTWRITEBYTECODE", None)

REQUIRED = os.environ.get("STARLING_REQUIRE_REDIS") == "1"
NO_SERVER = "no redis-server is installed here"
NO_HOSTS = "no hosts can be made here"
NO_BROWSER = "no Chromium is installed here"


def pytest_collection_finish() -> None:
    """Thousands of tests, with all that they import, need not be looked through again and again."""
    gc.freeze()


def real_server() -> str:
    """The program redis-server. Without it a test is skipped, or fails where it is required."""
    if SERVER is None:
        if REQUIRED:
            pytest.fail(f"STARLING_REQUIRE_REDIS=1, but {NO_SERVER}")
        pytest.skip(NO_SERVER)
    return SERVER


@pytest.fixture(scope="session")
def oracle(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Oracle]:
    """A redis-server for this run."""
    real_server()
    server = Oracle(tmp_path_factory.mktemp("oracle"))
    yield server
    server.stop()


@pytest.fixture(scope="session")
def certificates(tmp_path_factory: pytest.TempPathFactory) -> Certificates:
    """For TLS."""
    return Certificates(tmp_path_factory.mktemp("certificates"))


def pytest_runtest_teardown(item: pytest.Item) -> None:
    server = getattr(item, "funcargs", {}).get("oracle")
    if isinstance(server, Oracle):
        server.restore_config()


@pytest.fixture
def start(tmp_path: Path) -> Iterator[Start]:
    """Starts a node in a process of its own; it is killed at the end."""
    started: list[Process] = []

    def run(*arguments: str, folder: Path = tmp_path, stdin: str = "") -> Process:
        started.append(Process(folder, list(arguments), stdin))
        return started[-1]

    yield run
    for each in started:
        each.process.kill()
        each.end()
        if each.process.stdout is not None:
            each.process.stdout.close()
    # A node survives exceptions in its timers and callbacks, so only its log shows them.
    for each in started:
        assert not any("Unhandled error in" in line for line in each.lines), "\n".join(each.lines)


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter) -> None:
    for folder, reason in (("parity", NO_SERVER), ("hosts", NO_HOSTS), ("e2e", NO_BROWSER)):
        skipped = sum(reason in str(report.longrepr) for report in terminalreporter.getreports("skipped"))
        if skipped:
            terminalreporter.write_line(f"{folder}: {skipped} tests skipped, because {reason}")
