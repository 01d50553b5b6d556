"""Fixtures for the comparisons with redis-server, and the summary that `make parity` prints."""

from __future__ import annotations

import os
import time
from collections.abc import Callable, Iterator
from functools import partial

import pytest

from tests.e2e.cluster import RunningCluster
from tests.parity import drive as driver
from tests.support.oracle import Oracle
from tests.support.peers import NEWEST, peer_program
from tests.support.server_process import KINDS, Launch, ServerProcess, command_of

SUMMARY_PROPERTY = "parity"


@pytest.fixture(params=KINDS)
def make(request: pytest.FixtureRequest, launch: Launch) -> Launch:
    """Runs the test twice: with a function that starts Starling, and with one that starts redis-server."""
    return partial(launch, request.param)


@pytest.fixture
def server(make: Launch) -> ServerProcess:
    return make()


@pytest.fixture(scope="module")
def clusters(tmp_path_factory: pytest.TempPathFactory) -> Iterator[tuple[RunningCluster, RunningCluster]]:
    """A Starling cluster and a redis-server cluster, in which a busy machine causes no node to fail."""
    patient = partial(RunningCluster, replicas=0, **{"cluster-node-timeout": "60000"})
    started = (patient(tmp_path_factory.mktemp(kind), command=command_of(kind)) for kind in KINDS)
    with next(started) as ours, next(started) as theirs:
        yield ours, theirs


@pytest.fixture(scope="session")
def running_peers(tmp_path_factory: pytest.TempPathFactory) -> Iterator[list[Oracle]]:
    """Redis 8.8 and Valkey 9.1, shared by the session's tests, which ask for them as `newest`."""
    first, second = (Oracle(tmp_path_factory.mktemp("peer"), peer_program(peer)) for peer in NEWEST)
    with first, second:
        yield [first, second]


@pytest.fixture
def newest(running_peers: list[Oracle]) -> Iterator[list[Oracle]]:
    """Redis 8.8 and Valkey 9.1, in that order. Their configuration is restored after the test."""
    yield running_peers
    for peer in running_peers:
        peer.restore_config()


@pytest.fixture
def drive(oracle: Oracle, reference: Oracle, record_property: Callable[[str, object], None]) -> driver.Drive:
    """Returns a function that fuzzes a group of related commands by comparing Starling with redis-server, and
    records one line for the test summary. If the reference is Redis 7.4, Redis 7.0 gets a tenth as many.
    """

    def run(family: driver.Driven, for_redis_7_0: driver.Driven | None = None) -> None:
        began, older = time.monotonic(), for_redis_7_0 or family
        coverage = driver.drive(reference, older if reference.is_redis_7_0 else family)
        if reference is not oracle:
            driver.drive(oracle, older, driver.COMMANDS_WANTED // 10, needs_coverage=False)
        names = len(family.covers.split())
        record_property(
            SUMMARY_PROPERTY,
            f"{coverage.sent} requests of {names} commands, {time.monotonic() - began:.0f} s, no difference",
        )

    return run


@pytest.fixture(scope="module")
def redis_7_4(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Oracle]:
    with Oracle(tmp_path_factory.mktemp("redis-7.4"), program=peer_program("redis-7.4")) as server:
        yield server


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter) -> None:
    if "STARLING_PARITY_COMMANDS" not in os.environ:
        return
    terminalreporter.write_line(f"parity: first seed {driver.FIRST_SEED}")
    for report in terminalreporter.getreports("passed"):
        for name, text in report.user_properties:
            if name == SUMMARY_PROPERTY and report.when == "call":
                terminalreporter.write_line(f"parity: {report.nodeid.partition('::')[2]}: {text}")
