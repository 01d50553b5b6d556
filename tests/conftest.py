"""Fixtures shared by all tests: Starling processes, TLS certificates, and a real redis-server as the oracle.

The summary of a run also reports tests that were skipped because a program was missing.
"""

from __future__ import annotations

import gc
import itertools
import os
import signal
from collections.abc import Iterator
from contextlib import nullcontext
from pathlib import Path
from typing import Any

import pytest
from hypothesis import settings

from tests.support.certificates import Certificates
from tests.support.oracle import NO_SERVER, REQUIRED, SERVER, Oracle, real_server
from tests.support.peers import NO_PEER, is_expected, peer_program
from tests.support.process import Process, Start
from tests.support.server_process import Launch, ServerProcess
from tests.support.shadow import shadowing

pytest_plugins = ["tests.stages"]

# By default, a failed assertion shows its values only in a test file, and not in the helpers beside it.
pytest.register_assert_rewrite(
    *(f"tests.{name}" for name in ("apps", "cluster", "e2e", "peers", "stored", "tools"))
)

settings.register_profile("starling", deadline=None, derandomize=True, database=None)
settings.load_profile("starling")

# With the default threshold, garbage collection takes a tenth of the CPU time of in-process tests.
gc.set_threshold(50_000)

# The tests start hundreds of nodes, which would each recompile the sources without a bytecode cache.
os.environ.pop("PYTHONDONTWRITEBYTECODE", None)

# Child processes inherit ignored signals, as under nohup or `&`, but tests send them these two. A handler is
# not inherited.
if signal.getsignal(signal.SIGHUP) is signal.SIG_IGN:
    signal.signal(signal.SIGHUP, lambda *_: None)
if signal.getsignal(signal.SIGINT) is signal.SIG_IGN:
    signal.signal(signal.SIGINT, signal.default_int_handler)

NO_HOSTS = "no hosts can be made here"
NO_BROWSER = "no Chromium is installed here"
NO_DISKS = "no disk images can be mounted here"
needs_redis = pytest.mark.skipif(SERVER is None and not REQUIRED, reason=NO_SERVER)


def pytest_collection_finish() -> None:
    """Freezes the objects created during collection, so that garbage collections do not rescan them."""
    gc.freeze()


def _shares_a_cluster(item: pytest.Item) -> bool:
    return any(marker.args == ("testing",) for marker in item.iter_markers("xdist_group"))


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_protocol(item: pytest.Item, nextitem: pytest.Item | None) -> object:
    """Ends the session's fixtures after the group that uses `starling_cluster`, whose idle nodes would take a
    quarter of a core for the rest of the run.
    """
    if nextitem is not None and _shares_a_cluster(item) and not _shares_a_cluster(nextitem):
        return item.ihook.pytest_runtest_protocol(item=item, nextitem=None)
    return None


@pytest.fixture(autouse=True)
def _shadowed(request: pytest.FixtureRequest) -> Iterator[None]:
    """Compares each in-process node of the test with a shadow replica and AOF."""
    marker = request.node.get_closest_marker("no_shadow")
    assert marker is None or marker.args, "no_shadow needs a reason"
    with nullcontext() if marker else shadowing():
        yield


@pytest.fixture(scope="session")
def oracle(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Oracle]:
    """A real redis-server shared by the session's tests."""
    with Oracle(tmp_path_factory.mktemp("oracle"), program=real_server()) as server:
        yield server


@pytest.fixture(scope="session")
def reference(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Oracle]:
    """Redis 7.4, whose replies Starling gives. Without `make peers`, this is the Redis 7.0 of `oracle`."""
    if not is_expected("redis-7.4"):
        yield request.getfixturevalue("oracle")
        return
    with Oracle(tmp_path_factory.mktemp("reference"), program=peer_program("redis-7.4")) as server:
        yield server


@pytest.fixture(scope="session")
def certificates(tmp_path_factory: pytest.TempPathFactory) -> Certificates:
    """A test CA and the TLS certificates that it has signed."""
    return Certificates(tmp_path_factory.mktemp("certificates"))


def pytest_runtest_teardown(item: pytest.Item) -> None:
    for name in ("oracle", "reference"):
        server = getattr(item, "funcargs", {}).get(name)
        if isinstance(server, Oracle):
            server.restore_config()


@pytest.fixture
def start(tmp_path: Path) -> Iterator[Start]:
    """Returns a function that starts a node process. The processes are killed after the test."""
    started: list[Process] = []

    def run(*arguments: str, folder: Path = tmp_path, **options: Any) -> Process:
        started.append(Process(folder, list(arguments), **options))
        return started[-1]

    yield run
    for each in started:
        each.kill()
    # A node survives exceptions in its timers and callbacks, so only its log shows them.
    for each in started:
        assert not any("Unhandled error in" in line for line in each.lines), "\n".join(each.lines)


@pytest.fixture
def launch(tmp_path: Path) -> Iterator[Launch]:
    """Returns a function that starts a ServerProcess in a new folder. It is killed after the test."""
    started: list[ServerProcess] = []
    numbers = itertools.count()

    def run(kind: str, *args: str, **options: Any) -> ServerProcess:
        started.append(server := ServerProcess(kind, tmp_path / f"server{next(numbers)}", *args, **options))
        return server

    yield run
    for server in started:
        server.kill()
    for server in started:
        assert "Unhandled error" not in server.log, server.log


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter) -> None:
    missing = {"parity": NO_SERVER, "peers": NO_PEER, "hosts": NO_HOSTS, "e2e": NO_BROWSER, "power": NO_DISKS}
    for folder, reason in missing.items():
        skipped = sum(reason in str(report.longrepr) for report in terminalreporter.getreports("skipped"))
        if skipped:
            terminalreporter.write_line(f"{folder}: {skipped} tests skipped, because {reason}")
